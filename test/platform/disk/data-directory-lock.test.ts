import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { DataDirectoryLock } from '../../../src/platform/disk/data-directory-lock.ts';

async function inDirectory(body: (directory: string) => Promise<void> | void): Promise<void> {
  const directory = await fs.mkdtemp(path.join(os.tmpdir(), 'cairn-lock-'));
  try {
    await body(directory);
  } finally {
    await fs.rm(directory, { recursive: true });
  }
}

test('a data directory that is held is refused with a line that names it and the holder', () =>
  inDirectory((directory) => {
    const lock = DataDirectoryLock.acquire(directory);
    assert.throws(
      () => DataDirectoryLock.acquire(directory),
      (error) =>
        error instanceof CairnError &&
        error.code === 'configuration' &&
        error.message === `data directory ${directory} is in use by process ${process.pid}`,
    );
    lock.release();
    lock.release();
    DataDirectoryLock.acquire(directory).release();
  }));

test('a directory stays locked after its file LOCK was removed', () =>
  inDirectory(async (directory) => {
    const lock = DataDirectoryLock.acquire(directory);
    await fs.rm(path.join(directory, 'LOCK'));
    assert.throws(() => DataDirectoryLock.acquireForReading(directory), /is in use by process \d+/);
    assert.throws(() => DataDirectoryLock.acquire(directory), /is in use by process \d+/);
    lock.release();
    DataDirectoryLock.acquire(directory).release();
  }));

test('the two lock files differ, so that no deduplication links them', () =>
  inDirectory(async (directory) => {
    DataDirectoryLock.acquire(directory).release();
    const read = (name: string): Promise<string> => fs.readFile(path.join(directory, name), 'utf8');
    assert.notEqual(await read('LOCK'), await read('cairn.owner'));
  }));

test('a lock is not in place in another directory with its file, or in its directory with another file', () =>
  inDirectory(async (parent) => {
    const [data, moved] = [path.join(parent, 'data'), path.join(parent, 'moved')];
    const lock = DataDirectoryLock.acquire(data);
    await fs.rename(data, moved);
    assert.equal(await lock.isInPlace(), false);
    await fs.mkdir(data);
    await fs.link(path.join(moved, 'LOCK'), path.join(data, 'LOCK'));
    assert.equal(await lock.isInPlace(), false);
    await fs.rm(data, { recursive: true });
    await fs.rename(moved, data);
    assert.equal(await lock.isInPlace(), true);
    await fs.rm(path.join(data, 'LOCK'));
    await fs.writeFile(path.join(data, 'LOCK'), '');
    assert.equal(await lock.isInPlace(), false);
    lock.release();
  }));

test('the lock makes the directory when it is missing', () =>
  inDirectory(async (directory) => {
    DataDirectoryLock.acquire(path.join(directory, 'a', 'b')).release();
    assert.deepEqual(await fs.readdir(path.join(directory, 'a', 'b')), ['LOCK', 'cairn.owner']);
  }));

test('a directory that can not be made is a configuration error', () =>
  inDirectory(async (directory) => {
    await fs.writeFile(path.join(directory, 'file'), '');
    assert.throws(
      () => DataDirectoryLock.acquire(path.join(directory, 'file')),
      (error) => error instanceof CairnError && error.code === 'configuration',
    );
  }));

test('a file system that refuses new names is an error, not an endless loop', () => {
  // There is no /proc on macOS, and nobody may make it.
  assert.throws(() => DataDirectoryLock.acquire('/proc/cairn'), {
    code: 'configuration',
    message: /^data directory \/proc\/cairn can't be used: make directory/,
  });
});

test('kill -9 of the holder frees the directory', () =>
  inDirectory(async (directory) => {
    const module = new URL('../../../src/platform/disk/data-directory-lock.ts', import.meta.url).href;
    const script = `
      const { DataDirectoryLock } = await import(${JSON.stringify(module)});
      globalThis.lock = DataDirectoryLock.acquire(${JSON.stringify(directory)});
      console.log('held');
      setInterval(() => {}, 1000);`;
    const holder = spawn(process.execPath, ['--input-type=module', '--eval', script]);
    await once(holder.stdout, 'data');
    assert.throws(() => DataDirectoryLock.acquire(directory), new RegExp(`in use by process ${holder.pid}$`));
    holder.kill('SIGKILL');
    await once(holder, 'exit');
    DataDirectoryLock.acquire(directory).release();
  }));
