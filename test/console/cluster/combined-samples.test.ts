import assert from 'node:assert/strict';
import test from 'node:test';
import type { Sample } from '../../../src/client/management/bodies.ts';
import { combinedSamples } from '../../../src/console/cluster/combined-samples.ts';

function sample(second: number, value: number, latency: number | null = value): Sample {
  return {
    at: new Date(second * 1000).toISOString(),
    requests: { reads: value, writes: value },
    latencyMs: { readP50: latency, readP99: latency, writeP50: null, writeP99: null },
    errors: value,
    logBytes: value,
    tableBytes: value,
    freeBytes: value,
    memoryBytes: value,
    loopDelayP99Ms: latency,
    compactedBytes: value,
  };
}

const reads = (histories: Sample[][]): unknown[] => combinedSamples(histories).map(({ requests }) => requests.reads);

test('rates and sizes are added, a latency is the highest one, and free space the lowest', () => {
  const combined = combinedSamples([[sample(10, 1, 50)], [sample(13, 2, 4)], [sample(17, 4, null)]]);
  assert.deepEqual(combined, [{ ...sample(10, 7, 50), freeBytes: 1 }]);
});

test('each node counts once in each point, although timers drift and one node is a sample ahead', () => {
  const drifting = Array.from({ length: 300 }, (_, i) => sample(10 + i * 10.05, 1));
  const exact = Array.from({ length: 302 }, (_, i) => sample(9 + i * 10, 10));
  const sums = reads([drifting, exact]);
  assert.deepEqual(new Set(sums), new Set([11]));
  assert.ok(sums.length >= 300);
});

test('a node counts from its start on', () => {
  assert.deepEqual(reads([[sample(10, 1), sample(20, 1), sample(30, 1)], [sample(34, 10)], []]), [1, 1, 11]);
  assert.deepEqual(reads([[], []]), []);
});
