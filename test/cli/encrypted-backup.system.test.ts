import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { PassThrough, Writable } from 'node:stream';
import { test, type TestContext } from 'node:test';
import { EncryptedTarget } from '../../src/streams/backup/encrypted-target.ts';
import { changesName, MARKER } from '../../src/streams/backup/format/names.ts';
import { claim } from '../../src/streams/backup/ownership.ts';
import { keyIdText } from '../../src/base/key-id.ts';
import { run } from '../../src/cli/program.ts';
import { keyLine, type MasterKey } from '../../src/encoding/codec/encryption-keys.ts';
import { openTarget } from '../../src/platform/backup/open-target.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { NodeRandom } from '../../src/platform/node-random.ts';
import '../platform/backup/no-aws.ts';
import { startServer } from '../server/api/binary/harness.ts';
import { deletion, folderOf, MemoryBackup, put } from '../streams/backup/backup-fixture.ts';
import { testKey } from '../encoding/codec/test-keys.ts';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { runCli } from './run-cli.ts';

const [KEY, OTHER] = [testKey(1), testKey(2)];
const PLAIN_BACKUP = new MemoryBackup()
  .base(10, [put('a', '1', 5)], [put('b', '2', 6)])
  .changes(10, 20, put('c', '3', 11), deletion('a', 12))
  .settings(10, {});

async function encryptedFolder(t: TestContext): Promise<string> {
  const folder = temporaryDirectory(t);
  const owner = { clusterId: 'c1', id: 'b1', keyId: KEY.id };
  const options = { owner, key: KEY, random: new NodeRandom(), clock: new NodeClock() };
  const target = new EncryptedTarget(openTarget(folder), options);
  await claim(target, owner);
  for (const [name, bytes] of PLAIN_BACKUP.files) if (name !== MARKER) await target.write(name, bytes);
  return folder;
}

function keyFile(t: TestContext, ...keys: MasterKey[]): ['--key-file', string] {
  const file = path.join(temporaryDirectory(t), 'keys');
  fs.writeFileSync(file, keys.map(keyLine).join('\n'), { mode: 0o600 });
  return ['--key-file', file];
}

async function endpoints(t: TestContext): Promise<string[]> {
  return ['--endpoints', `127.0.0.1:${(await startServer(t)).server.port}`];
}

test('an encrypted backup is restored, listed and pruned with its key from a file or a command', async (t) => {
  const [folder, keys, node] = [await encryptedFolder(t), keyFile(t, OTHER, KEY), await endpoints(t)];
  const restored = await runCli(['restore', folder, '--to', 'newest', ...keys, ...node]);
  assert.equal(restored.code, 0, restored.err);
  assert.match((await runCli(['range', ...node])).out, /^\{"key":"b","value":2,.*\n\{"key":"c","value":3,.*\n$/);
  const listed = await runCli(['backup', 'list', folder, '-o', 'json', '--key-command', `cat '${keys[1]}'`]);
  assert.equal((JSON.parse(listed.out) as { key: string }).key, keyIdText(KEY.id));
  assert.equal((await runCli(['backup', 'prune', folder, '--keep', '7d', ...keys])).out, '{"files":0,"bytes":0}\n');
});

test('without the right key each command names the one that it needs, and speaks of no damage', async (t) => {
  const folder = await encryptedFolder(t);
  const copy = path.join(temporaryDirectory(t), 'copy');
  for (const words of [
    ['restore', folder, '--to', 'newest', ...(await endpoints(t))],
    ['backup', 'list', folder],
    ['backup', 'verify', folder],
    ['backup', 'prune', folder, '--keep', '1h'],
    ['backup', 'decrypt', folder, copy],
  ]) {
    for (const [keys, found] of [
      [[], 'no key'],
      [keyFile(t, OTHER), `key ${keyIdText(OTHER.id)}`],
    ] as const) {
      const { code, err } = await runCli([...words, ...keys]);
      assert.ok(
        err.startsWith(`error: ${folder} is encrypted: expected key ${keyIdText(KEY.id)}, found ${found};`),
        err,
      );
      assert.equal(code, 2);
    }
  }
  assert.equal(fs.existsSync(copy), false);
});

test('a key for a plain backup gets a warning', async (t) => {
  const { code, err } = await runCli(['backup', 'list', folderOf(t, PLAIN_BACKUP), ...keyFile(t, KEY)]);
  assert.match(err, /is not encrypted/);
  assert.equal(code, 0);
});

test('decrypt gives the plain backup back, byte for byte', async (t) => {
  const copy = path.join(temporaryDirectory(t), 'new', 'copy');
  const { code, out, err } = await runCli(['backup', 'decrypt', await encryptedFolder(t), copy, ...keyFile(t, KEY)]);
  assert.equal(code, 0, err);
  assert.match(out, /^\{"files":5,"bytes":\d+,"damaged":0\}\n$/);
  assert.equal((await openTarget(copy).list('')).length, PLAIN_BACKUP.files.size);
  for (const [name, bytes] of PLAIN_BACKUP.files) assert.deepEqual(fs.readFileSync(path.join(copy, name)), bytes);
  assert.equal(fs.statSync(copy).mode & 0o077, 0);
});

test('decrypt names a damaged file, saves the others, and fails', async (t) => {
  const [folder, copy] = [await encryptedFolder(t), temporaryDirectory(t)];
  fs.appendFileSync(path.join(folder, changesName(10, 20)), 'x');
  const { code, out, err } = await runCli(['backup', 'decrypt', folder, copy, ...keyFile(t, KEY)]);
  assert.ok(err.includes(`${changesName(10, 20)}: expected the AES-GCM tag`), err);
  assert.match(out, /"files":4,.*"damaged":1/);
  assert.equal(code, 1);
  assert.match((await runCli(['backup', 'list', copy])).out, /\n0 files of changes/);
});

test('decrypt writes over nothing, and not into the encrypted backup', async (t) => {
  const [folder, plain] = [await encryptedFolder(t), folderOf(t, PLAIN_BACKUP)];
  for (const [from, to, message] of [
    [folder, plain, /choose a new or empty folder/],
    [folder, folder, /inside the encrypted backup/],
    [folder, path.join(folder, 'plain'), /inside the encrypted backup/],
    [folder, 's3://bucket/plain', /pass the path of a folder/],
    [plain, temporaryDirectory(t), /is not encrypted/],
  ] as const) {
    const { code, err } = await runCli(['backup', 'decrypt', from, to, ...keyFile(t, KEY)]);
    assert.match(err, message);
    assert.equal(code, 2);
  }
});

test('verify keeps an encrypted backup in a node whose key is new, and in no file', async (t) => {
  const [folder, keys, temporary] = [await encryptedFolder(t), keyFile(t, KEY), temporaryDirectory(t)];
  const before = process.env['TMPDIR'];
  process.env['TMPDIR'] = temporary;
  t.after(() => {
    if (before === undefined) delete process.env['TMPDIR'];
    else process.env['TMPDIR'] = before;
  });
  // The command prints its answer while the node still runs.
  let [names, identity] = [[] as string[], ''];
  const onOutput = (): void => {
    const home = path.join(
      temporary,
      fs.readdirSync(temporary).find((name) => name.startsWith('cairn-playground'))!,
    );
    names = fs.readdirSync(home).sort();
    identity = fs.readFileSync(path.join(home, 'n1', 'identity.json'), 'utf8');
  };
  const stdout = new Writable({ write: (_chunk, _encoding, done) => (onOutput(), done()) });
  const terminal = { stdout, stderr: new PassThrough(), stdin: new PassThrough(), environment: {} };
  assert.equal(await run(['backup', 'verify', folder, ...keys], terminal), 0, String(terminal.stderr.read()));
  assert.deepEqual(names, ['n1', 'n1.log', 'playground.json']);
  assert.match(identity, /"keysInUse":\s*\[\s*"[0-9a-f]{8}"/);
  assert.ok(!identity.includes(keyIdText(KEY.id)), identity);
});
