// Each step provokes an error or a warning about encryption, and then does what its text advises.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { keyIdText } from '../../src/base/key-id.ts';
import { keyLine } from '../../src/encoding/codec/encryption-keys.ts';
import { readNodeKeys } from '../../src/platform/secrets/read-keys.ts';
import { runCli, type Ran } from '../cli/run-cli.ts';
import { testKey } from '../encoding/codec/test-keys.ts';
import { afterwards, SMALL, temporaryDirectory, until } from './data-directory.ts';
import { refusal, startInProcess } from './node-in-process.ts';

const [A, B] = [keyIdText(testKey(1).id), keyIdText(testKey(2).id)];
const [LINE_A, LINE_B] = [keyLine(testKey(1)), keyLine(testKey(2))];

function assertSays(text: string, advice: string): void {
  assert.ok(text.includes(advice), `expected "${advice}", found: ${text}`);
}

test('the advice about a key file leads to a file that is accepted', async (t) => {
  const dataDir = temporaryDirectory(t);
  const [inside, outside] = [join(dataDir, 'keys'), join(temporaryDirectory(t), 'keys')];
  const warnings: string[] = [];
  const read = (encryptionKeyFile: string, encryptionKeyCommand = ''): Promise<unknown> =>
    readNodeKeys({ encryptionKeyFile, encryptionKeyCommand, dataDir }, (text) => warnings.push(text));
  await assert.rejects(read(LINE_A), /write the key into a file/);
  fs.writeFileSync(inside, LINE_A);
  fs.chmodSync(inside, 0o644);
  await assert.rejects(read(inside), /Move the file, and give its new path/);
  fs.renameSync(inside, outside);
  await assert.rejects(read(outside, 'true'), /set only one of them/);
  await read(outside);
  assert.match(warnings.pop()!, /give it to this user with chown, and restrict it with chmod 600/);
  fs.chownSync(outside, process.getuid!(), process.getgid!());
  fs.chmodSync(outside, 0o600);
  fs.writeFileSync(outside, '');
  await assert.rejects(read(outside), /a key from `cairn key new`/);
  fs.writeFileSync(outside, (await runCli(['key', 'new'])).out);
  await read(outside);
  assert.deepEqual(warnings, []);
});

// The steps share one node, and each begins with what those before it have left.
test('the advice about the keys of a node and its backup works', async (t) => {
  const [dataDir, file] = [temporaryDirectory(t), join(temporaryDirectory(t), 'keys')];
  const [first, second, third] = [temporaryDirectory(t), temporaryDirectory(t), temporaryDirectory(t)];
  const withoutKeys = [...SMALL, '--partitions', '1'];
  const withKeys = [...withoutKeys, '--encryption-key-file', file];
  let node = await startInProcess(dataDir, withoutKeys);
  afterwards(t, () => node.stop());
  const writeKeys = (...lines: string[]): void => fs.writeFileSync(file, lines.join('\n'), { mode: 0o600 });
  const restartWith = async (...lines: string[]): Promise<void> => {
    await node.stop();
    writeKeys(...lines);
    node = await startInProcess(dataDir, lines.length === 0 ? withoutKeys : withKeys);
  };
  const cairn = (...words: string[]): Promise<Ran> =>
    runCli([...words, '--management', `127.0.0.1:${node.managementPort}`]);
  const done = async (...words: string[]): Promise<string> => {
    const { code, out, err } = await cairn(...words);
    assert.equal(code, 0, err);
    return out + err;
  };
  const backUp = async (...words: string[]): Promise<void> => {
    await done('backup', 'start', ...words);
    await until('the backup can be restored', async () =>
      /everything up to/.test((await cairn('backup', 'status')).out),
    );
  };
  const refusedBackup = async (...words: string[]): Promise<string> => (await cairn('backup', 'start', ...words)).err;
  const finished = (key: string): Promise<string> => done('key', 'status', '--wait', '--key', key, '-o', 'json');

  await t.test('a plain node gets the key of a backup, and stays plain', async () => {
    assert.match(await refusedBackup(first, '--key', A), /append the key .* put the line "plain" above the key/);
    await restartWith('plain', LINE_A);
    await backUp(first, '--key', A);
    await finished('plain');
  });

  await t.test('a command gets the key of a backup', async () => {
    assertSays((await runCli(['backup', 'list', first])).err, 'give it with --key-file or --key-command');
    assert.equal((await runCli(['backup', 'list', first, '--key-file', file])).code, 0);
    assert.equal((await runCli(['backup', 'list', first, '--key-command', `cat '${file}'`])).code, 0);
  });

  await t.test('a target takes another key after it is emptied', async () => {
    assertSays(await refusedBackup(first, '--key', 'plain'), 'stop the backup and empty the target');
    await done('backup', 'stop');
    for (const name of fs.readdirSync(first))
      fs.rmSync(join(first, name), { recursive: true, force: true, maxRetries: 3 });
    await backUp(first);
  });

  await t.test('a key becomes the first one, and the plain backup is replaced', async () => {
    assertSays(
      await done('key', 'status', '--key', A, '-o', 'json'),
      'Put it in the first line of their key files, and restart',
    );
    await restartWith(LINE_A);
    for (const words of [
      ['key', 'status', '--wait'],
      ['backup', 'status'],
    ]) {
      const { code, err } = await cairn(...words);
      assert.equal(code, 1);
      assertSays(err, `for another folder or prefix with --key ${A}`);
    }
    assertSays(await refusedBackup(second), `--key ${A} encrypts it, and --key plain does not`);
    await backUp(second, '--key', A);
    await finished(A);
    assert.doesNotMatch(await done('backup', 'status'), /not encrypted/);
  });

  await t.test('a stopped backup goes on with the key of its target', async () => {
    await done('backup', 'stop');
    assertSays(await refusedBackup(second, '--key', 'plain'), `continue with --key ${A}`);
    await backUp(second, '--key', A);
  });

  await t.test('a start gets the key that it lacks', async () => {
    await node.stop();
    assertSays(await refusal(dataDir, withoutKeys), 'pass the missing keys with --encryption-key-file');
    writeKeys(LINE_B);
    assertSays(await refusal(dataDir, withKeys), `append key ${A} to the same key file`);
    writeKeys(LINE_B, LINE_A);
    node = await startInProcess(dataDir, withKeys);
  });

  await t.test('an old key is retired and removed', async () => {
    assertSays(await finished(B), 'start a backup in a new target with another --key');
    await backUp(third, '--key', 'plain');
    assertSays(await finished(B), `You may remove every key but ${B} from`);
    await restartWith(LINE_B);
  });

  await t.test('encryption is turned off', async () => {
    assertSays(await done('key', 'status', '--key', 'plain', '-o', 'json'), `keep ${B} below it`);
    await restartWith('plain', LINE_B);
    assertSays(await finished('plain'), 'The nodes need no key');
    await restartWith();
  });
});
