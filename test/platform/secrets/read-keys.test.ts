import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chmodSync, linkSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type TestContext } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { keyLine, type KeyList } from '../../../src/encoding/codec/encryption-keys.ts';
import { runKeyCommand } from '../../../src/platform/secrets/key-command.ts';
import { listProcesses } from '../../../src/platform/child-processes/process-list.ts';
import { MAX_KEY_TEXT_BYTES, readNodeKeys, type NodeKeyOptions } from '../../../src/platform/secrets/read-keys.ts';
import { testKey } from '../../encoding/codec/test-keys.ts';
import { temporaryDirectory, until } from '../../integration/data-directory.ts';

const [NEW, OLD] = [testKey(1), testKey(2)];
const TEXT = `${keyLine(NEW)}\n${keyLine(OLD)}\n`;
const BOTH: KeyList = { writingId: NEW.id, keys: [NEW, OLD] };
const SECRET = keyLine(NEW).slice('cairn-key-'.length);

function read(options: Partial<NodeKeyOptions>, warnings: string[] = []): Promise<KeyList | undefined> {
  const none = { encryptionKeyFile: '', encryptionKeyCommand: '', dataDir: '/no/such/directory' };
  return readNodeKeys({ ...none, ...options }, (text) => warnings.push(text));
}

function keyFile(t: TestContext, content: string | Buffer = TEXT): string {
  const path = join(temporaryDirectory(t), 'keys');
  writeFileSync(path, content, { mode: 0o600 });
  return path;
}

/** The error is one line that matches, and has no part of the key. */
function refused(reading: Promise<unknown>, pattern: RegExp): Promise<void> {
  return assert.rejects(reading, (error) => {
    assert.ok(error instanceof CairnError && error.code === 'configuration', String(error));
    assert.match(error.message, pattern);
    assert.ok(
      ![SECRET.slice(0, 8), SECRET.slice(-8), '\n'].some((part) => error.message.includes(part)),
      error.message,
    );
    return true;
  });
}

function untilEnded(pidFile: string): Promise<void> {
  const pid = Number(readFileSync(pidFile, 'utf8'));
  assert.ok(pid > 0);
  return until('the process has ended', () => listProcesses().every((each) => each.pid !== pid));
}

test('a node without the options has no keys', async () => {
  assert.equal(await read({}), undefined);
});

test('a key file is read as editors and shells save it', async (t) => {
  const forms = [
    TEXT,
    TEXT.trimEnd(),
    TEXT.replaceAll('\n', '\r'),
    `\ufeff${TEXT.replaceAll('\n', ' \r\n\r\n')}`,
    Buffer.from(`\ufeff${TEXT}`, 'utf16le'),
    Buffer.from(`# Schlüssel\n${TEXT}`, 'latin1'),
  ];
  for (const form of forms) assert.deepEqual(await read({ encryptionKeyFile: keyFile(t, form) }), BOTH);
});

test('keys come through a named pipe', async (t) => {
  const path = join(temporaryDirectory(t), 'pipe');
  execFileSync('mkfifo', [path]);
  const warnings: string[] = [];
  const [keys] = await Promise.all([read({ encryptionKeyFile: path }, warnings), writeFile(path, TEXT)]);
  assert.deepEqual([keys, warnings], [BOTH, []]);
});

test('a file that is no key file is refused with the cause', async (t) => {
  const cases: [string, RegExp][] = [
    ['/no/such/file', /^--encryption-key-file \/no\/such\/file: cannot read the key file: no such file$/],
    [temporaryDirectory(t), /it is a directory/],
    ['/dev/zero', /has more than 65536 bytes/],
    [keyFile(t, TEXT.padEnd(MAX_KEY_TEXT_BYTES + 1)), /has more than 65536 bytes/],
    [keyFile(t, ''), /there is no encryption key/],
    [keyFile(t, `"${keyLine(NEW)}"`), /keys: line 1: expected a key/],
    [keyFile(t, Buffer.from(`\ufeff${TEXT}`, 'utf16le').subarray(0, -1)), /but has an incomplete character/],
    [keyLine(NEW), /expected the path of a file, found a key/],
  ];
  for (const [encryptionKeyFile, pattern] of cases) await refused(read({ encryptionKeyFile }), pattern);
  assert.deepEqual(await read({ encryptionKeyFile: keyFile(t, TEXT.padEnd(MAX_KEY_TEXT_BYTES)) }), BOTH);
});

test('a key file that all users may read gets a warning', async (t) => {
  const encryptionKeyFile = keyFile(t);
  const warnings: string[] = [];
  for (const mode of [0o600, 0o640, 0o644]) {
    chmodSync(encryptionKeyFile, mode);
    await read({ encryptionKeyFile }, warnings);
    assert.equal(warnings.length, mode === 0o644 ? 1 : 0);
  }
  assert.match(warnings[0]!, /all users can read this file/);
});

test('a key file inside the data directory is refused, also through links', async (t) => {
  const top = temporaryDirectory(t);
  const at = (path: string): string => join(top, path);
  mkdirSync(at('data/deep'), { recursive: true });
  for (const name of ['data/deep/keys', 'data/linked', 'data-keys']) writeFileSync(at(name), TEXT);
  symlinkSync(at('data'), at('alias'));
  symlinkSync(at('data/deep'), at('deep-alias'));
  symlinkSync(at('data/deep/keys'), at('inward'));
  symlinkSync(at('data-keys'), at('data/deep/outward'));
  linkSync(at('data/linked'), at('hard'));
  linkSync(at('data-keys'), at('hard-outside'));
  for (const dataDir of [at('data'), at('alias')]) {
    for (const name of ['data/deep/keys', 'alias/deep/keys', 'deep-alias/keys', 'deep-alias/outward', 'inward'])
      await refused(read({ encryptionKeyFile: at(name), dataDir }), /the key file must be outside the data directory/);
    await refused(read({ encryptionKeyFile: at('hard'), dataDir }), /the key file must be outside the data directory/);
    assert.deepEqual(await read({ encryptionKeyFile: `${dataDir}/../data-keys`, dataDir }), BOTH);
  }
});

test('a command runs in a shell, and its output counts only after exit code 0', async (t) => {
  const file = keyFile(t);
  assert.deepEqual(await read({ encryptionKeyCommand: `echo fetching >&2; cat '${file}' | cat` }), BOTH);
  const cases: [string, RegExp][] = [
    [`cat '${file}'; exit 3`, /^--encryption-key-command: the command failed \(exit status 3\)$/],
    ['printf "trying\\naccess denied\\n\\n" >&2; exit 1', /exit status 1\); the command said: access denied$/],
    ['kill -9 $$', /exit status SIGKILL\)$/],
    ['(echo denied >&2; exit 1) | cat', /the command printed no keys; the command said: denied$/],
    ['echo', /^the output of --encryption-key-command: there is no encryption key/],
    ['yes', /printed more than 65536 bytes/],
  ];
  for (const [encryptionKeyCommand, pattern] of cases) await refused(read({ encryptionKeyCommand }), pattern);
});

test('the failure of a command never has a key', async () => {
  const commands = [
    keyLine(NEW),
    `echo 'bad: ${SECRET}' >&2; exit 1`,
    // What is kept of the standard error begins within the key.
    `printf '%s %4080s' '${keyLine(NEW)}' end >&2; exit 1`,
  ];
  for (const encryptionKeyCommand of commands) await refused(read({ encryptionKeyCommand }), /\[hidden\]/);
});

test('no process of a command outlives it', async (t) => {
  const pidFile = join(temporaryDirectory(t), 'pid');
  const background = `sleep 600 & echo $! > '${pidFile}'`;
  assert.deepEqual(await read({ encryptionKeyCommand: `${background}; cat '${keyFile(t)}'` }), BOTH);
  await untilEnded(pidFile);
  await refused(read({ encryptionKeyCommand: `${background}; yes` }), /printed more than/);
  await untilEnded(pidFile);
});

test('a command that does not end is given up', async () => {
  const running = runKeyCommand('sleep 600', '--flag', { timeoutMs: 10, maxBytes: 1 });
  await refused(running, /^--flag: the command did not finish within 0.01 s$/);
});
