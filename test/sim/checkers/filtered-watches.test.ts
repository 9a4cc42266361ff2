import assert from 'node:assert/strict';
import test from 'node:test';
import type { Operation } from '../../../sim/checkers/operation.ts';
import type { Scan } from '../../../sim/checkers/scan.ts';
import type { Watched, WatchedEvent } from '../../../sim/checkers/watched.ts';
import { checkWatches } from '../../../sim/checkers/watches.ts';

function put(id: number, value: string): Operation {
  const call = { kind: 'put', value, condition: null } as const;
  const outcome = { kind: 'written', revision: 10 * id } as const;
  return { id, client: 1, key: 'a', call, outcome, invoked: id, returned: id + 1 };
}

function told(kind: WatchedEvent['kind'], revision: number, value: string | null = null): WatchedEvent {
  return { kind, key: 'a', value, revision, toldBefore: 0 };
}

const WRITES = [put(1, 'in 1'), put(2, 'out 2'), put(3, 'out 3'), put(4, 'in 4')];
const [FIRST, LEAVE, LAST] = [told('put', 10, 'in 1'), told('leave', 20), told('put', 40, 'in 4')];

function judge(events: readonly WatchedEvent[], shape: Partial<Watched> = {}, scans: readonly Scan[] = []): string {
  const filter = '{"":{"$regex":"^in"}}';
  const watch = { client: 7, startKey: '', endKey: null, from: 0, told: 50, filter, events, ...shape };
  return checkWatches([watch], WRITES, scans, []) ?? 'right';
}

test('a filtered watch is right if it tells what enters and what leaves, with a state or without', () => {
  assert.equal(judge([FIRST, LEAVE, LAST]), 'right');
  assert.equal(judge([LEAVE, LAST], { from: 15 }), 'right');
  assert.equal(judge([LEAVE, LAST], { from: 15, state: [{ key: 'a', value: 'in 1', revision: 10 }] }), 'right');
});

test('Rule filtered-watches-match: an event that is missing, needless or of the wrong kind is found', () => {
  assert.match(judge([FIRST, LAST]), /hold null for a @20, found in 1/);
  assert.match(judge([LAST]), /hold in 1 for a @10/);
  assert.match(judge([FIRST, told('put', 20, 'out 2'), LAST]), /out 2 does not match/);
  assert.match(judge([FIRST, LEAVE, told('leave', 30), LAST]), /leave a @30 had not matched/);
  assert.match(judge([FIRST, told('delete', 20), LAST]), /expected leave a @20, found delete/);
});

test('Rule filtered-watches-match: a state that lacks a value of a scan is found', () => {
  const items = [{ key: 'a', value: 'in 4', revision: 40 }];
  const scan = { id: 9, client: 1, startKey: '', endKey: null, at: 45, isLatest: true, items, invoked: 8, returned: 9 };
  assert.equal(judge([], { from: 42, state: items }, [scan]), 'right');
  assert.match(judge([], { from: 42, state: [] }, [scan]), /hold in 4 for a @45, found null \(scan 9\)/);
});
