import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseFilterText } from '../../../src/encoding/json/filter/parse-filter.ts';
import { PathReader } from '../../../src/encoding/json/filter/path-reader.ts';
import { spend, WorkBudget } from '../../../src/encoding/json/work-budget.ts';

test('the runs of a budget share its steps, and work outside of them has no limit', () => {
  const budget = new WorkBudget(10);
  budget.run(() => spend(6));
  spend(100);
  assert.throws(() => budget.run(() => spend(6)), { code: 'too_large', extra: { maxSteps: 10 } });
  spend(100);
});

test('a path reader stays correct after a budget has ended a read', () => {
  const reader = new PathReader();
  const values = reader.add({ steps: ['a'] });
  const [long, without] = [Buffer.from(`{"a":1${',"b":1'.repeat(100)},"a":2}`), Buffer.from('{"b":1}')];
  assert.throws(() => new WorkBudget(40).run(() => reader.read(long, 0, long.length)), { code: 'too_large' });
  assert.equal(values.count, 1);
  reader.read(without, 0, without.length);
  assert.equal(values.isMissing, true);
});

test('a new filter has at most 100 Unicode classes, and a stored filter keeps working', () => {
  const filterOf = (classes: number): string => JSON.stringify({ a: { $regex: '\\p{Zs}'.repeat(classes) } });
  parseFilterText(filterOf(100));
  assert.throws(() => parseFilterText(filterOf(101)), { code: 'too_large', message: /100 Unicode classes/ });
  parseFilterText(filterOf(101), true);
});
