import assert from 'node:assert/strict';
import childProcess from 'node:child_process';
import fs from 'node:fs';
import { test, type TestContext } from 'node:test';
import { diskSpace, diskSpaceSync } from '../../../src/platform/disk/disk-space.ts';
import { NodeDisk } from '../../../src/platform/disk/node-disk.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';

const MIB = 1 << 20;
const VIRTIOFS = { type: 0x65735546, bsize: MIB, blocks: 1000, bavail: 10 };
const linux = { skip: process.platform !== 'linux' };

/** Returns a function that counts the processes that were started. */
function mount(t: TestContext, counts: object): () => number {
  t.mock.method(fs, 'statfsSync', () => counts);
  t.mock.method(fs.promises, 'statfs', async () => counts);
  const starts = [t.mock.method(childProcess, 'execFile'), t.mock.method(childProcess, 'spawnSync')];
  return () => starts.reduce((sum, { mock }) => sum + mock.callCount(), 0);
}

test('blocks are counted in frsize if Node.js reports it', async (t) => {
  const processes = mount(t, { ...VIRTIOFS, frsize: 512 });
  assert.deepEqual(await diskSpace('/data'), { sizeBytes: 512_000, freeBytes: 5120 });
  const disk = new NodeDisk();
  assert.deepEqual([await disk.freeBytes('/data'), disk.blocking.freeBytes('/data'), processes()], [5120, 5120, 0]);
});

test('an ordinary file system needs no process', async (t) => {
  const processes = mount(t, { ...VIRTIOFS, type: 0xef53, bsize: 4096 });
  assert.deepEqual([(await diskSpace('/data')).freeBytes, processes()], [40_960, 0]);
});

test('without frsize, one process finds the unit of a path', linux, async (t) => {
  const [first, second] = [temporaryDirectory(t), temporaryDirectory(t)];
  const { bsize, frsize = bsize } = fs.statfsSync(first) as { bsize: number; frsize?: number };
  const expected = { sizeBytes: 1000 * frsize, freeBytes: 10 * frsize };
  const processes = mount(t, VIRTIOFS);
  assert.deepEqual(await Promise.all([diskSpace(first), diskSpace(first)]), [expected, expected]);
  assert.deepEqual(
    [diskSpaceSync(second), diskSpaceSync(second), await diskSpace(second)],
    [expected, expected, expected],
  );
  assert.equal(processes(), 2);
});

test('if stat fails, bsize is the unit, and stat does not run again', linux, async (t) => {
  const absent = `${temporaryDirectory(t)}/absent`;
  const processes = mount(t, VIRTIOFS);
  await diskSpace(absent);
  assert.deepEqual([(await diskSpace(absent)).freeBytes, processes()], [10 * MIB, 1]);
});
