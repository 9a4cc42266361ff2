import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { test } from 'node:test';
import { NodeDisk, NodeSyncDisk } from '../../../src/platform/disk/node-disk.ts';

test('while the process has no descriptor left, a file and a directory are opened later', async (t) => {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'cairn-disk-'));
  t.after(() => fs.rmSync(directory, { recursive: true }));
  fs.writeFileSync(path.join(directory, 'a'), 'text');
  const { open } = fs;
  let refusals = 0;
  const refusing = (...args: unknown[]): void => {
    if (refusals++ % 3 === 2) Reflect.apply(open, fs, args);
    else (args.at(-1) as (error: Error) => void)(Object.assign(new Error('none'), { code: 'EMFILE', errno: -24 }));
  };
  t.mock.method(fs, 'open', refusing as typeof open);
  const disk = new NodeDisk();
  const file = await disk.open(path.join(directory, 'a'), 'read');
  assert.equal(await file.size(), 4);
  await file.close();
  await disk.syncDirectory(directory);
  assert.equal(refusals, 6);
});

test('a directory that another process makes at the same moment is no error, but a file with its name is', (t) => {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'cairn-disk-'));
  t.after(() => fs.rmSync(directory, { recursive: true }));
  fs.writeFileSync(path.join(directory, 'file'), '');
  assert.throws(() => new NodeSyncDisk().makeDirectory(path.join(directory, 'file')), { code: 'EEXIST' });
  const { mkdirSync } = fs;
  t.mock.method(fs, 'mkdirSync', (name: string) => {
    mkdirSync(name);
    mkdirSync(name);
  });
  new NodeSyncDisk().makeDirectory(path.join(directory, 'shared'));
  assert.ok(fs.statSync(path.join(directory, 'shared')).isDirectory());
});

test('a removal with pauses frees a large file in steps, but leaves a file with another name whole', async (t) => {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'cairn-disk-'));
  t.after(() => fs.rmSync(directory, { recursive: true }));
  const [table, link] = [path.join(directory, 'table'), path.join(directory, 'link')];
  const MIB = 1 << 20;
  fs.writeFileSync(table, new Uint8Array(7 * MIB));
  fs.linkSync(table, link);
  const descriptor = fs.openSync(table, 'r');
  t.after(() => fs.closeSync(descriptor));
  const sizes: number[] = [];
  const pause = async (): Promise<void> => void sizes.push(fs.fstatSync(descriptor).size / MIB);
  const disk = new NodeDisk();
  await disk.remove(link, pause);
  fs.symlinkSync(table, link);
  await disk.remove(link, pause);
  assert.equal(fs.statSync(table).size, 7 * MIB);
  await disk.remove(table, pause);
  assert.deepEqual(sizes, [5, 3, 1]);
  assert.deepEqual(fs.readdirSync(directory), []);
  await assert.rejects(disk.remove(table, pause), { name: 'DiskError', code: 'ENOENT' });
});
