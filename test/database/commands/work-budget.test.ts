import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { PayloadSlabs } from '../../../src/base/payload-slabs.ts';
import type { Command, Compare, Outcome, Patch, Txn } from '../../../src/database/commands/command.ts';
import { problemOf, specOf } from '../../../src/database/commands/command-table.ts';
import { hashKey, type Key } from '../../../src/database/commands/key.ts';
import { RowReader, RowWriter } from '../../../src/replication/groups/rows.ts';
import { USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { irregularText } from '../../encoding/json/costly-pattern.ts';
import { PLAIN_STATE } from './plain-state.ts';

const LIMITS = { maxValueBytes: 16 << 20, maxEntryBytes: 17 << 20 };

function times<T>(length: number, itemOf: (i: number) => T): T[] {
  return Array.from({ length }, (_, i) => itemOf(i));
}

const keyOf = (i: number): Key => hashKey(Buffer.from(`k${i}`), 1);
const members = (count: number, nameOf: (i: number) => string): object =>
  Object.fromEntries(times(count, (i) => [nameOf(i), 1]));
const bits = (count: number): object => ({ a: times(count, (i) => i & 1) });
const records = (count: number): object => ({ n: 1, a: times(count, (id) => ({ id, name: 'Ann Lee', tags: ['a'] })) });

function patchOf(format: Patch['format'], patch: unknown, i = 0): Patch & { readonly condition: null } {
  const text = Buffer.from(JSON.stringify(patch));
  return { kind: 'patch', key: keyOf(i), format, patch: text, expiry: null, condition: null };
}

function patches(count: number, format: Patch['format'], changesOf: (i: number) => unknown): Txn {
  return { kind: 'txn', compares: [], success: times(count, (i) => patchOf(format, changesOf(i), i)), failure: [] };
}

function filters(count: number, filterOf: (i: number) => object): Txn {
  const compareOf = (i: number): Compare => ({ target: 'filter', key: keyOf(i), filter: JSON.stringify(filterOf(i)) });
  return { kind: 'txn', compares: times(count, compareOf), success: [], failure: [] };
}

/** Evaluates the command in a partition where every key has this value. */
function outcomeOf(value: unknown, command: Command): Outcome {
  const stored = new RowWriter().open(new PayloadSlabs(1024));
  stored.put(USER_DATA, keyOf(0), Buffer.from(JSON.stringify(value)), 0, '');
  const row = new RowReader().open(stored.payload, 0, stored.length, 1);
  row.next();
  const version = { revision: 1, bytes: stored.payload, recordStart: row.recordStart, recordLength: row.recordLength };
  const state = { ...PLAIN_STATE, revision: 1, read: () => version };
  const rows = new RowWriter().open(new PayloadSlabs(1024));
  const outcome = problemOf(command, LIMITS) ?? specOf(command).evaluate(command, state, LIMITS, 2, rows);
  assert.ok(outcome !== 'needs-fetch');
  if (outcome instanceof CairnError) assert.equal(rows.count, 0);
  return outcome;
}

const COUNTERS = members(1000, (i) => `m${i}`);

const ACCEPTED: Record<string, () => Outcome> = {
  '1,000 ordinary updates of 8 kB': () =>
    outcomeOf(
      records(200),
      patches(1000, 'update', (i) => ({ $inc: { n: 1, 'stats.views': i }, $addToSet: { tags: i }, $push: { a: {} } })),
    ),
  'one update of 1,000 counters in 400 values': () =>
    outcomeOf(
      COUNTERS,
      patches(400, 'update', () => ({ $inc: COUNTERS })),
    ),
  '1,000 comparisons with a filter': () =>
    outcomeOf(
      records(20),
      filters(1000, () => ({ n: 1, 'a.tags': 'a' })),
    ),
  'an array filter on 20,000 records': () =>
    outcomeOf(
      records(20_000),
      patchOf('update', { $inc: { 'a.$[x].id': 1 }, $arrayFilters: [{ 'x.name': 'Ann Lee' }] }),
    ),
  'a $pull from a value of 12 MB': () => outcomeOf(records(280_000), patchOf('update', { $pull: { a: { id: 5 } } })),
};

const REJECTED: Record<string, () => Outcome> = {
  'deep paths': () => outcomeOf({}, patchOf('update', { $inc: members(1000, (i) => `m${i}${'.a'.repeat(126)}`) })),
  'many paths in all elements': () =>
    outcomeOf(records(5000), patchOf('update', { $unset: members(1000, (i) => `a.$[].m${i}`) })),
  'many paths whose filter selects nothing': () =>
    outcomeOf(
      bits(50_000),
      patchOf('update', { $set: members(1000, (i) => `a.$[x].m${i}`), $arrayFilters: [{ x: 2 }] }),
    ),
  padding: () =>
    outcomeOf(
      { a: [] },
      patches(200, 'update', () => ({ $set: { 'a.9999': 1 } })),
    ),
  'pulls from long arrays': () =>
    outcomeOf(
      bits(200_000),
      patches(20, 'update', () => ({ $pull: { a: 1 } })),
    ),
  'JSON patches that shift elements': () =>
    outcomeOf(
      [],
      patches(100, 'json', () => times(1000, () => ({ op: 'add', path: '/0', value: 1 }))),
    ),
  'comparisons with $nin': () =>
    outcomeOf(
      bits(100_000),
      filters(45, () => ({ a: { $nin: times(500, (i) => i + 2) } })),
    ),
  'patterns that are slow to compile': () =>
    outcomeOf(
      {},
      filters(100, () => ({ a: { $regex: 'a.b'.repeat(600) } })),
    ),
  'patterns that are slow to match': () =>
    outcomeOf(
      irregularText(900_000),
      filters(40, () => ({ '': { $not: { $regex: 'a[ab]{3}[c-z]' } } })),
    ),
};

for (const [name, run] of Object.entries(ACCEPTED)) {
  test(`the work budget is enough for ${name}`, () => {
    const outcome = run();
    assert.ifError(outcome instanceof CairnError ? outcome : null);
  });
}

for (const [name, run] of Object.entries(REJECTED)) {
  test(`the work budget ends a request with ${name}`, () => {
    const outcome = run();
    assert.ok(outcome instanceof CairnError);
    assert.equal(outcome.code, 'too_large');
    assert.match(outcome.message, /needs more than \d+ steps of work.*split it/);
  });
}
