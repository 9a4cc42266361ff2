import assert from 'node:assert/strict';
import test from 'node:test';
import { startFixture } from './http-fixture.ts';

const CASES = [
  ['redirects to a console on the same address', '127.0.0.1', 0, '//127.0.0.1:7/'],
  ['redirects to a console on all addresses', '0.0.0.0', 0, '//127.0.0.1:7/'],
  ['only names the port of a console on another address', '127.0.0.2', 0, null],
  ["only names the console's port behind a port mapping", '127.0.0.1', 1, null],
] as const;

for (const [behaviour, managementHost, portOffset, location] of CASES) {
  test(`/ on the data port ${behaviour}`, async (t) => {
    const ports = { http: 0, management: 7 };
    const fixture = await startFixture(t, { managementHost, openPorts: { clusterId: '', ports } });
    ports.http = fixture.port + portOffset;
    const response = await fixture.fetch('/', { redirect: 'manual' });
    assert.equal(response.status, location === null ? 200 : 302);
    assert.equal(response.headers.get('location'), location);
    assert.match(await response.text(), /management port, 7\./);
  });
}
