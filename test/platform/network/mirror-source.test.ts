import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { makeAuthority, makeNodeCertificate } from '../../../src/cli/commands/admin/make-certificate.ts';
import { openSourceAccess } from '../../../src/platform/network/mirror-source.ts';
import { NodeNetwork } from '../../../src/platform/network/node-network.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';

test('the token is read anew each time, as any editor has saved it', async (t) => {
  const file = join(temporaryDirectory(t), 'token');
  writeFileSync(file, 'first\n');
  const { token } = await openSourceAccess(file, '');
  assert.equal(await token(), 'first');
  writeFileSync(file, '\ufeffsecond\r\n', 'utf16le');
  assert.equal(await token(), 'second');
  rmSync(file);
  await assert.rejects(token(), /--mirror-token-file: can't read .*ENOENT/);
  assert.equal(await (await openSourceAccess('', '')).token(), '');
});

test('a file that is no token or no certificate stops the start, and its text is not shown', async (t) => {
  const file = join(temporaryDirectory(t), 'file');
  writeFileSync(file, 'two secrets');
  await assert.rejects(openSourceAccess(file, ''), {
    code: 'configuration',
    message: `--mirror-token-file ${file}: expected a token, found something else`,
  });
  await assert.rejects(openSourceAccess('', file), {
    code: 'configuration',
    message: `--mirror-ca: ${file} does not contain a certificate in PEM format`,
  });
  await assert.rejects(openSourceAccess('', `${file}.crt`), {
    code: 'configuration',
    message: /--mirror-ca: can't read/,
  });
});

test('only the authority that is in the file at the time of a connection is trusted, and only for its hosts', async (t) => {
  const [authority, other] = [await makeAuthority(1), await makeAuthority(1)];
  const listenAs = async (host: string): Promise<number> => {
    const credentials = await makeNodeCertificate(authority, 'n1', [host], 1);
    const server = new NodeNetwork({ tls: { credentials: () => credentials, isMutual: false } });
    const listener = await server.listen('127.0.0.1', 0, (connection) => connection.end());
    t.after(() => listener.close());
    return listener.port;
  };
  const port = await listenAs('127.0.0.1');
  const file = join(temporaryDirectory(t), 'ca.crt');
  writeFileSync(file, other.cert);
  const { network } = await openSourceAccess('', file);
  await assert.rejects(network.connect('127.0.0.1', port), /certificate/);
  writeFileSync(file, authority.cert);
  (await network.connect('127.0.0.1', port)).destroy();
  await assert.rejects(network.connect('127.0.0.1', await listenAs('db.example')), /altnames/);
});

test('without TLS, a mirror with a token connects to another machine only with --insecure', async (t) => {
  const file = join(temporaryDirectory(t), 'token');
  writeFileSync(file, 'token');
  const listener = await new NodeNetwork().listen('127.0.0.1', 0, (connection) => connection.end());
  t.after(() => listener.close());
  // The wildcard address is no loopback address, but it leads to this listener.
  const connect = async (host: string, tokenFile: string, isInsecure: boolean): Promise<void> =>
    (await (await openSourceAccess(tokenFile, '', isInsecure)).network.connect(host, listener.port)).end();
  await assert.rejects(connect('0.0.0.0', file, false), /as plain text.*--mirror-ca/);
  await connect('0.0.0.0', file, true);
  await connect('0.0.0.0', '', false);
  await connect('127.0.0.1', file, false);
});
