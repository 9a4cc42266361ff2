import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueryJson } from '../../../../sim/checkers/queries/request-json.ts';
import { USER_DATA } from '../../../../src/storage/lsm/row-key.ts';
import { checkAgainstModel, checkAgainstScan, type Answer } from '../../../../sim/checkers/queries/answers.ts';
import { checkRealTime, checkWritesKept } from '../../../../sim/checkers/queries/real-time.ts';
import { RowHistory } from '../../../../sim/checkers/queries/row-history.ts';

/** At 25, a, b and c match `OPEN`. */
const VALUES = new RowHistory();
for (const [key, revision, payload, expiresAt = Infinity, isJson = true] of [
  ['a', 30, '{"status":"paid","total":1}'],
  ['a', 10, '{"status":"open","total":2}'],
  ['b', 11, '{"status":"open","total":1}', 40],
  ['c', 12, '{"status":"open","total":2}'],
  ['c', 50, null],
  ['raw', 13, '{"status":"open"}', Infinity, false],
] as const) {
  VALUES.add({ namespace: USER_DATA, key, revision, payload, expiresAt, isJson });
}
const OPEN: QueryJson = { prefix: '', filter: { status: 'open' }, keysOnly: true };

function answer(keys: string, revision = 25, members: Partial<QueryJson> = {}, rest: Partial<Answer> = {}): Answer {
  const items = keys.split(' ').map((key) => ({ key, revision: VALUES.newest(key, revision)!.revision }));
  const question = { kind: 'query', request: { ...OPEN, ...members } } as const;
  const times = { order: 'instants', invoked: 5, returned: 6 } as const;
  return { question, revision, plans: ['i'], items, groups: [], isWhole: true, ...times, ...rest };
}

test('Rule index-changes-no-answer: only a query without a sort may have its keys in any order', () => {
  checkAgainstModel(answer('c a b'), VALUES);
  checkAgainstModel(answer('c a b', 25, { sort: ['-total'] }), VALUES);
  const tie = answer('a c b', 25, { sort: ['-total'] });
  assert.throws(() => checkAgainstModel(tie, VALUES), /from the model: expected c as item 0, found a/);
  assert.throws(() => checkAgainstScan(tie, answer('c a b')), /from a scan: expected c as item 0/);
});

test('Rule index-changes-no-answer: an aggregate must have the groups of the model', () => {
  const question = { kind: 'aggregate', request: { prefix: '', compute: { sum: { $sum: 'total' } } } } as const;
  const summed = (sum: number): Answer =>
    answer('a', 25, {}, { question, groups: [{ by: [], count: 3, values: { sum } }] });
  checkAgainstModel(summed(5), VALUES);
  assert.throws(() => checkAgainstModel(summed(4), VALUES), /"sum":5.*found.*"sum":4/);
});

test('Rule rows-are-hints: a key that comes twice, or whose value does not match at the instant, is found', () => {
  assert.throws(() => checkAgainstModel(answer('a b a c'), VALUES), /a comes twice/);
  assert.throws(() => checkAgainstModel(answer('a b c', 30), VALUES), /a @30 does not belong/);
  assert.throws(() => checkAgainstModel(answer('b c', 40), VALUES), /b @11 does not belong/);
  assert.throws(() => checkAgainstModel(answer('a b c raw'), VALUES), /raw @13 does not belong/);
});

test('Rule only-whole-indexes: a key may be missing only behind the pages that came', () => {
  assert.throws(() => checkAgainstModel(answer('a c'), VALUES), /b @11 is missing/);
  checkAgainstModel(answer('b a', 25, { sort: ['total'] }, { isWhole: false }), VALUES);
  const gap = answer('b c', 25, { sort: ['total'] }, { isWhole: false });
  assert.throws(() => checkAgainstModel(gap, VALUES), /expected a as item 1/);
});

test('Rule one-order-of-times: an answer follows one order, and that which is due', () => {
  const values = new RowHistory();
  const times = { a: '2027-01-09T18:00:00+09:00', b: '2027-01-09T10:00:00Z', c: '2027-01-09T10:00:00.5Z' };
  for (const [key, at] of Object.entries(times))
    values.add({ ...VALUES.newest(key, 25)!, payload: JSON.stringify({ at }) });
  const check = (keys: string, order: Answer['order']): string =>
    checkAgainstModel(answer(keys, 25, { filter: {}, sort: ['at'] }, { order }), values);
  assert.deepEqual([check('a b c', 'either'), check('c b a', 'either')], ['instants', 'text']);
  const violation = { rule: 'one-order-of-times' };
  assert.throws(() => check('c a b', 'either'), violation);
  assert.throws(() => check('c b a', 'instants'), violation);
  assert.throws(() => check('a b c', 'text'), violation);
});

test('the revision of a query must lie between the writes and queries before and after it', () => {
  const before = { key: 'a', revision: 30, invoked: 1, returned: 2 };
  const after = { ...before, invoked: 7, returned: 8 };
  checkRealTime([answer('a', 25), answer('a', 30)], [{ ...before, returned: 9 }], VALUES);
  checkRealTime([answer('a', 25, { at: 25 })], [before], VALUES);
  assert.throws(() => checkRealTime([answer('a', 25)], [before], VALUES), /misses the earlier write of a/);
  assert.throws(() => checkRealTime([answer('a', 30)], [after], VALUES), /is above the later write of a/);
  const earlier = answer('a', 45, {}, { invoked: 1, returned: 2 });
  checkRealTime([earlier, answer('a', 41)], [], VALUES);
  assert.throws(() => checkRealTime([earlier, answer('a', 39)], [], VALUES), /shows an older b/);
});

test('an answered write must be in the history that the model has', () => {
  const write = { key: 'c', revision: 50, payload: null, invoked: 1, returned: 2 };
  checkWritesKept([write], VALUES);
  assert.throws(() => checkWritesKept([{ ...write, revision: 51 }], VALUES), /no log has the write of c @51/);
  assert.throws(() => checkWritesKept([{ ...write, payload: '1' }], VALUES), /no log has the write/);
});
