import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RowHistory } from '../queries/row-history.js';
import { MirrorChecker, type Call, type Read } from './mirrors.js';
import type { Item, KeyEvent } from './source-history.js';

const X10: Item = { key: 'x', revision: 10, value: '1' };
const X20: Item = { key: 'x', revision: 20, value: '2' };
const Y20: Item = { key: 'y', revision: 20, value: '3' };

/** A transaction writes x and y @20, and is answered at 100 ms. y expires @30. */
function verdict(note: (checker: MirrorChecker) => void): string {
  const history = new RowHistory();
  for (const { key, revision, value } of [X10, X20, Y20]) {
    history.add({ namespace: 0, key, revision, payload: value, isJson: true, expiresAt: key === 'y' ? 30 : Infinity });
  }
  const checker = new MirrorChecker();
  for (const item of [X20, Y20]) checker.written({ ...item, returnedMs: 100 });
  note(checker);
  try {
    checker.check(history);
    return 'passed';
  } catch (error) {
    return (error as Error).message;
  }
}

function verdictOf(read: Read, call: Partial<Call> = {}): string {
  const plain = { what: 'the read', invokedMs: 150, returnedMs: 160, minRevision: 0, maxRevision: 25 };
  return verdict((checker) => checker.answered({ ...plain, stalenessMs: 0, isLinearizable: true, ...call }, read));
}

function verdictOfWatch(upTo: number, ...told: [kind: string, item: Item][]): string {
  const events = told.map(([kind, item]): KeyEvent => ({ ...item, kind, previous: undefined }));
  return verdict((checker) => checker.watching({ what: 'the watch', covers: () => true, from: 10, upTo, events }));
}

test('a snapshot with half of a transaction is found', () => {
  const snapshot = { kind: 'snapshot', revision: 20, covers: () => true } as const;
  assert.equal(verdictOf({ ...snapshot, items: [X20, Y20] }), 'passed');
  assert.match(verdictOf({ ...snapshot, items: [X20] }), /expected y @20, found it absent/);
});

test('an old value passes only if its bound or the time of its call allows it', () => {
  const read: Read = { kind: 'get', key: 'x', item: X10 };
  assert.match(verdictOf(read), /not linearizable/);
  assert.equal(verdictOf(read, { invokedMs: 90 }), 'passed');
  assert.equal(verdictOf(read, { isLinearizable: false, stalenessMs: 60 }), 'passed');
  assert.match(verdictOf(read, { isLinearizable: false, stalenessMs: 40 }), /older than its bound/);
  assert.match(verdictOf(read, { isLinearizable: false, stalenessMs: 60, minRevision: 20 }), /before its minRevision/);
});

test('a key that expires before the mark has reached its expiry is found', () => {
  const read: Read = { kind: 'get', key: 'y', item: null };
  assert.match(verdictOf(read), /above the mark/);
  assert.equal(verdictOf(read, { maxRevision: 30 }), 'passed');
});

test('a list of versions with a gap is found', () => {
  const [newer, older] = [X20, X10].map(({ revision, value }) => ({ revision, value, expired: false }));
  assert.equal(verdictOf({ kind: 'versions', key: 'x', versions: [newer!, older!], historyFrom: 1 }), 'passed');
  assert.equal(verdictOf({ kind: 'versions', key: 'x', versions: [newer!], historyFrom: 22 }), 'passed');
  assert.match(verdictOf({ kind: 'versions', key: 'x', versions: [newer!], historyFrom: 1 }), /fits no revision/);
});

test('a watch that skips or repeats an event is found', () => {
  assert.equal(verdictOfWatch(29, ['put', Y20], ['put', X20]), 'passed');
  assert.match(verdictOfWatch(30, ['put', Y20], ['put', X20]), /skipped expire y @30/);
  assert.match(verdictOfWatch(19, ['put', X20], ['put', X20]), /only once/);
});

test('an answered write that a planned promotion loses is found, and a forced one may lose it', () => {
  const lose = (isForced: boolean): string =>
    verdict((checker) => {
      checker.written({ key: 'x', revision: 21, value: '4', returnedMs: 110 });
      checker.promoted(isForced);
    });
  assert.match(lose(false), /^planned-promotion-loses-nothing/);
  assert.equal(lose(true), 'passed');
});
