import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { test, type TestContext } from 'node:test';
import { CAIRN } from '../built-command.ts';

/** A file that each write fails on, as on a full disk. */
function unwritable(t: TestContext): number {
  const file = openSync(CAIRN, 'r');
  t.after(() => closeSync(file));
  return file;
}

test('data that can’t be written is an error with one line', (t) => {
  const { status, stderr } = spawnSync(process.execPath, [CAIRN, '--help'], {
    stdio: ['ignore', unwritable(t), 'pipe'],
    encoding: 'utf8',
  });
  assert.equal(status, 1);
  assert.match(stderr, /^error: can't write to standard output: EBADF: .*\n$/);
});

test('a reader that has seen enough ends the command quietly', async () => {
  const child = spawn(process.execPath, [CAIRN, '--help'], { stdio: ['ignore', 'pipe', 'pipe'] });
  child.stdout.destroy();
  let said = '';
  child.stderr.on('data', (chunk: Buffer) => (said += chunk.toString()));
  assert.deepEqual([await once(child, 'close'), said], [[0, null], '']);
});

test('messages that can’t be written leave the exit code as it is', (t) => {
  const { status } = spawnSync(process.execPath, [CAIRN, 'get'], { stdio: ['ignore', 'pipe', unwritable(t)] });
  assert.equal(status, 2);
});
