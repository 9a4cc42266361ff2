import assert from 'node:assert/strict';
import { constants, PerformanceObserver, type PerformanceEntry } from 'node:perf_hooks';
import { test } from 'node:test';
import { setTimeout as after } from 'node:timers/promises';
import { cachedDataVersionTag, setFlagsFromString } from 'node:v8';
import {
  headroomBytesOf,
  heapGrowthPercent,
  isFullCollection,
  paceCollections,
} from '../../../src/platform/process/collection-pacing.ts';
import { garbageCollector } from '../../../src/platform/process/garbage-collector.ts';

const MIB = 1 << 20;

function isForcedMinorCollection(entry: PerformanceEntry): boolean {
  const { detail } = entry as PerformanceEntry & { detail: { kind: number; flags: number } };
  return !isFullCollection(entry) && (detail.flags & constants.NODE_PERFORMANCE_GC_FLAGS_FORCED) !== 0;
}

/** Node.js cannot read a flag of V8, but this tag includes a hash of all flags. */
function tagWithGrowth(percent: number): number {
  setFlagsFromString(`--heap-growing-percent=${percent}`);
  return cachedDataVersionTag();
}

test('the headroom shrinks with the memory, and a large heap keeps the limit of V8', () => {
  assert.deepEqual([256 * MIB, 512 * MIB, Infinity].map(headroomBytesOf), [8 * MIB, 16 * MIB, 64 * MIB]);
  const percents = [8, 32, 128, 200].map((heapMib) => heapGrowthPercent(heapMib * MIB, 64 * MIB));
  assert.deepEqual(percents, [300, 200, 50, 0]);
});

test('the limit of a small heap is raised until the pacing ends', () => {
  const expected = [300, 0].map(tagWithGrowth);
  assert.notEqual(expected[0], expected[1]);
  const end = paceCollections(Infinity);
  const tagWhilePacing = cachedDataVersionTag();
  end();
  assert.deepEqual([tagWhilePacing, cachedDataVersionTag()], expected);
});

test('a gigabyte of short-lived buffers is freed mostly by minor collections', async (t) => {
  t.after(paceCollections(Infinity));
  garbageCollector()();
  await after(1);
  const collections: PerformanceEntry[] = [];
  const observer = new PerformanceObserver((list) => collections.push(...list.getEntries()));
  observer.observe({ entryTypes: ['gc'] });
  t.after(() => observer.disconnect());
  for (let turn = 0; turn < 500; turn++) {
    const requests = Array.from({ length: 10 }, () => new Uint8Array(200_000));
    await after(1, requests);
  }
  // The number of full collections depends on the machine's load, and can be low even without pacing.
  const steps = collections.filter(isForcedMinorCollection).length;
  assert.ok(steps >= 10, `${steps} forced minor collections`);
  const fullCollections = collections.filter(isFullCollection).length;
  assert.ok(fullCollections < steps / 2, `${fullCollections} full collections in ${steps} steps`);
});
