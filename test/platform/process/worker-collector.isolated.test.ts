import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { garbageCollector } from '../../../src/platform/process/garbage-collector.ts';
import { workerCollector } from '../../../src/platform/process/pressure-collection.ts';

const MIB = 1 << 20;
const collect = garbageCollector();
// A full collection that V8 begins by itself would free the buffers first.
setFlagsFromString('--no-incremental-marking');

/** Counts the full collections after each of three jobs. */
function fullCollectionsOf(limitMib: number, job: () => void): number[] {
  collect();
  collect();
  let count = 0;
  const afterJob = workerCollector(limitMib * MIB, (options) => {
    if (options === undefined) count++;
    collect(options);
  });
  return [1, 2, 3].map(() => {
    count = 0;
    job();
    afterJob();
    return count;
  });
}

const allocate = (): Uint8Array[] => Array.from({ length: 12 }, () => new Uint8Array(MIB));

function leaveOldGarbage(): void {
  const buffers = allocate();
  collect({ type: 'minor' });
  collect({ type: 'minor' });
  buffers.length = 0;
}

test('under a small limit, a worker frees the buffers that have outlived minor collections', () => {
  assert.deepEqual(fullCollectionsOf(512, leaveOldGarbage), [1, 1, 1]);
});

test('short-lived buffers cause no full collection of a worker', () => {
  assert.deepEqual(fullCollectionsOf(256, allocate), [0, 0, 0]);
});

test('buffers that a worker keeps cause only one full collection', () => {
  let kept: Uint8Array[] | undefined;
  assert.deepEqual(
    fullCollectionsOf(256, () => (kept ??= allocate())),
    [1, 0, 0],
  );
});

test('with ample memory, a worker leaves full collections to V8', () => {
  assert.deepEqual(fullCollectionsOf(2048, leaveOldGarbage), [0, 0, 0]);
});
