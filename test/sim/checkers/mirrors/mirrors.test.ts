import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RowHistory } from '../../../../sim/checkers/queries/row-history.ts';
import type { Branch, Standpoint } from '../../../../sim/checkers/mirrors/branches.ts';
import { MirrorChecker, type Call, type Read } from '../../../../sim/checkers/mirrors/mirrors.ts';
import type { Item, KeyEvent } from '../../../../sim/checkers/mirrors/source-history.ts';

const X10: Item = { key: 'x', revision: 10, value: '1' };
const X20: Item = { key: 'x', revision: 20, value: '2' };
const Y20: Item = { key: 'y', revision: 20, value: '3' };

const OLD: Standpoint = { history: null, mark: null };
const NEW: Standpoint = { history: { id: 'new', beganAt: 0, ancestors: [] }, mark: null };

function historyOf(...items: Item[]): RowHistory {
  const history = new RowHistory();
  for (const { key, revision, value } of items) {
    const payload = value === '' ? null : value;
    history.add({ namespace: 0, key, revision, payload, isJson: true, expiresAt: key === 'y' ? 30 : Infinity });
  }
  return history;
}

/** A promotion was forced at the mark 10, and shows these rows from 25 on. The empty value is a deletion. */
function forcedWith(...rows: Item[]): Branch {
  return { fork: { historyId: 'new', mark: 10, floor: 25, isExact: true }, history: historyOf(X10, ...rows) };
}

/** A transaction writes x and y @20, and is answered at 100 ms. y expires @30. */
function verdict(note: (checker: MirrorChecker) => void, ...later: Branch[]): string {
  const checker = new MirrorChecker();
  for (const item of [X20, Y20]) checker.written({ ...item, standpoint: OLD, invokedMs: 0, returnedMs: 100 });
  note(checker);
  try {
    checker.check([{ fork: null, history: historyOf(X10, X20, Y20) }, ...later]);
    return 'passed';
  } catch (error) {
    return (error as Error).message;
  }
}

function verdictOf(read: Read, call: Partial<Call> = {}, ...later: Branch[]): string {
  const times = { invokedMs: 150, returnedMs: 160, stalenessMs: 0, isLinearizable: true };
  const plain: Call = { what: 'the read', span: [OLD, OLD], ...times, minRevision: 0, maxRevision: 25 };
  return verdict((checker) => checker.answered({ ...plain, ...call }, read), ...later);
}

function verdictOfWatch(upTo: number, ...told: [kind: string, item: Item][]): string {
  const events = told.map(([kind, item]): KeyEvent => ({ ...item, kind, previous: undefined }));
  return verdict((checker) =>
    checker.watching({ what: 'the watch', covers: () => true, from: 10, upTo, events, span: [OLD, OLD] }),
  );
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

test('an answered write that a planned promotion loses is found', () => {
  const lose = (checker: MirrorChecker): void => {
    checker.written({ key: 'x', revision: 21, value: '4', standpoint: OLD, invokedMs: 0, returnedMs: 110 });
    checker.promoted();
  };
  assert.match(verdict(lose), /^planned-promotion-loses-nothing/);
});

test('a forced promotion may lose a transaction, but not keep a part of it', () => {
  const begins = (...rows: Item[]): string => verdict(() => {}, forcedWith(...rows));
  assert.equal(begins(), 'passed');
  assert.equal(begins(X20, { ...X10, revision: 25 }), 'passed');
  assert.match(begins(X20), /^forced-promotion-keeps-its-mark.*expected x as @10/);
  assert.match(begins(Y20), /expected y absent/);
  assert.match(begins({ key: 'x', revision: 25, value: '' }), /found it absent/);
});

test('an answer must fit the branch of its node as a whole, and at or above its floor', () => {
  const read = (span: Call['span'], revision: number, ...items: Item[]): string =>
    verdictOf({ kind: 'snapshot', revision, covers: () => true, items }, { span }, forcedWith());
  assert.equal(read([NEW, NEW], 25, X10), 'passed');
  assert.match(read([NEW, NEW], 25, X20), /differs from the source/);
  assert.match(read([NEW, NEW], 10, X10), /below the floor/);
  assert.equal(read([OLD, NEW], 25, X20, Y20), 'passed');
  assert.equal(read([OLD, NEW], 25, X10), 'passed');
  assert.match(read([OLD, NEW], 25, X10, Y20), /does not belong/);
});

test('after a rewind only an answer that admits its age may show the lost branch, and none may mix both', () => {
  const x25 = { key: 'x', revision: 25, value: '5' };
  const rewound: Branch = { fork: null, rewoundMs: 150, history: historyOf(X10, x25) };
  const read = (stalenessMs: number, ...items: Item[]): string => {
    const call = { invokedMs: 200, returnedMs: 210, stalenessMs };
    return verdictOf({ kind: 'snapshot', revision: 25, covers: () => true, items }, call, rewound);
  };
  assert.equal(read(0, x25), 'passed');
  assert.equal(read(60, X20, Y20), 'passed');
  assert.match(read(40, X20, Y20), /^mirrors-show-the-source/);
  assert.match(read(60, x25, Y20), /^mirrors-show-the-source/);
});
