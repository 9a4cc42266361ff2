import assert from 'node:assert/strict';
import test from 'node:test';
import { momentAfter, momentBefore, type Mark } from '../../../src/console/data/time-steps.ts';

const MS = 4096;
const mark = (ms: number, kind: Mark['kind'], key: string): Mark => ({ revision: ms * MS, kind, key });

test('a batch and the deletion of its keys are one step each, in both directions', () => {
  const keys = Array.from({ length: 23 }, (_, i) => `k${i}`);
  const marks = [
    ...keys.map((key, i) => mark(10 + i, 'put', key)),
    ...keys.map((key, i) => mark(40 + i, 'delete', key)),
  ];
  assert.equal(momentBefore(marks, undefined), 40 * MS - 1);
  assert.equal(momentBefore(marks, 40 * MS - 1), 10 * MS - 1);
  assert.equal(momentBefore(marks, 10 * MS - 1), null);
  assert.equal(momentAfter(marks, 10 * MS - 1), 32 * MS);
  assert.equal(momentAfter(marks, 32 * MS), undefined);
});

test('each version of a key is a step, however fast they came', () => {
  assert.equal(momentBefore([mark(1, 'put', 'a'), mark(2, 'put', 'a')], undefined), 2 * MS - 1);
});

test('a pause ends a step', () => {
  assert.equal(momentBefore([mark(1, 'put', 'a'), mark(200, 'put', 'b')], undefined), 200 * MS - 1);
  assert.equal(momentBefore([mark(1, 'delete', 'a'), mark(2000, 'delete', 'b')], undefined), 2000 * MS - 1);
});

test('a write among the deletes does not split them', () => {
  const marks = [mark(1, 'put', 'x'), mark(2, 'delete', 'a'), mark(3, 'put', 'y'), mark(300, 'delete', 'b')];
  assert.equal(momentBefore(marks, undefined), 2 * MS - 1);
});

test('the step over the last transaction leads to the present', () => {
  assert.equal(momentAfter([mark(5, 'put', 'a'), mark(5, 'delete', 'b')], 0), undefined);
});
