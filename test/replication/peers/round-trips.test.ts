import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_ROUND_TRIP_MS, RoundTripSamples } from '../../../src/replication/peers/round-trips.ts';

function after(...samples: number[]): [medianMs: number | null, travelMs: number] {
  const trips = new RoundTripSamples(10);
  for (const tookMs of samples) trips.add(tookMs);
  return [trips.medianMs, trips.travelMs];
}

test('timeouts follow a slow link from its second ping on, and no fast one', () => {
  assert.deepEqual(after(), [null, 0]);
  assert.deepEqual(after(150), [150, 0]);
  assert.deepEqual(after(150, 152), [150, 150]);
  assert.deepEqual(after(9, 9), [9, 0]);
});

test('a stall changes neither the round trip that is shown nor the timeouts', () => {
  assert.deepEqual(after(2500, 1), [1, 0]);
  assert.deepEqual(after(1, 1, 2500), [1, 0]);
  assert.deepEqual(after(80, 2500, 80), [80, 80]);
});

test('timeouts follow a link that becomes slow after eight pings, and one that becomes fast at once', () => {
  const slow = Array<number>(8).fill(120);
  assert.deepEqual(after(1, ...slow.slice(1)), [120, 0]);
  assert.deepEqual(after(1, ...slow), [120, 120]);
  assert.deepEqual(after(...slow, 1), [120, 0]);
});

test('timeouts grow by a bounded time, however slow the link is', () => {
  assert.deepEqual(after(2900, 2900), [2900, MAX_ROUND_TRIP_MS]);
});
