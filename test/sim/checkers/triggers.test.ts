import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TriggerChecker, type TakenChange } from './triggers.ts';

const OLD: TakenChange = { type: 'state', key: 'a', revision: 1, value: 1 };
const PUT: TakenChange = { type: 'put', key: 'b', revision: 2, value: 2 };
const DELETE: TakenChange = { type: 'delete', key: 'a', revision: 3 };
const RESET: TakenChange = { type: 'reset', key: '', revision: 3 };

/** A number among the steps is a revision that a status names. */
function verdict(steps: readonly (TakenChange | number)[], mayReset = false): string {
  const checker = new TriggerChecker();
  checker.mayReset = mayReset;
  for (const { type, key, revision, value } of [OLD, PUT, DELETE]) {
    checker.written({ key, revision, value }, type !== 'state');
  }
  for (const step of steps) {
    if (typeof step === 'number') checker.claimed(step);
    else checker.took([step]);
  }
  try {
    checker.check();
    return 'passed';
  } catch (error) {
    return (error as Error).message;
  }
}

test('the checker of triggers allows repeats, and a reset in place of changes', () => {
  assert.equal(verdict([OLD, PUT, 2, DELETE, OLD, PUT, DELETE, 3]), 'passed');
  assert.equal(verdict([OLD, RESET, { ...PUT, type: 'state' }, 3], true), 'passed');
});

test('the checker of triggers finds what is missing, out of order, invented or claimed early', () => {
  assert.match(verdict([OLD, DELETE]), /b@2 is missing/);
  assert.match(verdict([OLD, DELETE, PUT]), /b@2 came first after one at 3/);
  assert.match(verdict([OLD, { ...PUT, value: 7 }, DELETE]), /no writer has made the change b@2/);
  assert.match(verdict([OLD, PUT, 3, DELETE]), /a status named 3 before a@3 came/);
  assert.match(verdict([OLD, PUT, RESET]), /no history had to go/);
  assert.match(verdict([OLD, PUT, RESET], true), /left with undefined for b/);
});
