import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { watchFailpoints } from '../../../src/base/failpoints.ts';
import type { AggregateJson } from '../../../sim/checkers/queries/request-json.ts';
import { parseAggregate } from '../../../src/encoding/json/query/parse-request.ts';
import { QUERY_STEP } from '../../../src/database/queries/step-rpc.ts';
import { peopledAccess } from '../access/memory-access.ts';
import { modelCompare, modelMatches, modelSortValue } from '../../../sim/checkers/queries/filter-model.ts';
import { RandomJson } from '../../encoding/json/filter/random-json.ts';
import { modelGroups } from '../../../sim/checkers/queries/query-model.ts';
import { SimRandom } from '../../../sim/ports/sim-random.ts';
import { createIndexes } from './planner/indexed-world.ts';
import { aggregate, keysOf, orderKey, orders, query, QueryWorld, TINY } from './query-world.ts';

const ORDERS = { prefix: 'order:' };
/** Each node has a third of the partitions. */
const SHARDED = { replicationFactor: 1, tuning: TINY };
const SORTS = [[], ['a'], ['-a'], ['-b', 'a.b'], ['a', '-b'], [''], []];

afterEach(() => {
  watchFailpoints(null);
});

function modelKeys(values: ReadonlyMap<string, string>, filter: string, sort: readonly string[]): string[] {
  const directionOf = (path = ''): number => (path.startsWith('-') ? -1 : 1);
  const valueAt = (key: string, path: string): string =>
    modelSortValue(values.get(key)!, path.replace(/^-/, ''), path.startsWith('-'));
  const compare = (a: string, b: string): number => {
    for (const path of sort) {
      const order = modelCompare(valueAt(a, path), valueAt(b, path));
      if (order !== 0) return directionOf(path) * order;
    }
    return directionOf(sort.at(-1)) * (a < b ? -1 : 1);
  };
  return [...values.keys()].filter((key) => modelMatches(filter, values.get(key)!)).sort(compare);
}

test('nodes and their workers give the pages and groups of a model, from tables and memtables', async () => {
  const world = await QueryWorld.start(3, SHARDED);
  const random = new RandomJson(new SimRandom(1));
  const values = new Map(Array.from({ length: 40 }, (_, i) => [orderKey(i), random.value()]));
  await world.fill(orders(30));
  await world.run(Promise.all(world.nodes.map(({ engine }) => engine.flush())));
  await world.fill(values);
  for (let round = 0; round < 14; round++) {
    const filter = round < 7 ? '{}' : random.filter(1).replaceAll(/e(?:\d{3,})/g, 'e9');
    const sort = SORTS[round % SORTS.length]!;
    const limit = random.pick([9, 20, 100]);
    const json = `{"prefix":"order:","filter":${filter},"sort":${JSON.stringify(sort)},"limit":${limit}}`;
    const pages = await world.pages(json);
    assert.deepEqual(pages.flatMap(keysOf), modelKeys(values, filter, sort), json);
    assert.ok(pages.slice(0, -1).every(({ items }) => items.length === limit));
  }
  const grouping: AggregateJson = { ...ORDERS, groupBy: ['a'], compute: { least: { $min: 'b' }, most: { $max: 'b' } } };
  const { groups, plan } = await world.run(aggregate(world.service, grouping));
  assert.deepEqual(groups, JSON.parse(modelGroups(grouping, [...values.values()])));
  assert.equal(plan.examined, values.size);
  for (const { scanPool } of world.nodes) assert.ok(scanPool.keys.worker > scanPool.keys.main / 4);
});

test('nodes and their workers project values, and the first groups are those of all partitions', async () => {
  const world = await QueryWorld.start(3, SHARDED);
  await world.fill(orders(60));
  const pages = await world.pages(JSON.stringify({ ...ORDERS, fields: ['kind'], sort: ['-n'], limit: 25 }));
  assert.deepEqual(
    pages.flatMap(({ items }) => items.map(({ key, value }) => [key, value])),
    Array.from({ length: 60 }, (_, n) => [orderKey(n), { kind: n % 3 }]).reverse(),
  );
  for (const { scanPool } of world.nodes) assert.ok(scanPool.keys.worker > 0);
  const top = { ...ORDERS, groupBy: ['kind'], compute: { sum: { $sum: 'n' } }, sort: ['-sum'], limit: 1 };
  const { groups } = await world.run(aggregate(world.service, top));
  assert.deepEqual(groups, [{ by: [2], count: 20, values: { sum: 610 } }]);
});

test('a page that one node has filled still takes the earlier keys of a slower node', async () => {
  const world = await QueryWorld.start(3, { ...SHARDED, tuning: { queries: { stepKeys: 1 } } });
  await world.fill(orders(90));
  const firstKeys = async (): Promise<string[]> =>
    keysOf(await world.run(query(world.service, { ...ORDERS, limit: 20 })));
  const expected = Array.from({ length: 20 }, (_, i) => orderKey(i));
  assert.deepEqual(await firstKeys(), expected);
  assert.ok(world.nodes.reduce((sum, { queries }) => sum + queries.stats.examined, 0) < 60);
});

async function sumAcrossFailures(index: 'n' | false): Promise<void> {
  const tuning = { queries: { stepKeys: 2 }, planner: { minRowsOfPartition: 0 } };
  const world = await QueryWorld.start(3, { replicationFactor: 2, tuning });
  await world.fill(orders(60));
  if (index) await createIndexes(world, { n: { ...ORDERS, fields: ['n'] } });
  /** Lets a node fail that has answered some steps and has more to do. */
  const sumAcross = async (fail: (node: number) => void): Promise<unknown> => {
    await world.until(() => world.nodes.every(({ peers }) => peers.stats().peers.every(({ up }) => up)));
    const { replicaReads } = world.nodes[0]!;
    const { failures } = replicaReads;
    const before = world.nodes.map(({ queries }) => queries.stats.examined);
    const busy = (): number =>
      world.nodes.findIndex(({ queries }, i) => i > 0 && queries.stats.examined > before[i]! + 3);
    const summing = aggregate(world.service, { ...ORDERS, compute: { sum: { $sum: 'n' } }, index });
    await world.until(() => busy() > 0);
    fail(busy());
    const { groups } = await world.run(summing);
    assert.ok(replicaReads.failures > failures);
    return groups;
  };
  const expected = [{ by: [], count: 60, values: { sum: 1770 } }];
  assert.deepEqual(await sumAcross((node) => world.network.breakConnections('n1', `n${node + 1}`)), expected);
  assert.deepEqual(await sumAcross((node) => world.kill(node)), expected);
}

test('Rule steps-count-once: another replica goes on with an aggregate whose node has failed', () =>
  sumAcrossFailures(false));

test('Rule steps-count-once: another replica goes on within the partition whose index rows were being counted', () =>
  sumAcrossFailures('n'));

test('a node that is asked for a step checks the rights again, and refuses a task that is none', async () => {
  const world = await QueryWorld.start(3, { ...SHARDED, requestTimeoutMs: 200 });
  const { peers } = world.nodes[0]!;
  // The asked node has not heard of the rights.
  for (const { access } of world.nodes.slice(1)) access.known.changed(peopledAccess().known.set!);
  const { revision } = await world.run(aggregate(world.service, { prefix: 'orders/' }, { user: 'ann' }));
  await assert.rejects(world.run(aggregate(world.service, { prefix: '' }, { user: 'ann' })), {
    message: /user "ann" is not allowed to read all keys/,
  });

  const request = { ...parseAggregate(Buffer.from('{"prefix":""}')), filter: { op: '$not' } as never };
  const task = { request, plan: { index: null, order: [], sortsInMemory: false }, after: null };
  const step = { task, revision, partitions: [0], indexes: [0], position: new Uint8Array(0), bound: null };
  await assert.rejects(world.run(peers.call(QUERY_STEP, 'n2', step, 1000)), { code: 'protocol_error' });
});
