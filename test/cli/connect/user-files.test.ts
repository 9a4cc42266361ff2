import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { makeAuthority, makeNodeCertificate } from '../../../src/cli/commands/admin/make-certificate.ts';
import { readPem } from '../../../src/cli/connect/fetch-node.ts';
import { readToken } from '../../../src/cli/connect/token-option.ts';
import { AwsProfile } from '../../../src/platform/backup/aws-profile.ts';
import { Certificates } from '../../../src/platform/network/certificates.ts';
import { peopledAccess } from '../../database/access/memory-access.ts';
import { startApi } from '../../server/api/http/every-route.ts';
import { startServer } from '../../server/api/binary/harness.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';
import { runCli, type Ran } from '../run-cli.ts';

/** A text as Notepad, PowerShell and an old Mac save it. */
function saved(text: string): Buffer[] {
  const windows = `\ufeff${text.replaceAll('\n', '\r\n')}`;
  return [Buffer.from(windows), Buffer.from(windows, 'utf16le'), Buffer.from(text.replaceAll('\n', '\r'))];
}

function filesOf(t: TestContext, contents: readonly Buffer[]): string[] {
  const directory = temporaryDirectory(t);
  return contents.map((content, i) => {
    writeFileSync(join(directory, String(i)), content);
    return join(directory, String(i));
  });
}

async function node(t: TestContext): Promise<(words: readonly string[], input?: Buffer | string) => Promise<Ran>> {
  const { port } = (await startServer(t)).server;
  return (words, input) => runCli([...words, '--endpoints', `127.0.0.1:${port}`], input);
}

test('commands that write read a mark, UTF-16 and every line end', async (t) => {
  const cairn = await node(t);
  const cases: [string[], string][] = [
    [['put', 'k'], '{"name":\n"Zoë"}\n'],
    [['patch', 'k'], '{"name":\n"Zoë"}\n'],
    [['txn'], '{"success":\n[{"op":"put","key":"k","value":{"name":"Zoë"},"ttl":"10m"}]}\n'],
    [['batch'], '{"key":"a","value":1}\n{"key":"k","value":{"name":"Zoë"},"ttl":"10m"}\n'],
  ];
  for (const [words, text] of cases) {
    for (const input of saved(text)) {
      await cairn(['put', 'k', '{}']);
      const { code, err } = await cairn(words, input);
      assert.equal(code, 0, err);
      assert.deepEqual(JSON.parse((await cairn(['get', 'k', '-o', 'raw'])).out), { name: 'Zoë' }, words[0]);
    }
    const { code, err } = await cairn(words, Buffer.from(text, 'latin1'));
    assert.equal(code, 2);
    assert.match(err, /line 2: .*UTF-8/, words[0]);
  }
});

test('put decodes a string, and stores other bytes as they are', async (t) => {
  const cairn = await node(t);
  const stored = async (options: string[], input: Buffer): Promise<Buffer> => {
    assert.equal((await cairn(['put', 'k', ...options], input)).code, 0);
    return (await cairn(['get', 'k', '-o', 'raw'])).bytes;
  };
  for (const input of saved('Zoë')) {
    assert.equal(String(await stored(['--string'], input)), '"Zoë"\n');
    assert.deepEqual(await stored(['--content-type', 'text/plain'], input), input);
  }
  assert.equal(JSON.parse(String(await stored(['--string'], Buffer.from('a\0b\0')))), 'a\0b\0');
});

test('files with tokens, certificates and profiles may be saved in any way', async (t) => {
  for (const file of filesOf(t, saved('secret\n'))) assert.equal(readToken(file, '--token-file'), 'secret');

  const withComment = (text: string): Buffer[] => [...saved(text), Buffer.from(`# für mich\n${text}`, 'latin1')];
  for (const file of filesOf(t, withComment('[default]\nregion = here\n'))) {
    assert.equal(new AwsProfile({ AWS_CONFIG_FILE: file, AWS_SHARED_CREDENTIALS_FILE: file }).region, 'here');
  }
  const { cert, key } = await makeNodeCertificate(await makeAuthority(2), 'n1', ['localhost'], 1);
  const keyFiles = filesOf(t, withComment(key));
  for (const [i, certFile] of filesOf(t, withComment(cert)).entries()) {
    assert.deepEqual(new Certificates({ certFile, keyFile: keyFiles[i]!, caFile: '' }).nodes, ['n1']);
    assert.ok(readPem('tls-ca', certFile).endsWith(cert));
  }
});

test('a password file may be saved in any way, and still opens what an earlier release set from it', async (t) => {
  const access = peopledAccess();
  access.apply({ what: 'user', name: 'old', password: 'hash of \ufeffcorrect horse', roles: [] });
  const { data } = await startApi(t, { accessCalls: access });
  const logIn = (user: string, input: Buffer): Promise<Ran> =>
    runCli(['auth', 'login', '--user', user, '--http', `127.0.0.1:${data.port}`], input);
  for (const input of saved('correct horse\n')) assert.equal((await logIn('ann', input)).code, 0);
  const { code, err } = await logIn('old', Buffer.from('\ufeffcorrect horse\r\n'));
  assert.equal(code, 0);
  assert.match(err, /the stored password begins with an invisible byte order mark/);
  assert.equal((await logIn('old', Buffer.from('\ufeffwrong'))).code, 5);
});
