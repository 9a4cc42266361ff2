import assert from 'node:assert/strict';
import test from 'node:test';
import type { Operation } from '../../../sim/checkers/operation.ts';
import type { Watched, WatchedEvent } from '../../../sim/checkers/watched.ts';
import { checkWatches } from '../../../sim/checkers/watches.ts';

function put(id: number, key: string, revision: number, ttlMs?: number): Operation {
  const call = { kind: 'put', value: `v${id}`, condition: null, ...(ttlMs && { ttlMs }) } as const;
  return { id, client: 1, key, call, outcome: { kind: 'written', revision }, invoked: id, returned: id + 1 };
}

function told(key: string, value: string | null, revision: number, toldBefore = 0): WatchedEvent {
  return { kind: value === null ? 'delete' : 'put', key, value, revision, toldBefore };
}

const WRITES = [put(1, 'a', 10), put(2, 'b', 20), put(3, 'a', 30)];
const EVENTS = [told('a', 'v1', 10), told('b', 'v2', 20), told('a', 'v3', 30)];

function judge(events: readonly WatchedEvent[], shape: Partial<Watched> = {}, writes = WRITES): string {
  const watch = { client: 7, startKey: '', endKey: null, from: 0, told: 40, events, ...shape };
  return checkWatches([watch], writes, [], []) ?? 'right';
}

test('a watch that tells each change once and in order is right, also of a part of the keys and the time', () => {
  assert.equal(judge(EVENTS), 'right');
  assert.equal(judge(EVENTS.slice(1, 2), { startKey: 'b', endKey: 'c' }), 'right');
  assert.equal(judge(EVENTS.slice(1), { from: 10 }), 'right');
  assert.equal(judge(EVENTS.slice(0, 2), { told: 25 }), 'right');
});

test('Rule watches-in-order: a change out of order, told twice or made up is found', () => {
  assert.match(judge([EVENTS[1]!, EVENTS[0]!, EVENTS[2]!]), /put a = v1 @10 came after @20/);
  assert.match(judge([EVENTS[0]!, EVENTS[0]!]), /came twice/);
  assert.match(judge([...EVENTS, told('b', 'v9', 35)]), /nobody wrote put b = v9 @35/);
  assert.match(judge(EVENTS, { from: 10 }), /is not behind the begin/);
});

test('Rule watches-miss-nothing: a change that was left out is found, also one that only another watch was told', () => {
  assert.match(judge([EVENTS[0]!, EVENTS[2]!]), /put b = v2 @20 is missing/);
  assert.match(judge([EVENTS[0]!, told('b', null, 20), EVENTS[2]!]), /expected put b = v2 @20, found delete b @20/);
  const unknown: Operation = { ...put(4, 'b', 0), outcome: { kind: 'unknown' }, returned: Infinity };
  const whole = { client: 1, startKey: '', endKey: null, from: 0, told: 40 };
  const watches = [
    { ...whole, events: [told('b', 'v4', 15)] },
    { ...whole, events: [] },
  ];
  assert.match(checkWatches(watches, [unknown], [], [])!, /put b = v4 @15 is missing/);
});

test('Rule honest-progress: a change at or below what was told before is found', () => {
  assert.match(judge([EVENTS[0]!, EVENTS[1]!, told('a', 'v3', 30, 30)]), /came after the progress @30/);
});

test('a key that expires must be told at its instant, unless it was written again before', () => {
  const [ends] = [1 + 4096 * 2];
  const writes = [put(1, 'a', 1, 2)];
  const first = told('a', 'v1', 1);
  const expiry: WatchedEvent = { kind: 'expire', key: 'a', value: null, revision: ends, toldBefore: 0 };
  assert.equal(judge([first, expiry], { told: 9000 }, writes), 'right');
  assert.match(judge([first], { told: 9000 }, writes), /put a = v1 @1 expired @8193, and nobody was told/);
  assert.match(judge([first, { ...expiry, revision: 8000 }], { told: 9000 }, writes), /ends @8193/);
  const again = [...writes, put(2, 'a', 100)];
  assert.equal(judge([first, told('a', 'v2', 100)], { told: 9000 }, again), 'right');
  assert.match(judge([first, told('a', 'v2', 100), expiry], { told: 9000 }, again), /ends @0/);
});
