import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { watchFailpoints } from '../../../src/base/failpoints.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { createIndexes } from './planner/indexed-world.ts';
import { keysOf, orderKey, PARTITIONS, query, QueryWorld } from './query-world.ts';

const BY_N = { prefix: 'order:', index: 'n', sort: ['n'], limit: 60 };
const SPREAD_KEYS = Array.from({ length: 240 }, (_, i) => orderKey(i));
/** All these keys are in partition 0. */
const SKEWED_KEYS = Array.from({ length: 800 }, (_, i) => orderKey(i)).filter(
  (key) => hashKey(Buffer.from(key), PARTITIONS).partition === 0,
);

afterEach(() => watchFailpoints(null));

async function worldWith(keys: readonly string[], options: Partial<NodeOptions>): Promise<QueryWorld> {
  const world = await QueryWorld.start(3, options);
  await createIndexes(world, { n: { prefix: BY_N.prefix, fields: ['n'] } });
  await world.fill(keys.map((key, n) => [key, JSON.stringify({ n })]));
  return world;
}

test('other nodes read only about their share of a page from an index', async () => {
  const world = await worldWith(SPREAD_KEYS, { replicationFactor: 1 });
  assert.deepEqual(keysOf(await world.run(query(world.service, BY_N))), SPREAD_KEYS.slice(0, BY_N.limit));
  for (const { queries } of world.nodes.slice(1)) assert.ok(queries.stats.examined < 50, `${queries.stats.examined}`);
});

for (const stepKeys of [Infinity, 5]) {
  test(`a node that has more than its share fills the page, with ${stepKeys} keys in a step`, async () => {
    const world = await worldWith(SKEWED_KEYS, { replicationFactor: 1, tuning: { queries: { stepKeys } } });
    for (const { service } of world.nodes) {
      assert.deepEqual(keysOf(await world.run(query(service, BY_N))), SKEWED_KEYS.slice(0, BY_N.limit));
    }
    const pages = await world.pages(JSON.stringify({ ...BY_N, sort: ['-n'] }));
    assert.deepEqual(pages.flatMap(keysOf), SKEWED_KEYS.toReversed());
  });
}

test('pages skip and repeat no key if every node has more than its share', async () => {
  const world = await worldWith(SPREAD_KEYS, { replicationFactor: 1 });
  let smallShares = 0;
  watchFailpoints({ passed: () => {}, takes: (detour) => detour === 'server-share-too-small' && ++smallShares > 0 });
  const pages = await world.pages(JSON.stringify({ ...BY_N, limit: 7 }));
  assert.deepEqual(pages.flatMap(keysOf), SPREAD_KEYS);
  assert.ok(smallShares >= pages.length);
});

test('Rule steps-count-once: the local replica continues after the share of a node that has failed', async () => {
  const world = await worldWith(SKEWED_KEYS, {});
  const { replicaReads, queries: own } = world.nodes[0]!;
  replicaReads.options.directory.hurry();
  await world.until(() => replicaReads.options.directory.holdersOf(0).length === 2);
  for (const { queries } of world.nodes.slice(1)) {
    const handle = queries.steps.handle.bind(queries.steps);
    queries.steps.handle = (step, timeoutMs) =>
      step.task.after === null ? handle(step, timeoutMs) : Promise.reject(new CairnError('unavailable', 'gone'));
  }
  let detours = 1;
  watchFailpoints({ passed: () => {}, takes: (detour) => detour === 'server-part-elsewhere' && detours-- > 0 });
  assert.deepEqual(keysOf(await world.run(query(world.service, BY_N))), SKEWED_KEYS.slice(0, BY_N.limit));
  assert.equal(replicaReads.failures, 1);
  assert.ok(own.stats.examined > 0);
});
