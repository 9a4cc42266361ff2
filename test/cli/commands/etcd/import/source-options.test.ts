import assert from 'node:assert/strict';
import { PassThrough, Readable } from 'node:stream';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import {
  readSourceAccess,
  type SourceAccess,
  type SourceFlags,
} from '../../../../../src/cli/commands/etcd/import/source-options.ts';

function read(flags: SourceFlags): Promise<SourceAccess> {
  const stdin = Readable.from([Buffer.from('\ufeffsecret\r\n')]);
  return readSourceAccess({ stdin, stdout: new PassThrough(), stderr: new PassThrough(), environment: {} }, flags);
}

test('--from takes several addresses, and the password comes from standard input', async () => {
  const { urls, login } = await read({ from: 'localhost:1, https://b:2/', fromUser: 'root' });
  assert.deepEqual([urls, login()], [['http://localhost:1', 'https://b:2/'], { name: 'root', password: 'secret' }]);
});

test('a wrong option of the source is named, and a password in an argument is not repeated', async () => {
  const noPem = fileURLToPath(import.meta.url);
  const mistakes: readonly (readonly [SourceFlags, RegExp])[] = [
    [{}, /pass --from/],
    [{ from: 'snapshots/etcd.db' }, /expected a URL/],
    [{ from: 'http://root:secret@a:1' }, /without a login(?!.*secret)/],
    [{ from: 'a:1', fromUser: 'root:secret' }, /without a password(?!.*secret)/],
    [{ from: 'localhost:1,a:1', fromUser: 'ann' }, /http:\/\/a:1 to send the password without TLS/],
    [{ from: 'a:1', fromPasswordFile: '-' }, /--from-user/],
    [{ from: 'http://a:1', fromCa: noPem }, /require an https URL/],
    [{ from: 'a:1', fromCert: noPem }, /must be given together/],
    [{ from: 'a:1', fromCert: noPem, fromKey: noPem }, /PEM format/],
    [{ from: 'root:secret,1@a:1' }, /without a login(?!.*secret)/],
    [{ from: 'a:1', fromCa: '/dev/null' }, /no PEM block/],
    [{ from: 'a:1', fromCert: noPem, fromKey: '-----BEGIN secret' }, /--from-key.*found its content$/],
  ];
  for (const [flags, message] of mistakes) await assert.rejects(read(flags), { name: 'UsageError', message });
});
