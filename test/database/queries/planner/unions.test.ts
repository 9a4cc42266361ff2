import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Filter } from '../../../../src/base/query-json.ts';
import { MAX_UNION_BRANCHES } from '../../../../src/database/queries/planner/unions.ts';
import { aggregate, query, QueryWorld } from '../query-world.ts';
import { createIndexes, explain, fill, ROOMY, valuesOf } from './indexed-world.ts';

const prefix = 'order:';

test('the planner and an $or', async (t) => {
  const world = await QueryWorld.start(1, ROOMY);
  await createIndexes(world, {
    n: { prefix, fields: ['n'] },
    from: { prefix, fields: ['$.route[0]', 'n'] },
    to: { prefix, fields: ['$.route[1]', 'n'] },
  });
  await fill(
    world,
    valuesOf(1000, (n) => ({ n, route: [n % 50, n % 40] })),
  );
  const $or = [{ '$.route[0]': 7 }, { '$.route[1]': 7 }];
  const planOf = async (filter: Filter, index?: string) =>
    (await explain(world, { prefix, filter, ...(index && { index }) })).plan;

  await t.test('an aggregate reads only the keys of the branches, and counts each key once', async () => {
    const { groups, plan } = await world.run(aggregate(world.service, { prefix, filter: { $or } }));
    assert.equal(groups[0]!.count, 40);
    assert.deepEqual(plan, { index: 'from', indexes: ['from', 'to'], examined: 45 });
  });

  await t.test('each branch of a sorted query stops when the page is full', async () => {
    const { items, plan } = await world.run(query(world.service, { prefix, filter: { $or }, sort: ['-n'], limit: 3 }));
    assert.deepEqual(
      items.map(({ value }) => (value as { n: number }).n),
      [967, 957, 927],
    );
    assert.deepEqual(plan, { index: 'from', indexes: ['from', 'to'], sortsInMemory: false, examined: 5 });
  });

  await t.test('a nested $or is flattened, and a named index can serve all branches', async () => {
    assert.deepEqual((await planOf({ $or: [{ n: 1 }, { $or }] })).indexes, ['n', 'from', 'to']);
    assert.deepEqual((await planOf({ $or: [{ n: 1 }, { n: { $gt: 990 } }] }, 'n')).indexes, ['n', 'n']);
    await assert.rejects(planOf({ $or }, 'from'), { code: 'index_refused', message: /branch 2 of 2/ });
  });

  await t.test('a cheaper scan or single index is preferred', async () => {
    assert.equal((await planOf({ $or: [...$or, { n: { $gt: 5 } }] })).index, null);
    assert.deepEqual(await planOf({ n: 7, $or }), { index: 'n', sortsInMemory: false });
  });

  await t.test('explain says why an $or uses no index', async () => {
    const reasonOf = async (branches: Filter[]): Promise<string> => {
      const { rejected } = await explain(world, { prefix, filter: { $or: branches } });
      return rejected.find(({ index }) => index === 'n')!.reason;
    };
    assert.match(await reasonOf([{ n: 1 }, { other: 1 }]), /branch 2 of 2 has no usable index/);
    assert.match(await reasonOf(Array.from({ length: MAX_UNION_BRANCHES + 1 }, (_, n) => ({ n }))), /more than 32/);
  });
});
