import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { makeAuthority, makeNodeCertificate } from '../../../src/cli/commands/admin/make-certificate.ts';
import { authorityExpiries, certificatesIn, ExpiryMonitor } from '../../../src/platform/network/certificate-expiry.ts';
import { MirrorCaExpiries } from '../../../src/platform/network/mirror-source.ts';
import { NodeTls } from '../../../src/platform/network/node-tls.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { afterwards, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { LogLines } from '../../server/api/log-lines.ts';

const endOf = ({ cert }: { cert: string }): number => Date.parse(new X509Certificate(cert).validTo);

for (const option of ['tlsCert', 'tlsServerCert', 'tlsCa', 'etcdClientCa', 'mirrorCa']) {
  test(`a CA in ${option} that expires soon is logged once, and is the first expiry`, async (t) => {
    const directory = temporaryDirectory(t);
    const [lasting, expiring] = [await makeAuthority(900), await makeAuthority(3)];
    const { cert, key } = await makeNodeCertificate(lasting, 'n1', ['localhost'], 365);
    const file = (name: string, text: string): string => {
      writeFileSync(join(directory, name), name === option ? text + expiring.cert : text);
      return join(directory, name);
    };
    const files = {
      tlsCert: file('tlsCert', cert),
      tlsKey: file('key', key),
      tlsServerCert: file('tlsServerCert', cert),
      tlsServerKey: file('key', key),
      tlsCa: file('tlsCa', lasting.cert),
      etcdClientCa: file('etcdClientCa', lasting.cert),
    };
    const [log, clock] = [new LogLines(), new NodeClock()];
    const tls = new NodeTls({ ...files, nodeId: 'n1', peerTls: 'required', cluster: [], join: [] }, log, clock);
    const monitor = new ExpiryMonitor([tls, new MirrorCaExpiries(file('mirrorCa', lasting.cert))], clock, log);
    afterwards(t, () => monitor.close());
    await until('the warning is logged', () => log.all.length > 0);
    assert.deepEqual(
      log.all.map((line) => line['file']),
      [join(directory, option)],
    );
    assert.equal(monitor.firstExpiryMs, endOf(expiring));
  });
}

test("an expired CA counts only if it has signed the node's certificate, or if its file has no valid CA", async () => {
  const [valid, expired] = [await makeAuthority(900), await makeAuthority(-0.001)];
  const ends = (pem: string, chain = ''): number[] =>
    authorityExpiries(certificatesIn(pem), 'ca.crt', certificatesIn(chain)).map(({ expiresAtMs }) => expiresAtMs);
  const { cert } = await makeNodeCertificate(expired, 'n1', [], 365);
  assert.deepEqual(ends(expired.cert + valid.cert), [endOf(valid)]);
  assert.deepEqual(ends(expired.cert + valid.cert, cert), [endOf(expired), endOf(valid)]);
  assert.deepEqual(ends(expired.cert), [endOf(expired)]);
});
