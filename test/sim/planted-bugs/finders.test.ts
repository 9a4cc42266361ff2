import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MUTATIONS, type Mutation } from '../../../src/base/mutations.ts';
import { findersOf, readTests } from './finders.ts';

const BUGS = Object.keys(MUTATIONS) as Mutation[];

function bugsWithoutFinder(tests: ReadonlyMap<string, string>): Mutation[] {
  return BUGS.filter((bug) => findersOf(bug, tests).length === 0);
}

test('every planted bug has a test that finds it', () => {
  const bugs = bugsWithoutFinder(readTests());
  const remedy = 'plant the bug in a test, or put a unique title of a test into test/sim/planted-bugs/finders.ts';
  assert.deepEqual(bugs, [], `no test finds ${bugs.join(', ')}; ${remedy}`);
});

test('a planted bug has no finder after its test is deleted', () => {
  assert.deepEqual(bugsWithoutFinder(new Map([['other.test.ts', '']])), BUGS);
});
