import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { putOperation, write } from '../../../sim/writing.ts';
import { FEATURE_VERSIONS } from '../../../src/base/versions.ts';
import type { Answer } from '../../../src/database/commands/command.ts';
import { BuildStep } from '../../../src/database/indexes/index-steps.ts';
import { FilteredWriteStep } from '../../../src/database/service/filtered-write.ts';
import { parseFilteredWrite } from '../../../src/server/api/http/request/filtered-write-body.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { createIndexes, ROOMY } from '../queries/planner/indexed-world.ts';
import { keysOf, PARTITIONS, query, QueryWorld } from '../queries/query-world.ts';
import { hold, reset } from './index-world.ts';

afterEach(reset);

const WINDOW_MS = 20_000;
const DAY_MS = 86_400_000;
const TIMES = {
  a: '2027-01-09T18:00:00+09:00',
  b: '2027-01-09T10:00:00Z',
  c: '2027-01-09T10:00:00.5Z',
  d: '2027-01-09 11:00:00+00:00',
};
const BY_INSTANT = ['a', 'b', 'c', 'd'];
const BY_TEXT = ['d', 'c', 'b', 'a'];
const SORTED = { prefix: '', sort: ['at'], index: 'at' };

/** A cluster that runs this release at version 21, with a text index. */
async function textWorld(nodes = 1, more: Partial<NodeOptions> = {}): Promise<QueryWorld> {
  const options: Partial<NodeOptions> = { ...ROOMY, historyWindowMs: WINDOW_MS, ...more };
  Object.assign(options, { highestVersion: FEATURE_VERSIONS['ordered-times'] - 1 });
  const world = await QueryWorld.start(nodes, options);
  await world.fill(Object.entries(TIMES).map(([key, at]) => [key, JSON.stringify({ at, items: [{ tags: [key] }] })]));
  await createIndexes(world, { at: { prefix: '', fields: ['at'] }, tags: { prefix: '', fields: ['items.0.tags[]'] } });
  Reflect.deleteProperty(options, 'highestVersion');
  for (let i = 0; i < nodes; i++) await world.restart(i);
  return world;
}

const upgrade = (world: QueryWorld) => world.run(world.nodes[0]!.upgrade.run());
const keys = async (world: QueryWorld, json: Parameters<typeof query>[1]) =>
  keysOf(await world.run(query(world.service, json)));
const listed = async (world: QueryWorld) =>
  (await world.run(world.nodes[0]!.indexes.list())).map(({ name, state, convertedPartitions }) => [
    name,
    state,
    convertedPartitions,
  ]);
const untilIndexes = (world: QueryWorld, count: number) =>
  world.until(() => world.nodes.every(({ indexes }) => indexes.known.length === count));
const untilSwitch = (world: QueryWorld) =>
  world.until(() => world.nodes.every(({ indexes }) => indexes.ordersTimesFrom < Infinity));

test('Rule switch-after-successors: text indexes serve until all successors are ready, and go one history window later', async () => {
  const world = await textWorld(3);
  await world.scheduler.runFor(3000);
  assert.equal(world.nodes[0]!.indexes.known.length, 2);
  const release = hold(BuildStep);
  await upgrade(world);
  await untilIndexes(world, 4);
  await world.restart(1);
  await world.scheduler.runFor(3000);
  assert.deepEqual(await listed(world), [
    ['at', 'ready', 0],
    ['tags', 'ready', 0],
  ]);
  assert.deepEqual(await keys(world, SORTED), BY_TEXT);
  release();
  await untilSwitch(world);
  assert.deepEqual(await listed(world), [
    ['at', 'ready', undefined],
    ['tags', 'ready', undefined],
  ]);
  assert.deepEqual(await keys(world, SORTED), BY_INSTANT);
  await world.scheduler.runFor(WINDOW_MS / 2);
  assert.equal(world.nodes[0]!.indexes.known.length, 4);
  await untilIndexes(world, 2);
  assert.deepEqual(await keys(world, SORTED), BY_INSTANT);
});

for (const [where, jumpMs] of Object.entries({ ahead: DAY_MS, behind: -DAY_MS })) {
  test(`Rule switch-after-successors: text indexes stay for one history window if the leader's wall clock is a day ${where} at the switch`, async () => {
    const world = await textWorld(3);
    await upgrade(world);
    const { clock } = world.machines[world.nodes.findIndex(({ host }) => host.meta.isServing)]!;
    clock.jumpWall(jumpMs);
    await untilSwitch(world);
    clock.jumpWall(-jumpMs);
    await world.scheduler.runFor(WINDOW_MS / 2);
    assert.equal(world.nodes[0]!.indexes.known.length, 4);
    await untilIndexes(world, 2);
  });
}

test('Rule one-order-of-times: a snapshot keeps its order and its index across the switch, and "after" continues by instants', async () => {
  const world = await textWorld();
  const snapshot = await world.run(query(world.service, { ...SORTED, limit: 1 }));
  const position = await world.run(query(world.service, JSON.stringify({ ...SORTED, limit: 3, after: null })));
  await upgrade(world);
  await untilSwitch(world);
  assert.deepEqual(await keys(world, { ...SORTED, cursor: snapshot.cursor! }), BY_TEXT.slice(1));
  assert.deepEqual(await keys(world, { ...SORTED, at: snapshot.revision }), BY_TEXT);
  assert.deepEqual(await keys(world, JSON.stringify({ ...SORTED, after: position.cursor })), ['c', 'd']);
});

test('a bound with an offset and a container wait for the version, but not for the conversion', async () => {
  const world = await textWorld();
  const offset = { prefix: '', filter: { at: { $gt: '2027-01-09T19:00:00+09:00' } }, sort: ['at'] };
  const container = '{"prefix":"","filter":{"items":{"tags":["b"]}}}';
  for (const json of [offset, container])
    await assert.rejects(keys(world, json), { code: 'not_implemented', message: /22.*cairn cluster upgrade/ });
  hold(BuildStep);
  await upgrade(world);
  assert.deepEqual(await keys(world, offset), ['c', 'd']);
  assert.deepEqual(await keys(world, container), ['b']);
  assert.deepEqual(await keys(world, { ...offset, index: 'at' }), ['c', 'd']);
});

test('a text index whose [] field has a numeral hides no key, and its successor has the elements', async () => {
  const world = await textWorld();
  const json = { prefix: '', filter: { 'items.0.tags': 'c' } };
  assert.deepEqual(await keys(world, json), ['c']);
  assert.deepEqual(await keys(world, { ...json, index: 'tags' }), ['c']);
  await upgrade(world);
  await untilSwitch(world);
  assert.deepEqual(await keys(world, { ...json, index: 'tags' }), ['c']);
});

test('Rule filtered-writes-match: before the upgrade, a delete spares the values that match only as text', async () => {
  const world = await textWorld();
  const filter = { at: { $lte: '2027-01-09T10:00:00Z' } };
  assert.deepEqual((await keys(world, { prefix: '', filter })).sort(), ['b', 'c', 'd']);
  const request = parseFilteredWrite('delete', Buffer.from(JSON.stringify({ prefix: '', filter })));
  const { service } = world;
  const context = {
    service,
    clock: world.machines[0]!.clock,
    caller: { isOpen: true },
    limits: { maxValueBytes: 1000 },
  };
  const { matched, changed } = await world.run(new FilteredWriteStep(context, request).run());
  assert.deepEqual([matched, changed, await keys(world, { prefix: '' })], [1, 1, ['a', 'c', 'd']]);
});

test('indexes that are created or deleted during a conversion end in the new format, or without any row', async () => {
  const world = await textWorld();
  const { indexes } = world.nodes[0]!;
  const release = hold(BuildStep);
  await upgrade(world);
  await untilIndexes(world, 4);
  await world.run(indexes.remove('tags'));
  await world.run(indexes.create('before', { prefix: 'a', fields: ['at'] }));
  release();
  await untilSwitch(world);
  await world.run(indexes.create('after', { prefix: 'b', fields: ['at'] }));
  await untilIndexes(world, 3);
  assert.deepEqual(
    indexes.known.map(({ name, ordersTimes }) => [name, ordersTimes]),
    [
      ['after', true],
      ['at', true],
      ['before', true],
    ],
  );
});

test('a conversion reaches its switch while an index is replaced several times a second', async () => {
  const world = await textWorld();
  const { indexes } = world.nodes[0]!;
  await upgrade(world);
  for (let round = 0; indexes.ordersTimesFrom === Infinity; round++) {
    assert.ok(round < 20, 'expected a switch');
    await world.run(indexes.remove('new'));
    await world.run(indexes.create('new', { prefix: 'a', fields: ['at'] }));
    await world.scheduler.runFor(300);
  }
});

test('an entry with the most index rows fits during a conversion, also if its times have an offset', async () => {
  const sizes = { maxEntryBytes: 8 << 20, logSegmentSizeBytes: 32 << 20, memtableSizeBytes: 64 << 20 };
  const world = await textWorld(1, { ...sizes, tuning: { ringBytes: 32 << 20 } });
  await createIndexes(world, { many: { prefix: '{m}', fields: ['n[]', 'at'] } });
  const n = Array.from({ length: 98 }, (_, i) => i);
  const putAll = async (start: string, count: number) => {
    const puts = Array.from({ length: count }, (_, i) =>
      putOperation(PARTITIONS, `{m}${start}${i}`, JSON.stringify({ n, at: TIMES.a })),
    );
    return world.run(write(world.service, { kind: 'batch', operations: puts }));
  };
  await upgrade(world);
  await untilIndexes(world, 6);
  const before = world.nodes[0]!.indexes.stats.rowsWritten;
  const { results } = (await putAll('x', 200)) as Answer;
  assert.equal(new Set(results!.map((result) => (result as Answer).revision)).size, 1);
  assert.ok(world.nodes[0]!.indexes.stats.rowsWritten - before >= 59_000);
});
