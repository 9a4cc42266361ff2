import assert from 'node:assert/strict';
import test from 'node:test';
import { MemoryPressure } from '../../../src/platform/process/pressure-collection.ts';

/** The sizes of the buffers at which a process with a limit of 600 collects. */
function collectionsOf(rss: number, sizes: readonly number[], freedBytes = 0): number[] {
  const pressure = new MemoryPressure(600);
  return sizes.filter((arrayBuffers) => {
    const collects = pressure.needsCollection({ rss, arrayBuffers });
    if (collects) pressure.collected(arrayBuffers - freedBytes);
    return collects;
  });
}

test('a process far from its memory limit leaves collections to V8', () => {
  assert.deepEqual(collectionsOf(400, [100, 200, 300]), []);
});

test('a process near its memory limit collects whenever its buffers have grown', () => {
  assert.deepEqual(collectionsOf(500, [100, 130, 160, 90, 120, 150]), [160, 150]);
});

test('garbage that has been replaced before the next check is collected again', () => {
  assert.deepEqual(collectionsOf(500, [100, 160, 170, 165], 60), [160, 170, 165]);
});

test('buffers that stay in use cause only one collection', () => {
  assert.deepEqual(collectionsOf(500, [100, 300, 300, 310, 300]), [300]);
});
