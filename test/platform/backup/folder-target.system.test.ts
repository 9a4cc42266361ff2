import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs/promises';
import os from 'node:os';
import { constants } from 'node:os';
import { getSystemErrorName } from 'node:util';
import path from 'node:path';
import { test } from 'node:test';
import { folderError } from '../../../src/platform/backup/folder-calls.ts';
import { FolderTarget } from '../../../src/platform/backup/folder-target.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { untilReal } from '../../ports/port-world.ts';

async function inFolder(body: (folder: string, target: FolderTarget) => Promise<void>): Promise<void> {
  const folder = await fs.mkdtemp(path.join(os.tmpdir(), 'cairn-backup-'));
  try {
    await body(folder, new FolderTarget(folder, new NodeClock()));
  } finally {
    await fs.rm(folder, { recursive: true, force: true });
  }
}

/** Another process, which runs `script` with `target`. */
function startWriter(folder: string, script: string): ChildProcess {
  const url = (file: string): string => JSON.stringify(new URL(`../../../src/platform/${file}`, import.meta.url).href);
  const setup = `
    const { FolderTarget } = await import(${url('backup/folder-target.ts')});
    const { NodeClock } = await import(${url('node-clock.ts')});
    const target = new FolderTarget(${JSON.stringify(folder)}, new NodeClock());`;
  const args = ['--input-type=module', '--eval', setup + script];
  return spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
}

test('of processes that create the same files at once, one succeeds with each', () =>
  inFolder(async (folder, target) => {
    const count = 50;
    const wins = await Promise.all(
      ['a', 'b', 'c'].map(async (writer) => {
        const script = `
          const won = [];
          for (let i = 0; i < ${count}; i++) if (await target.create('f/' + i, Buffer.from('${writer}'))) won.push(i);
          console.log(JSON.stringify(won));`;
        const child = startWriter(folder, script);
        let output = '';
        child.stdout!.on('data', (chunk) => (output += String(chunk)));
        await once(child, 'close');
        return (JSON.parse(output) as number[]).map((file) => ({ file, writer }));
      }),
    );
    assert.equal(wins.flat().length, count);
    for (const { file, writer } of wins.flat())
      assert.equal(String(Buffer.from((await target.read(`f/${file}`))!)), writer);
  }));

test('kill -9 in the middle of a file leaves no part of it under its name', () =>
  inFolder(async (folder, target) => {
    const bytes = 100_000_000;
    const child = startWriter(folder, `await target.create('marker', Buffer.alloc(${bytes}, 1));`);
    await untilAsync(async () => (await fs.readdir(folder)).length > 0);
    child.kill('SIGKILL');
    await once(child, 'close');
    assert.deepEqual(await target.list(''), []);
    assert.equal((await fs.readdir(folder)).length, 1);
    assert.equal(await target.create('marker', Buffer.from('whole')), true);
    assert.deepEqual(await target.list(''), [{ name: 'marker', bytes: 5 }]);
  }));

async function untilAsync(condition: () => Promise<boolean>): Promise<void> {
  while (!(await condition())) await untilReal(() => true);
}

test('what a writer has left behind is removed after a day', () =>
  inFolder(async (folder, target) => {
    const [old, young] = ['.cairn-part-1', '.cairn-part-2'].map((name) => path.join(folder, name));
    for (const file of [old!, young!]) await fs.writeFile(file, 'x');
    const yesterday = Date.now() / 1000 - 25 * 3600;
    await fs.utimes(old!, yesterday, yesterday);
    await target.write('a/b', Buffer.from('x'));
    assert.deepEqual((await fs.readdir(folder)).sort(), ['.cairn-part-2', 'a']);
  }));

test('a folder that is missing is an error for every call', () =>
  inFolder(async (folder) => {
    const missing = path.join(folder, 'mount');
    const target = new FolderTarget(missing, new NodeClock());
    const refusal = (error: Error & { code?: string }): boolean =>
      error.code === 'unavailable' && error.message.startsWith(`folder ${missing}: it does not exist on this node`);
    await assert.rejects(target.list(''), refusal);
    await assert.rejects(target.read('a'), refusal);
    await assert.rejects(target.write('a', Buffer.from('x')), refusal);
    await assert.rejects(target.create('a', Buffer.from('x')), refusal);
    await assert.rejects(target.remove('a'), refusal);
    assert.deepEqual(await fs.readdir(folder), []);
  }));

test('another, empty folder in the same target gets no files, as a mount is missing', () =>
  inFolder(async (folder) => {
    const mount = path.join(folder, 'mount');
    await fs.mkdir(mount);
    const target = new FolderTarget(mount, new NodeClock());
    await target.create('marker', Buffer.from('x'));
    await fs.rename(mount, path.join(folder, 'unmounted'));
    await fs.mkdir(mount);
    const refusal = { code: 'unavailable', message: /to it before; is it still mounted\?$/ };
    await assert.rejects(target.write('changes/1', Buffer.from('x')), refusal);
    await assert.rejects(target.create('marker', Buffer.from('x')), refusal);
    assert.deepEqual(await fs.readdir(mount), []);
    await fs.rmdir(mount);
    await fs.rename(path.join(folder, 'unmounted'), mount);
    await target.write('changes/1', Buffer.from('x'));
  }));

test('links in the folder lead nowhere', () =>
  inFolder(async (outside) =>
    inFolder(async (folder, target) => {
      await fs.writeFile(path.join(outside, 'secret'), 'x');
      await fs.symlink(outside, path.join(folder, 'base'));
      await fs.symlink(path.join(outside, 'secret'), path.join(folder, 'file'));
      await fs.symlink(path.join(outside, 'new'), path.join(folder, 'dangling'));
      assert.deepEqual(await target.list(''), []);
      await assert.rejects(target.read('base/secret'), { code: 'unavailable', message: /is a link to/ });
      await assert.rejects(target.write('base/deep/er', Buffer.from('y')), /is a link to/);
      await assert.rejects(target.remove('base/secret'), /is a link to/);
      await assert.rejects(target.read('file'), { code: 'unavailable', message: /ELOOP/ });
      assert.equal(await target.create('dangling', Buffer.from('y')), false);
      await target.write('file', Buffer.from('mine'));
      assert.deepEqual(await fs.readdir(outside), ['secret']);
      assert.equal(await fs.readFile(path.join(outside, 'secret'), 'utf8'), 'x');
    }),
  ));

test('a folder that is itself a link works', () =>
  inFolder(async (folder) => {
    await fs.mkdir(path.join(folder, 'disk'));
    await fs.symlink('disk', path.join(folder, 'link'));
    const target = new FolderTarget(path.join(folder, 'link'), new NodeClock());
    await target.write('a/b', Buffer.from('x'));
    assert.equal(await fs.readFile(path.join(folder, 'disk/a/b'), 'utf8'), 'x');
  }));

const ERRORS: readonly (readonly [string, string, RegExp])[] = [
  ['ENOSPC', 'disk_full', /the disk is full.* \(ENOSPC/],
  ['EDQUOT', 'disk_full', /the disk is full, or its quota is used up/],
  ['EACCES', 'unavailable', /user \d+ of this process lacks the permission to read or write there \(EACCES/],
  ['EROFS', 'unavailable', /is read-only; under systemd, ReadWritePaths=.*\(EROFS/],
  ['ESTALE', 'unavailable', /a file operation has failed \(/],
];
for (const [name, expected, message] of ERRORS) {
  test(`${name} becomes an error that names the folder`, () => {
    const errno = -constants.errno[name as 'ENOSPC'];
    const code = getSystemErrorName(errno);
    const found = folderError('/mnt/backup', Object.assign(new Error(`${code}: reason`), { code, errno }));
    assert.equal(found.code, expected);
    assert.match(found.message, /^folder \/mnt\/backup: /);
    assert.match(found.message, message);
  });
}
