import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { FedChange, FeedRun } from '../../../../sim/checkers/feeds.ts';
import { RowHistory } from '../../../../sim/checkers/queries/row-history.ts';
import { findInFeedFolder, findInFeedRun, findInRestore } from '../../../../sim/checkers/mirrors/deliveries.ts';

const RED = { kind: 'put', key: 'x', revision: 10, value: '{"color":"red"}', expiresAtMs: 0 } as const;
const BLUE = { ...RED, revision: 20, value: '{"color":"blue"}' };
const ALL_KEYS = { name: 'feed', startKey: '', endKey: null, claimed: 30 };

const history = new RowHistory();
for (const { key, revision, value } of [RED, BLUE]) {
  history.add({ namespace: 0, key, revision, payload: value, isJson: true, expiresAt: Infinity });
}

function verdictOfRun(changes: FedChange[], more: Partial<FeedRun> = {}): string {
  const begin = { start: { kind: 'since', revision: 5 }, invoked: 0, returned: 1 } as const;
  const batches = [{ revision: 30, changes, claimedBefore: 0 }];
  return findInFeedRun({ ...ALL_KEYS, ...begin, batches, ...more }, history) ?? 'passed';
}

function verdictOfFile(to: number, ...changes: FedChange[]): string {
  const files = [{ from: 5, to, changes: changes.map(({ key, revision, value }) => ({ key, revision, value })) }];
  return findInFeedFolder({ ...ALL_KEYS, since: 5, files }, history) ?? 'passed';
}

function verdictOfRestore(...changes: FedChange[]): string {
  const items = changes.map(({ key, revision, value, expiresAtMs }) => ({ key, revision, value: value!, expiresAtMs }));
  return findInRestore({ at: 25, items, returned: 0 }, history) ?? 'passed';
}

test('a feed that skips a change, or lets a living key expire, is found', () => {
  assert.equal(verdictOfRun([RED, BLUE]), 'passed');
  assert.match(verdictOfRun([BLUE]), /lacks put x .* @10/);
  assert.match(verdictOfRun([RED, BLUE, { ...RED, kind: 'expire', revision: 25, value: null }]), /has expire x/);
});

test('a feed with a filter must say that a key no longer matches', () => {
  const filter = '{"color":"red"}';
  assert.equal(verdictOfRun([RED, { ...BLUE, kind: 'leave', value: null }], { filter }), 'passed');
  assert.match(verdictOfRun([RED], { filter }), /lacks leave x/);
});

test('files that lack a change of their span, or of the status of their feed, are found', () => {
  assert.equal(verdictOfFile(20, RED, BLUE), 'passed');
  assert.match(verdictOfFile(20, RED), /the file from @5 to @20 lacks x/);
  assert.match(verdictOfFile(10, RED), /whose status was @30, lacks x/);
});

test('a restore that lacks a key, or has one of another branch, is found', () => {
  assert.equal(verdictOfRestore(BLUE), 'passed');
  assert.match(verdictOfRestore(), /lacks x/);
  assert.match(verdictOfRestore(BLUE, { ...RED, key: 'y' }), /has y/);
  assert.match(verdictOfRestore({ ...BLUE, expiresAtMs: 7 }), /expires at 7 ms/);
});
