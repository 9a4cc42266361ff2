import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { FileTarget } from '../../../src/cli/commands/transfer/file-target.ts';
import { replaceFile } from '../../../src/cli/connect/replace-file.ts';
import { NodeDisk } from '../../../src/platform/disk/node-disk.ts';
import { makePrivateDirectory, syncIfPossible } from '../../../src/platform/disk/user-files.ts';
import { AdminToken } from '../../../src/platform/secrets/admin-token.ts';
import { readNodeKeys } from '../../../src/platform/secrets/read-keys.ts';
import { runCli } from '../../cli/run-cli.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';

/** Returns a function that tells whether the file or directory with a name was synced since the last question. */
function watchSyncs(t: TestContext): (...names: string[]) => boolean[] {
  const inodes = new Set<number>();
  t.mock.method(fs, 'fsyncSync', (descriptor: number) => void inodes.add(fs.fstatSync(descriptor).ino));
  return (...names) => {
    const synced = names.map((name) => inodes.has(fs.statSync(name).ino));
    inodes.clear();
    return synced;
  };
}

for (const [platform, mode, syncs] of [
  ['darwin', 'dsync', 1],
  ['darwin', 'write', 0],
  ['linux', 'dsync', 0],
] as const) {
  test(`on ${platform}, a write in the mode ${mode} is followed by ${syncs} syncs`, async (t) => {
    const name = path.join(temporaryDirectory(t), 'segment');
    fs.writeFileSync(name, '');
    const real = process.platform;
    Object.defineProperty(process, 'platform', { value: platform });
    t.after(() => Object.defineProperty(process, 'platform', { value: real }));
    const synced: string[] = [];
    const sync = (_: number, done?: (error: null) => void): void => {
      synced.push(fs.readFileSync(name, 'utf8'));
      done?.(null);
    };
    t.mock.method(fs, 'fdatasyncSync', sync);
    t.mock.method(fs, 'fdatasync', sync);
    const disk = new NodeDisk();
    const [blocking, file] = [disk.blocking.open(name, mode), await disk.open(name, mode)];
    assert.deepEqual([blocking.write(Buffer.from('a'), 0), await file.write(Buffer.from('bc'), 1)], [1, 2]);
    blocking.close();
    await file.close();
    assert.deepEqual(synced, syncs === 0 ? [] : ['a', 'abc']);
  });
}

test('a replaced file and its new directories are synced', (t) => {
  const root = temporaryDirectory(t);
  const wasSynced = watchSyncs(t);
  makePrivateDirectory(`${root}/a/b/`);
  assert.deepEqual(wasSynced(path.dirname(root), root, `${root}/a`), [false, true, true]);
  replaceFile(`${root}/a/b/ca.key`, 'key');
  assert.deepEqual(wasSynced(`${root}/a/b/ca.key`, `${root}/a/b`), [true, true]);
});

test('the name of an export is synced', async (t) => {
  const root = temporaryDirectory(t);
  const wasSynced = watchSyncs(t);
  await (await FileTarget.open(`${root}/export.ndjson`)).finish();
  assert.deepEqual(wasSynced(root), [true]);
});

test("an administrator's token is synced, and so is its removal", (t) => {
  const root = temporaryDirectory(t);
  const wasSynced = watchSyncs(t);
  assert.deepEqual(wasSynced(AdminToken.reset(root), root), [true, true]);
  new AdminToken(root).used();
  assert.deepEqual(wasSynced(root), [true]);
});

test('a node syncs its key file before it encrypts anything', async (t) => {
  const root = temporaryDirectory(t);
  const encryptionKeyFile = `${root}/keys`;
  fs.writeFileSync(encryptionKeyFile, (await runCli(['key', 'new'])).out, { mode: 0o600 });
  const wasSynced = watchSyncs(t);
  await readNodeKeys({ encryptionKeyFile, encryptionKeyCommand: '', dataDir: `${root}/data` }, assert.fail);
  assert.deepEqual(wasSynced(encryptionKeyFile, root), [true, true]);
});

test('a file system that cannot sync a directory is no error, but a failing disk is', (t) => {
  const root = temporaryDirectory(t);
  const codes = ['EINVAL', 'EIO'];
  t.mock.method(fs, 'fsyncSync', () => {
    throw Object.assign(new Error('sync'), { code: codes.shift() });
  });
  syncIfPossible(root);
  assert.throws(() => syncIfPossible(root), { code: 'EIO' });
});
