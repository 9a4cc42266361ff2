import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { HttpRequest } from '../../../src/ports/http.ts';
import { TrustedProxies } from '../../../src/server/api/trusted-proxies.ts';

function clientOf(trusted: string[], peer: string, ...lines: string[]): string {
  const forEach: HttpRequest['forEach'] = (take) => lines.forEach((line) => take('x-forwarded-for', line));
  return new TrustedProxies(trusted).clientOf(peer, { forEach } as HttpRequest);
}

test('only the hops that named proxies have added are believed', () => {
  const trusted = ['10.0.0.5', '10.1.0.0/23', 'fd00::/8'];
  assert.equal(clientOf(trusted, '10.0.0.6', '1.2.3.4'), '10.0.0.6');
  assert.equal(clientOf(trusted, '10.1.2.0', '1.2.3.4'), '10.1.2.0');
  assert.equal(clientOf(trusted, '10.0.0.5'), '10.0.0.5');
  assert.equal(clientOf(trusted, '10.0.0.5', '6.6.6.6, 1.2.3.4'), '1.2.3.4');
  assert.equal(clientOf(trusted, '10.0.0.5', '6.6.6.6', '1.2.3.4:5000, 10.1.1.255'), '1.2.3.4');
  assert.equal(clientOf(trusted, 'fd12::1', '[2001:DB8:0::1]:443'), '2001:db8::1');
  assert.equal(clientOf(trusted, '10.0.0.5', '::ffff:1.2.3.4'), '1.2.3.4');
  assert.equal(clientOf(trusted, '10.0.0.5', '1.2.3.4, <script>'), '10.0.0.5');
  assert.equal(clientOf(['0.0.0.0/0'], '::1', '1.2.3.4'), '::1');
});

test('an entry that is no address or network is rejected', () => {
  for (const entry of ['proxy', '10.0.0', '10.0.0.256', '10.0.0.0/33', '::/129', '10.0.0.1/', '10.0.0.1:80', '1::2::3'])
    assert.throws(() => new TrustedProxies([entry]), /expected IP addresses or networks/, entry);
});
