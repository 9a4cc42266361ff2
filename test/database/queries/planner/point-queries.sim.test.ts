import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { put, remove } from '../../../../sim/writing.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { IndexPlanner } from '../../../../src/database/queries/planner/index-planner.ts';
import { ABSENT } from '../../../../src/storage/engine/engine.ts';
import { keysOf, query, QueryWorld } from '../query-world.ts';
import { createIndexes, ROOMY, valuesOf } from './indexed-world.ts';

const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);
/** The long strings share an order key. */
const SCALARS = [null, true, 1, '1', ...['a', 'b'].map((end) => 'x'.repeat(256) + end)];
const PREFIXES = ['p:a:', 'p:b:', 'p:{tag}:'];
const DEFINITIONS = {
  a: { prefix: 'p:', fields: ['a'] },
  bc: { prefix: '', fields: ['b', 'c'] },
  tags: { prefix: 'p:', fields: ['tags[]'] },
};

async function changeKey(world: QueryWorld, prng: Prng): Promise<void> {
  const key = `${prng.pick(PREFIXES)}${prng.below(15)}`;
  const field = (): unknown => (prng.chance(0.01) ? SCALARS : prng.pick([...SCALARS, undefined]));
  const value = JSON.stringify({ a: field(), b: field(), c: field(), tags: [field(), field()] });
  const options = prng.pick([{}, {}, {}, { ttlSeconds: 1 }, { contentType: 'text/plain' }]);
  const writing = prng.chance(0.1) ? remove(world.service, key) : put(world.service, key, value, options);
  await world.run(writing);
}

for (const [seed, nodes, blockCacheSizeBytes] of [
  [FIRST_SEED, 1, 1 << 20],
  [FIRST_SEED + 1, 1, 0],
  [FIRST_SEED + 2, 2, 1 << 20],
] as const) {
  test(`Rule point-queries-change-no-answer: equalities give the items of a scan, seed ${seed}`, async () => {
    const prng = new Prng(seed);
    const world = await QueryWorld.start(nodes, {
      ...ROOMY,
      replicationFactor: 1,
      blockCacheSizeBytes,
      historyWindowMs: 600_000,
    });
    const revisions: number[] = [];
    for (let i = 0; i < 40; i++) await changeKey(world, prng);
    revisions.push((await world.run(query(world.service, { prefix: '' }))).revision);
    await createIndexes(world, DEFINITIONS);
    let found = 0;
    for (let round = 0; round < (nodes === 1 ? 80 : 20); round++) {
      await changeKey(world, prng);
      if (prng.chance(0.1)) await world.run(world.nodes[0]!.engine.flush());
      if (round === 40) await world.scheduler.runFor(1100);
      const paths = prng.pick([['a'], ['a'], ['c', 'b'], ['tags'], ['a', 'c'], ['a', 'a'], ['tags', 'tags']]);
      const filter = { $and: paths.map((path) => ({ [path]: prng.pick(SCALARS) })) };
      const json = { prefix: prng.pick(['p:', 'p:', ...PREFIXES]), filter, limit: prng.pick([1, 3, 100]) };
      const pages = await world.pages(JSON.stringify(prng.chance(0.3) ? { ...json, at: prng.pick(revisions) } : json));
      const at = pages[0]!.revision;
      const scanned = await world.run(query(world.service, { ...json, at, limit: 100, index: false }));
      assert.deepEqual(
        pages.flatMap(({ items }) => items),
        scanned.items,
        JSON.stringify(json),
      );
      revisions.push(at);
      found += scanned.items.length;
    }
    assert.ok(found > 0);
  });
}

test('a point query needs the planner only if it finds many rows or an irregular row', async ({ mock }) => {
  const world = await QueryWorld.start(1);
  await world.fill(valuesOf(33, (n) => ({ a: n % 2 }), 'p:'));
  await createIndexes(world, { a: DEFINITIONS.a });
  const choose = mock.method(IndexPlanner.prototype, 'choose');
  const itemsAndPlans = async (a: number): Promise<number[]> => {
    const page = await world.run(query(world.service, { prefix: 'p:', filter: { a } }));
    return [page.items.length, choose.mock.callCount()];
  };
  assert.deepEqual(await itemsAndPlans(1), [16, 0]);
  assert.deepEqual(await itemsAndPlans(0), [17, 1]);
  await world.fill([['p:array', '{"a":[2]}']]);
  assert.deepEqual(await itemsAndPlans(2), [1, 2]);
});

test('a point query discards what it has read if a replica was replaced meanwhile', async ({ mock }) => {
  const world = await QueryWorld.start(1, { blockCacheSizeBytes: 0 });
  await world.fill([['p:1', '{"a":1}']]);
  await createIndexes(world, { a: DEFINITIONS.a });
  const { engine, host } = world.nodes[0]!;
  await world.run(engine.flush());
  const find = async (): Promise<string[]> =>
    keysOf(await world.run(query(world.service, { prefix: 'p:', filter: { a: 1 } })));
  assert.deepEqual(await find(), ['p:1']);
  const group = host.groups[0]!;
  mock.method(engine, 'lookup', () => {
    Object.defineProperty(group, 'replicaId', { value: 1000 });
    return ABSENT;
  });
  mock.method(IndexPlanner.prototype, 'choose', () => Promise.reject(new CairnError('unavailable', 'planned')));
  await assert.rejects(find(), /planned/);
});
