import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueryJson } from '../../../../sim/checkers/queries/request-json.ts';
import { Matcher } from '../../../../src/encoding/json/filter/matcher.ts';
import { query, QueryWorld } from '../query-world.ts';
import { createIndexes, fill, ROOMY, valuesOf } from './indexed-world.ts';

test('a value is matched only if its row does not decide the filter and the order', async (t) => {
  const world = await QueryWorld.start(1, ROOMY);
  await createIndexes(world, { n: { prefix: 'order:', fields: ['kind', 'n'] } });
  const long = '€'.repeat(86);
  const kinds = ['a', null, undefined, `${long}a`, `${long}b`];
  await fill(
    world,
    valuesOf(30, (n) => ({ kind: kinds[n % kinds.length], n: 10 - n, other: n % 4 })),
  );
  const matches = t.mock.method(Matcher.prototype, 'matches');
  const isMatched = async (filter: NonNullable<QueryJson['filter']>, sort: string[]): Promise<boolean> => {
    const json = { prefix: 'order:', filter, sort, limit: 4 };
    const scanned = await world.run(query(world.service, { ...json, index: false }));
    matches.mock.resetCalls();
    const { items } = await world.run(query(world.service, { ...json, index: 'n' }));
    assert.ok(items.length > 0);
    assert.deepEqual(items, scanned.items);
    return matches.mock.callCount() > 0;
  };
  assert.equal(await isMatched({ kind: 'a', n: { $lt: 5 } }, ['-n']), false);
  assert.equal(await isMatched({ kind: { $in: ['a', null] } }, ['n', '-kind']), false);
  assert.equal(await isMatched({ kind: { $regex: '^a' }, n: { $ne: 5 } }, ['n']), false);
  assert.equal(await isMatched({ kind: { $regex: '^a$' } }, ['n']), true);
  assert.equal(await isMatched({ kind: { $regex: `^${long}b` } }, ['n']), true);
  assert.equal(await isMatched({ kind: 'a', other: 1 }, ['n']), true);
  assert.equal(await isMatched({ kind: 'a' }, ['other']), true);
  assert.equal(await isMatched({ kind: { $exists: false } }, ['n']), true);
  assert.equal(await isMatched({ kind: `${long}b` }, ['n']), true);
});
