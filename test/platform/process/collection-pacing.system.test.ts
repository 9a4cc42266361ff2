import assert from 'node:assert/strict';
import { PerformanceObserver } from 'node:perf_hooks';
import { test } from 'node:test';
import { setTimeout as after } from 'node:timers/promises';
import {
  headroomBytesOf,
  heapGrowthPercent,
  isFullCollection,
  paceCollections,
} from '../../../src/platform/process/collection-pacing.js';
import { garbageCollector } from '../../../src/platform/process/garbage-collector.js';

const MIB = 1 << 20;

test('the headroom shrinks with the memory, and a large heap keeps the limit of V8', () => {
  assert.deepEqual([256 * MIB, 512 * MIB, Infinity].map(headroomBytesOf), [8 * MIB, 16 * MIB, 64 * MIB]);
  const percents = [8, 32, 128, 200].map((heapMib) => heapGrowthPercent(heapMib * MIB, 64 * MIB));
  assert.deepEqual(percents, [300, 200, 50, 0]);
});

test('a gigabyte of short-lived buffers causes hardly any full collection', async (t) => {
  t.after(paceCollections(Infinity));
  garbageCollector()();
  await after(1);
  let fullCollections = 0;
  const observer = new PerformanceObserver(
    (list) => (fullCollections += list.getEntries().filter(isFullCollection).length),
  );
  observer.observe({ entryTypes: ['gc'] });
  t.after(() => observer.disconnect());
  for (let turn = 0; turn < 500; turn++) {
    const requests = Array.from({ length: 10 }, () => new Uint8Array(200_000));
    await after(1, requests);
  }
  assert.ok(fullCollections <= 2, `${fullCollections} full collections`);
});
