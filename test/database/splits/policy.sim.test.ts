import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.js';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.js';
import type { SplitTuning } from '../../../src/database/splits/tuning.js';
import type { NodeOptions } from '../../../src/server/node/node-options.js';
import { nodesOf, untilSplit } from './splitting.js';

const STABLE_MS = 2000;
/** Even an empty partition is too large. */
const ALWAYS_DUE = { maxPartitionBytes: -1 };

function configure(host: Host, splits: Partial<SplitTuning> = {}, more: Partial<NodeOptions> = {}): void {
  host.changeOptions = (options) => ({
    ...options,
    partitions: 0,
    // A node that is down stays a member.
    deadAfterMs: Infinity,
    tuning: { ...options.tuning, splits: { stableMs: STABLE_MS, ...splits } },
    ...more,
  });
}

/** A cluster of one partition, whose nodes have no `--partitions` unless `prepare` sets it. */
async function founded(nodes: number, prepare: (host: Host) => void = configure): Promise<StagedCluster> {
  const world = new StagedCluster(1, { nodes, groups: 1 });
  for (const host of world.cluster.hosts) prepare(host);
  await world.start();
  await world.until('the cluster has its map', () => nodesOf(world).every(({ membership }) => membership.map !== null));
  return world;
}

async function growTo(world: StagedCluster, nodes: number, prepare: (host: Host) => void = configure): Promise<void> {
  while (world.cluster.hosts.length < nodes) {
    const host = world.cluster.add(`n${world.cluster.hosts.length + 1}`);
    prepare(host);
    await world.run(world.cluster.start(host));
  }
}

async function assertStays(world: StagedCluster, partitions: number): Promise<void> {
  await world.run(world.cluster.sleep(3 * STABLE_MS));
  for (const { splits } of nodesOf(world)) {
    assert.deepEqual([splits.status.partitions, splits.status.split], [partitions, null]);
  }
}

/** The replicas of each node, when no replica moves any more. */
async function settledReplicas(world: StagedCluster): Promise<number[]> {
  const isSettled = ({ membership: { moves } }: ReturnType<typeof nodesOf>[number]): boolean =>
    moves !== null && moves.waiting + moves.moving === 0;
  await world.run(world.cluster.sleep(STABLE_MS));
  await world.until('no replica moves', () => nodesOf(world).every(isSettled));
  const leaders = nodesOf(world).flatMap(({ host }) => host.groups.filter(({ isServing }) => isServing));
  const holders = leaders.flatMap(({ raft }) => raft.configuration.members.map(({ nodeId }) => nodeId));
  return world.cluster.names.map((name) => holders.filter((holder) => holder === name).length);
}

async function untilAnySplit(world: StagedCluster): Promise<number> {
  const count = (): number => world.groupsOf(world.host('n1')).length;
  await world.until('the partition has split', () => count() > 1);
  await untilSplit(world, count());
  return count();
}

test('one node grows to three without a split, and to nine with one split that spreads the replicas', async () => {
  const world = await founded(1);
  assert.equal(await world.run(world.put(world.host('n1'), 'a', 'kept')), 'ok');
  await growTo(world, 3);
  await assertStays(world, 1);
  await growTo(world, 9);
  assert.equal(await untilAnySplit(world), 16);
  const replicas = await settledReplicas(world);
  assert.ok(Math.max(...replicas) <= (1.35 * 16 * 3) / 9, replicas.join());
  await assertStays(world, 16);
  assert.equal(await world.run(world.get(world.host('n9'), 'a')), 'kept');
  world.cluster.stopAll();
});

test('after an automatic split, a node holds replicas according to its weight', async () => {
  const world = await founded(3);
  await world.run(nodesOf(world)[0]!.membership.request({ kind: 'weight', nodeId: 'n1', weight: 2 }));
  await growTo(world, 6);
  const partitions = await untilAnySplit(world);
  const [heavy, ...light] = await settledReplicas(world);
  const share = (partitions * 3) / 7;
  assert.ok(heavy! > Math.max(...light) && Math.max(...light) <= 1.35 * share, `${heavy}, ${light.join()}`);
  world.cluster.stopAll();
});

test('after an automatic split, each zone has one replica of each partition, spread over its nodes', async () => {
  const inZone = (host: Host): void => {
    host.zone = 'abc'[Number(host.name.slice(1)) % 3]!;
    configure(host);
  };
  const world = await founded(3, inZone);
  await growTo(world, 6, inZone);
  const partitions = await untilAnySplit(world);
  const replicas = await settledReplicas(world);
  for (const zone of [0, 1, 2]) assert.equal(replicas[zone]! + replicas[zone + 3]!, partitions);
  assert.ok(Math.max(...replicas) <= (1.35 * partitions) / 2, replicas.join());
  world.cluster.stopAll();
});

test('a partition that outgrows its size doubles the count', async () => {
  const world = await founded(1, (host) => configure(host, { maxPartitionBytes: 30_000 }));
  const host = world.host('n1');
  await assertStays(world, 1);
  const { engine } = host.running!.node;
  for (let i = 0; engine.replicaBytes(world.group(host, 0).replicaId) <= 30_000; i++) {
    await world.run(Promise.all(Array.from({ length: 50 }, (_, j) => world.put(host, `key:${i}:${j}`, `${i * j}`))));
    await world.run(engine.flush());
  }
  await untilSplit(world, 2);
  await assertStays(world, 2);
  world.cluster.stopAll();
});

test('a cluster that was founded with --partitions does not split', async () => {
  const world = await founded(3, (host) => configure(host, ALWAYS_DUE, { partitions: 1 }));
  await growTo(world, 4);
  await assertStays(world, 1);
  world.cluster.stopAll();
});

test('one node with --partitions keeps its cluster from splitting, until it starts without the option', async () => {
  const world = await founded(3);
  await growTo(world, 4, (host) => configure(host, {}, { partitions: 1 }));
  await assertStays(world, 1);
  const host = world.host('n4');
  world.cluster.kill(host, 'exit');
  configure(host);
  await world.run(world.cluster.start(host));
  await untilAnySplit(world);
  world.cluster.stopAll();
});

test('a mirror does not split', async () => {
  const world = await founded(1, (host) => {
    configure(host, ALWAYS_DUE);
    const { changeOptions } = host;
    const following = {
      endpoints: [{ host: 'source', port: 9090 }],
      prefixes: [],
      standby: '',
      maxStalenessMs: 1000,
    };
    host.changeOptions = (options) => ({
      ...changeOptions(options),
      mirrorFrom: { ...following, network: options.network, token: async () => '' },
    });
  });
  assert.equal(nodesOf(world)[0]!.splits.status.automatic, true);
  await assertStays(world, 1);
  world.cluster.stopAll();
});

test('an automatic split waits for a node that is down, and says so while the cluster serves', async () => {
  const world = await founded(3);
  await growTo(world, 4);
  const absent = world.host('n4');
  world.cluster.kill(absent, 'exit');
  const { splits } = nodesOf(world)[0]!;
  await world.until('the split names its problem', () => splits.status.split?.problem !== undefined);
  const { stage, isAutomatic, problem } = splits.status.split!;
  assert.deepEqual([stage, isAutomatic], ['waiting', true]);
  assert.match(problem!, /^node n4 does not respond/);
  assert.equal(await world.run(world.put(world.host('n1'), 'a', 'meanwhile')), 'ok');
  await world.run(world.cluster.start(absent));
  await untilAnySplit(world);
  world.cluster.stopAll();
});
