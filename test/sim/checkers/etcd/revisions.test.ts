import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Call, Request } from '../../../../sim/checkers/etcd/calls.ts';
import { Timeline } from '../../../../sim/checkers/etcd/timeline.ts';
import { call, check, created, ENABLED, entry, put, response, row, rowOf } from './histories.ts';

const ONE_REVISION = { rule: 'etcd-one-revision-per-write' };
const MATCHES = { rule: 'etcd-responses-match-their-revision' };
const A = created('a', 20);
const LOG = [entry(20, rowOf(A))];
const PUT = call(put('a'), response(20, { items: [], hasWritten: true }));
const EMPTY = { items: [], more: false, count: 0 };

function read(revision = 0, isSerializable = false): Request {
  return { kind: 'read', range: { kind: 'range', key: 'a', end: '' }, revision, isSerializable };
}

test('an acknowledged write needs an entry of its own (rule etcd-one-revision-per-write)', () => {
  check(LOG, [PUT]);
  assert.throws(() => check([], [PUT]), ONE_REVISION);
  assert.throws(() => check(LOG, [PUT, PUT]), ONE_REVISION);
});

test('a write with a wrong version or create_revision is reported', () => {
  assert.throws(() => check([entry(20, rowOf({ ...A, version: 2 }))], [PUT]), ONE_REVISION);
  assert.throws(() => check([entry(20, rowOf({ ...A, create: 10 }))], [PUT]), ONE_REVISION);
});

test('a rejected write explains no entry, and a write with an unknown outcome explains at most one', () => {
  check([], [call(put('a'))]);
  check(LOG, [call(put('a'))]);
  assert.throws(() => check(LOG, [call(put('a'), { kind: 'rejected', reason: 'unavailable' })]), ONE_REVISION);
  assert.throws(() => check([...LOG, entry(30, rowOf({ ...A, version: 2 }))], [call(put('a'))]), ONE_REVISION);
});

test('deletions with unknown outcomes may take effect in any order', () => {
  const deletion = (end: string): Call => call({ kind: 'delete', key: 'a', end, withPrevious: false });
  const later = [entry(30, row('{etcd}a', null)), entry(40, rowOf(created('b', 40))), entry(50, row('{etcd}b', null))];
  check([...LOG, ...later], [PUT, call(put('b')), deletion('z'), deletion('')]);
});

test('only a serializable read may go back in time (rule etcd-revisions-follow-real-time)', () => {
  const stale = (isSerializable: boolean): Call => call(read(0, isSerializable), response(10, EMPTY), { floor: 20 });
  check(LOG, [PUT, stale(true)]);
  assert.throws(() => check(LOG, [PUT, stale(false)]), { rule: 'etcd-revisions-follow-real-time' });
});

test('a read must show the state at its revision (rule etcd-responses-match-their-revision)', () => {
  check(LOG, [PUT, call(read(19), response(20, EMPTY))]);
  assert.throws(() => check(LOG, [PUT, call(read(), response(20, EMPTY))]), MATCHES);
  assert.throws(() => check(LOG, [PUT, call(read(9), response(20, EMPTY))]), MATCHES);
});

test('a read with the right keys and a wrong count is reported (rule etcd-counts-are-exact)', () => {
  const miscounted = call(read(19), response(20, { ...EMPTY, count: 1 }));
  assert.throws(() => check(LOG, [PUT, miscounted]), { rule: 'etcd-counts-are-exact' });
});

test('a read is compacted only below the last Compact or the history floor', () => {
  const compacted = { kind: 'rejected', reason: 'compacted' } as const;
  check(LOG, [PUT, call(read(9), compacted), call(read(10), compacted, { historyFloor: 11 })]);
  assert.throws(() => check(LOG, [PUT, call(read(10), compacted)]), MATCHES);
});

test("a key without etcd's fields is reported, whether it was written before or after the keyspace was enabled", () => {
  const { etcd: _, ...plain } = rowOf(A);
  assert.throws(() => new Timeline([entry(5, plain), ENABLED]), { rule: 'etcd-changes-are-entries' });
  assert.throws(() => new Timeline([ENABLED, entry(20, plain)]), { rule: 'etcd-changes-are-entries' });
});
