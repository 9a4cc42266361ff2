import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FolderCalls } from '../../../src/platform/backup/folder-calls.ts';
import { ManualClock } from '../../server/api/binary/harness.ts';
import { PromptClock } from './prompt-clock.ts';

test('a folder that hangs keeps two threads at most, and works again when it is back', async () => {
  const clock = new PromptClock();
  const calls = new FolderCalls('/mnt/backup', clock);
  const { promise: back, resolve: comeBack } = withResolvers();
  let started = 0;
  const call = async (): Promise<void> => {
    started++;
    await back;
  };
  const first = Array.from({ length: 5 }, () => calls.run(call));
  clock.exceedLimits();
  const hangs = { code: 'unavailable', message: /^folder \/mnt\/backup: .*no answer for 60 s/ };
  for (const promise of first) await assert.rejects(promise, hangs);
  const later = calls.run(async () => 'done');
  assert.equal(started, 2);
  comeBack();
  assert.equal(await later, 'done');
  assert.equal(started, 2);
});

test('a call that makes progress may take longer than the limit', async () => {
  const clock = new PromptClock();
  const { promise: goesOn, resolve: goOn } = withResolvers();
  const work = new FolderCalls('/mnt/backup', clock).run(async (progress) => {
    await goesOn;
    progress();
    await Promise.resolve();
    return 'done';
  });
  goOn();
  assert.equal(await work, 'done');
  clock.exceedLimits();
});

test('a call that waits for its turn gets no error while the folder works, however long that takes', async () => {
  const clock = new ManualClock();
  const calls = new FolderCalls('/mnt/backup', clock);
  const ends: (() => void)[] = [];
  const reads = Array.from({ length: 16 }, () => calls.run(() => new Promise<void>((resolve) => ends.push(resolve))));
  for (const [i, read] of reads.entries()) {
    clock.advance(25_000);
    ends[i]!();
    await read;
  }
});

test('a call that fails gives its turn to the next one', async () => {
  const calls = new FolderCalls('/mnt/backup', new PromptClock());
  const failing = Array.from({ length: 4 }, () => calls.run(() => Promise.reject(new Error('no'))));
  for (const promise of failing) await assert.rejects(promise, /no/);
  assert.equal(await calls.run(async () => 1), 1);
});

function withResolvers(): { promise: Promise<void>; resolve: () => void } {
  let resolve = (): void => {};
  const promise = new Promise<void>((done) => (resolve = done));
  return { promise, resolve };
}
