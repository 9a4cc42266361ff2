// A forced promotion needs the history at the mark. These tests take it away.

import assert from 'node:assert/strict';
import { afterEach, mock, test } from 'node:test';
import type { Host } from '../../../../sim/cluster/host.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { Setting, type Versioned } from '../../../../src/replication/cluster/settings.ts';
import { RowList } from '../../../../src/streams/mirror/row-list.ts';
import { MIN_KEPT_ENTRIES } from '../../../../sim/cluster/swarm.ts';
import { staged, type MirrorWorld } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { PAIR, promoting, stateOf, valuesAt } from './promotion-stories.ts';

afterEach(() => mock.restoreAll());

const THREE = { ...PAIR, mirrorNodes: 3, limits: { snapshotAfterEntries: MIN_KEPT_ENTRIES } };
const DIVERGES = { catchesUp: false };
const KEYS = ['a/changed', 'a/kept', 'a/new'];

/** The standby has a/changed and a/kept at 1, and then loses its source. Resolves with its mark. */
async function loseSource(world: MirrorWorld): Promise<number> {
  await world.put('a/changed', 1);
  await world.put('a/kept', 1);
  await world.catchUp();
  world.cutLink();
  await world.pass(500);
  return world.b.mark;
}

/** Stores the value 2, as a replicator does before it moves the mark. */
async function storeRows(world: MirrorWorld, revision: number, keys = ['a/changed', 'a/new']): Promise<void> {
  const rows = new RowList();
  for (const key of keys) rows.add(Buffer.from(key), revision, Buffer.from('\u00002'));
  await world.run(world.b.node.mirror.partitions.apply(stateOf(world.b).generation, [rows.bytes]));
}

/** The node compacts as one does that does not know that its cluster is a mirror. */
async function dropHistory(world: MirrorWorld, { running }: Host, floor: number): Promise<void> {
  running!.node.engine.history.keepFrom = () => floor;
  void running!.node.engine.history.raise(floor);
  await world.run(running!.node.engine.compact());
  assert.equal(running!.node.engine.history.keptFrom, floor);
}

/** One leader drops its history. Each other node is behind in turn, and gets a snapshot. */
async function spreadBySnapshots(world: MirrorWorld, floor: number): Promise<void> {
  const { b } = world;
  const hasFloor = ({ running }: Host): boolean => running?.node.engine.history.keptFrom === floor;
  for (const host of b.cluster.hosts) {
    if (hasFloor(host)) continue;
    b.cluster.kill(host, 'exit');
    await world.pass(1000);
    for (let i = 0; i < 20; i++) await world.run(b.node.mirror.partitions.seal(stateOf(b).generation));
    if (!b.cluster.hosts.some(hasFloor)) await dropHistory(world, b.cluster.leaderOf(0)!, floor);
    await world.run(b.start());
    await world.until(`a snapshot has reached ${host.name}`, () => hasFloor(host), 10_000);
    await world.pass(500);
  }
}

test('a forced promotion needs no history if no row is above the mark', () =>
  staged(
    PAIR,
    async (world) => {
      await dropHistory(world, world.b.metaLeader!, (await loseSource(world)) + 10);
      assert.equal((await world.promote({ force: true })).inexactPartitions, undefined);
      assert.deepEqual(await valuesAt(world, world.b, ...KEYS), [1, 1, null]);
    },
    DIVERGES,
  ));

test('a forced promotion undoes the rows above the floor that snapshots have brought to all replicas', () =>
  staged(
    THREE,
    async (world) => {
      const mark = await loseSource(world);
      await storeRows(world, mark + 20);
      await spreadBySnapshots(world, mark + 10);
      await world.promote({ force: true });
      assert.deepEqual(await valuesAt(world, world.b, ...KEYS), [1, 1, null]);
    },
    DIVERGES,
  ));

test('a forced promotion waits for the only replica that has the history at the mark', () =>
  staged(
    { ...PAIR, mirrorNodes: 3 },
    async (world) => {
      const { b } = world;
      const mark = await loseSource(world);
      await storeRows(world, mark + 5);
      await world.pass(500);
      const keeper = b.cluster.hosts.find((host) => host !== b.metaLeader)!;
      for (const host of b.cluster.hosts) if (host !== keeper) await dropHistory(world, host, mark + 10);
      b.cluster.kill(keeper, 'exit');
      void promoting(b, true);
      await world.pass(8000);
      assert.equal(stateOf(b).promotion?.stage, 'undoing');
      await world.run(b.start());
      assert.equal((await world.promote({ force: true })).inexactPartitions, undefined);
      assert.deepEqual(await valuesAt(world, b, ...KEYS), [1, 1, null]);
    },
    DIVERGES,
  ));

test('a forced promotion ends, and names the partition, if no replica that runs has the values at the mark', () =>
  staged(
    { ...PAIR, mirrorNodes: 3 },
    async (world) => {
      const { b } = world;
      const mark = await loseSource(world);
      await storeRows(world, mark + 5, ['a/changed']);
      await world.pass(500);
      const keeper = b.cluster.hosts.find((host) => host !== b.metaLeader)!;
      b.cluster.kill(keeper, 'exit');
      for (const host of b.cluster.hosts) if (host !== keeper) await dropHistory(world, host, mark + 10);
      void promoting(b, true);
      await world.until('the promotion ends', () => stateOf(b).promotion?.stage === 'done');
      assert.equal((await world.promote({ force: true })).inexactPartitions?.length, 1);
      assert.deepEqual(await valuesAt(world, b, ...KEYS), [2, 1, null]);
      await world.run(b.start());
    },
    DIVERGES,
  ));

test('an undo that fails again and again goes on where it was', () =>
  staged(
    PAIR,
    async (world) => {
      const { b } = world;
      const mark = await loseSource(world);
      const keys = Array.from({ length: 2500 }, (_, i) => `a/${i}`);
      await storeRows(world, mark + 1, keys);
      const { partitions } = b.node.mirror;
      const apply = partitions.apply.bind(partitions);
      let calls = 0;
      partitions.apply = (...args) =>
        ++calls % 2 === 0 ? Promise.reject(new CairnError('unavailable', 'failed by the test')) : apply(...args);
      await world.promote({ force: true });
      const read = await world.run(world.clients.read(b, {}, 'a/'));
      assert.deepEqual(read?.kind === 'snapshot' && read.items.map(({ key }) => key), ['a/changed', 'a/kept']);
    },
    DIVERGES,
  ));

test("a former source that can't read its role keeps the history at its mark, and takes no write", () =>
  staged({ ...PAIR, historyWindowMs: 1000 }, async (world) => {
    const { a } = world;
    await world.promote();
    await world.catchUp();
    world.cutLink();
    await world.pass(500);
    await world.run(a.compact());
    const { mark } = a;
    for (const name of ['refresh', 'latest'] as const) {
      const original = Setting.prototype[name];
      mock.method(Setting.prototype, name, function (this: Setting<Versioned>) {
        if (this.definition.name !== 'mirror' || this.current !== null) return original.call(this);
        return name === 'refresh' ? Promise.resolve() : Promise.reject(new CairnError('unavailable', 'a bad block'));
      });
    }
    await world.restart(a);
    await world.pass(5000);
    await world.run(a.compact());
    assert.ok(a.node.engine.history.floor <= mark, 'the floor has passed the mark');
    await assert.rejects(world.put('a/1', 1, { site: a }), { code: 'unavailable' });
    mock.restoreAll();
    await world.until('it knows its role', () => a.status().role === 'standby');
  }));
