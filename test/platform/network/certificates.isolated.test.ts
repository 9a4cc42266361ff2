import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import {
  makeAuthority,
  makeNodeCertificate,
  renewCertificate,
} from '../../../src/cli/commands/admin/make-certificate.ts';
import { Certificates, type CertificateFiles } from '../../../src/platform/network/certificates.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';

const authority = await makeAuthority(2);
const own = await makeNodeCertificate(authority, 'n1', ['localhost'], 1);
const other = await makeNodeCertificate(authority, 'n2', ['localhost'], 1);

test('files that do not fit are refused with their option and what is wrong', async (t) => {
  const directory = temporaryDirectory(t);
  const expired = await makeNodeCertificate(authority, 'n1', ['localhost'], 0);
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };
  const broken = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';
  const right: CertificateFiles = {
    certFile: file('own.crt', own.cert),
    keyFile: file('own.key', own.key),
    caFile: file('ca.crt', authority.cert),
  };
  assert.deepEqual(new Certificates(right).nodes, ['n1']);
  const wrong: readonly (readonly [Partial<CertificateFiles>, RegExp])[] = [
    [{ certFile: join(directory, 'absent') }, /^--tls-cert: can't read .*absent.*ENOENT/],
    [{ certFile: right.keyFile }, /^--tls-cert: .*own\.key does not contain a certificate in PEM format/],
    [
      { keyFile: file('other.key', other.key) },
      /^--tls-key: the certificate .*own\.crt does not match the private key/,
    ],
    [{ keyFile: file('text.key', 'x') }, /^--tls-key: .* does not contain a private key/],
    [{ caFile: file('text.crt', 'x') }, /^--tls-ca: .* does not contain a certificate/],
    [{ certFile: file('chain.crt', own.cert + broken) }, /^--tls-cert: .* does not contain certificates/],
    [{ certFile: file('old.crt', expired.cert), keyFile: file('old.key', expired.key) }, /has expired on/],
  ];
  for (const [change, message] of wrong) assert.throws(() => new Certificates({ ...right, ...change }), { message });
});

test('a renewed certificate has the same names and a new key', async (t) => {
  const renewed = await renewCertificate(authority, own.cert, 1);
  assert.notEqual(renewed.key, own.key);
  const directory = temporaryDirectory(t);
  const [certFile, keyFile] = [join(directory, 'new.crt'), join(directory, 'new.key')];
  writeFileSync(certFile, renewed.cert);
  writeFileSync(keyFile, renewed.key);
  assert.deepEqual(new Certificates({ certFile, keyFile, caFile: '' }).nodes, ['n1']);
});
