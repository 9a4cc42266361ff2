import assert from 'node:assert/strict';
import test from 'node:test';
import { checkFeedFolders, type FedFile } from '../../../sim/checkers/feed-files.ts';
import { checkFeeds, type FedBatch, type FedChange, type FeedRun } from '../../../sim/checkers/feeds.ts';
import type { Operation } from '../../../sim/checkers/operation.ts';

function put(id: number, key: string, revision: number): Operation {
  const call = { kind: 'put', value: `v${id}`, condition: null } as const;
  return { id, client: 1, key, call, outcome: { kind: 'written', revision }, invoked: id, returned: id + 1 };
}

function change(key: string, value: string, revision: number, kind: FedChange['kind'] = 'put'): FedChange {
  return { kind, key, value, revision, expiresAtMs: 0 };
}

function batch(revision: number, ...changes: FedChange[]): FedBatch {
  return { revision, changes, claimedBefore: 0 };
}

/** The second and the third write are one transaction. */
const CALLS = {
  operations: [put(1, 'a', 10), put(2, 'b', 20), put(3, 'c', 20), put(4, 'a', 30)],
  scans: [],
  transactions: [],
};
const [A, B, C, D] = [change('a', 'v1', 10), change('b', 'v2', 20), change('c', 'v3', 20), change('a', 'v4', 30)];
const ALL_KEYS = { name: 'feed', startKey: '', endKey: null, claimed: 40 };

function judge(batches: readonly FedBatch[], shape: Partial<FeedRun> = {}): string {
  const run = {
    ...ALL_KEYS,
    start: { kind: 'since', revision: 1 },
    invoked: 0,
    returned: 0,
    batches,
    ...shape,
  } as const;
  return checkFeeds([run], [], CALLS) ?? 'right';
}

test('batches may come again, also late and cut in other places', () => {
  assert.equal(judge([batch(10, A), batch(20, A, B, C), batch(30, B, C, D), batch(10, A)]), 'right');
});

test('Rule feeds-skip-nothing: a change that is missing, out of order, altered or made up is found', () => {
  assert.match(judge([batch(20, A, B, C)]), /put a = v4 @30 is missing/);
  assert.match(judge([batch(20, B, C), batch(10, A), batch(30, D)]), /put a @10 first came after a batch/);
  assert.match(judge([batch(30, A, B, C, D), batch(10, { ...A, value: 'v4' })]), /put a @10 was .*v1.* before/);
  assert.match(judge([batch(35, A, B, C, D, change('d', 'v9', 35))]), /nobody wrote put d = v9 @35/);
  assert.match(judge([batch(20, A, B, C), { ...batch(30, D), claimedBefore: 30 }]), /came after the progress @30/);
});

test('Rule feeds-keep-transactions-whole: a revision in two batches is found', () => {
  assert.match(judge([batch(19, A, B), batch(30, C, D)]), /a batch had 1 of the 2 writes @20/);
});

test('a feed that begins too late, or with a wrong state, is found', () => {
  assert.match(
    judge([batch(30, D)], { start: { kind: 'now', latest: 25 } }),
    /it begins behind @25, and a was written @10/,
  );
  const [a, b, c] = [A, B, C].map((each): FedChange => ({ ...each, kind: 'state' })) as [
    FedChange,
    FedChange,
    FedChange,
  ];
  const initial = { start: { kind: 'initial' } } as const;
  assert.equal(judge([batch(0, a), batch(0, a, b), batch(25, c), batch(30, D), batch(0, a)], initial), 'right');
  assert.match(judge([batch(25, a, c), batch(30, D)], initial), /the state @25 lacks b/);
  assert.match(judge([batch(35, a, b, c)], initial), /has a = v1 @10, expected @30/);
  assert.match(judge([batch(0, a), batch(30, D)], initial), /came before the state was complete/);
});

test('files may overlap, but must leave no gap and have all changes of their span', () => {
  const judgeFiles = (...files: FedFile[]): string =>
    checkFeedFolders([{ ...ALL_KEYS, since: 1, files }], CALLS) ?? 'right';
  const first = { from: 1, to: 20, changes: [A, B, C] };
  assert.equal(judgeFiles(first, { from: 10, to: 30, changes: [B, C, D] }), 'right');
  assert.match(judgeFiles(first, { from: 25, to: 30, changes: [D] }), /leaves a gap behind @20/);
  assert.match(judgeFiles(first, { from: 10, to: 30, changes: [B, D] }), /lacks c = v3/);
  assert.match(judgeFiles(first), /the files end before a = v4/);
});
