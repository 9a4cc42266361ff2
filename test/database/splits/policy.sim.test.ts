import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { Prng } from '../../../sim/prng.ts';
import { placed, putOperation, write } from '../../../sim/writing.ts';
import { setUpgradeData, stopAtVersion } from '../../sim/cluster/old-cluster.ts';
import { problemsOf } from '../../../src/client/management/node-problems.ts';
import { withRetry } from '../../../src/database/writes/idempotency/idempotency-keys.ts';
import type { SplitTuning } from '../../../src/database/splits/tuning.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { nodesOf, requestSplit, untilSplit } from './splitting.ts';

const STABLE_MS = 2000;
const LASTING_MS = 8000;
const LIMIT_BYTES = 60_000;
const TIMES = { stableMs: STABLE_MS, lastingMs: LASTING_MS, problemMs: 1000, sampleMs: 2000 };
/** Even an empty partition is too large. */
const ALWAYS_DUE = { maxPartitionBytes: -1 };

function configure(host: Host, splits: Partial<SplitTuning> = {}, more: Partial<NodeOptions> = {}): void {
  host.changeOptions = (options) => ({
    ...options,
    partitions: 0,
    // A node that is down stays a member.
    deadAfterMs: Infinity,
    tuning: { ...options.tuning, splits: { ...TIMES, ...splits } },
    ...more,
  });
}

/** A cluster whose nodes have no `--partitions` unless `prepare` sets it. */
async function founded(nodes: number, prepare: (host: Host) => void = configure, groups = 1): Promise<StagedCluster> {
  const world = new StagedCluster(1, { nodes, groups });
  for (const host of world.cluster.hosts) prepare(host);
  await world.start();
  await world.until('the cluster has its map', () => nodesOf(world).every(({ membership }) => membership.map !== null));
  return world;
}

async function growTo(world: StagedCluster, nodes: number, prepare: (host: Host) => void = configure): Promise<void> {
  while (world.cluster.hosts.length < nodes) await join(world, `n${world.cluster.hosts.length + 1}`, prepare);
}

async function join(world: StagedCluster, name: string, prepare: (host: Host) => void = configure): Promise<void> {
  const host = world.cluster.add(name);
  prepare(host);
  await world.run(world.cluster.start(host));
}

function withSizeLimit(host: Host): void {
  configure(host, { maxPartitionBytes: LIMIT_BYTES }, { historyWindowMs: 600_000 });
}

/** Writes this many bytes of values that do not compress into the tables. */
async function fill(world: StagedCluster, bytes: number, keyOf: (i: number) => string, ttlSeconds = 0): Promise<void> {
  const prng = new Prng(bytes);
  for (let i = 0; i < bytes / 2000; i++) {
    const value = Buffer.from(Array.from({ length: 1500 }, () => prng.uint32())).toString('base64');
    while ((await world.run(world.put(world.host('n1'), keyOf(i), value, ttlSeconds))) !== 'ok')
      await world.run(world.cluster.sleep(100));
  }
  await flush(world);
}

async function flush(world: StagedCluster): Promise<void> {
  await world.run(Promise.all(nodesOf(world).map(({ engine }) => engine.flush())));
}

function assertLargeTables(world: StagedCluster, limitBytes = LIMIT_BYTES): void {
  for (const { host, engine } of nodesOf(world)) {
    for (const { replicaId } of host.groups.filter(({ isServing }) => isServing))
      assert.ok(engine.splits.replicaBytes(replicaId) > limitBytes);
  }
}

function drain(world: StagedCluster, nodeId: string): Promise<unknown> {
  return world.run(nodesOf(world)[0]!.membership.request({ kind: 'state', nodeId, state: 'draining' }));
}

async function assertStays(world: StagedCluster, partitions: number): Promise<void> {
  await world.run(world.cluster.sleep(LASTING_MS + 3 * STABLE_MS));
  for (const { splits } of nodesOf(world)) {
    assert.deepEqual(
      [splits.status.partitions, splits.status.split, splits.status.planned],
      [partitions, null, undefined],
    );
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
  assert.ok(Math.max(...replicas) <= (1.2 * 16 * 3) / 9, replicas.join());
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
  assert.ok(heavy! > Math.max(...light) && Math.max(...light) <= 1.2 * share, `${heavy}, ${light.join()}`);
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
  assert.ok(Math.max(...replicas) <= (1.2 * partitions) / 2, replicas.join());
  world.cluster.stopAll();
});

for (const [nodes, from, to] of [
  [3, 1, 4],
  [4, 4, 8],
] as const) {
  test(`one node more than ${nodes} splits at the time that all nodes announce`, async () => {
    const world = await founded(nodes, configure, from);
    await growTo(world, nodes + 1);
    await world.until('all announce the split', () =>
      nodesOf(world).every(({ splits }) => splits.status.planned?.partitions === to),
    );
    const { splits } = nodesOf(world)[0]!;
    await world.run(world.cluster.sleep(LASTING_MS - STABLE_MS));
    const { beginsAt, message } = splits.status.planned!;
    assert.match(message, new RegExp(`begin at ${beginsAt.slice(0, 19)}Z.*--partitions ${to}.*--automatic off`));
    await world.until('the split begins', () => splits.status.split !== null);
    assert.ok(Math.abs(Date.parse(splits.status.split!.requestedAt) - Date.parse(beginsAt)) < STABLE_MS);
    await untilSplit(world, to);
    world.cluster.stopAll();
  });

  for (const isDead of [true, false]) {
    test(`replacing a ${isDead ? 'dead' : 'running'} node of ${nodes} causes no split`, async () => {
      const world = await founded(nodes, configure, from);
      if (isDead) world.cluster.kill(world.host('n3'), 'exit');
      await growTo(world, nodes + 1);
      await (isDead ? assertStays(world, from) : world.run(world.cluster.sleep(2 * STABLE_MS)));
      await world.run(world.leave(world.host('n3')));
      await assertStays(world, from);
      world.cluster.stopAll();
    });
  }
}

test('five nodes that grow to nine do not wait for a replacement', async () => {
  const patient = (host: Host): void => configure(host, { lastingMs: 3_600_000 });
  const world = await founded(3, patient);
  await growTo(world, 5, patient);
  await untilSplit(world, 8);
  await growTo(world, 9, patient);
  await untilSplit(world, 16);
  world.cluster.stopAll();
});

test('an upgrade from release 0.5.0 levels the replicas, and only a further node causes a split', async () => {
  const world = await founded(6, (host) => configure(host, {}, { partitions: 8 }), 8);
  // Release 0.5.0 gives six nodes 8 partitions, and does not record for how many nodes the count suffices.
  await stopAtVersion(world, 16, { autoSplit: true });
  for (const host of world.cluster.hosts) {
    configure(host);
    setUpgradeData(host, true);
  }
  await world.start();
  await assertStays(world, 8);
  assert.deepEqual(await settledReplicas(world), [4, 4, 4, 4, 4, 4]);
  await growTo(world, 7);
  await untilSplit(world, 16);
  world.cluster.stopAll();
});

test('a worse balance among the same nodes causes no split', async () => {
  const world = await founded(5, configure, 8);
  await world.run(world.cluster.sleep(STABLE_MS));
  await world.run(nodesOf(world)[0]!.membership.request({ kind: 'weight', nodeId: 'n1', weight: 2 }));
  await assertStays(world, 8);
  world.cluster.stopAll();
});

for (const isConfirmed of [false, true]) {
  const outcome = isConfirmed ? 'continues if an operator has asked for it too' : 'is withdrawn';
  test(`an automatic split that loses its reason during the copy ${outcome}`, async () => {
    const world = await founded(3);
    await growTo(world, 4);
    await world.until('the nodes copy', () => nodesOf(world)[0]!.splits.status.split?.stage === 'copying');
    if (isConfirmed) await requestSplit(world, 4);
    await drain(world, 'n4');
    await (isConfirmed ? untilSplit(world, 4) : assertStays(world, 1));
    for (const { engine } of nodesOf(world)) assert.deepEqual(engine.splits.unusedReplicas(), []);
    world.cluster.stopAll();
  });
}

test('size does not split a cluster in which every node stores every key, even during a replacement', async () => {
  const large = (host: Host): void => configure(host, ALWAYS_DUE);
  const world = await founded(3, large);
  await assertStays(world, 1);
  await growTo(world, 4, large);
  await world.run(world.cluster.sleep(2 * STABLE_MS));
  await world.run(world.leave(world.host('n3')));
  await assertStays(world, 1);
  world.cluster.stopAll();
});

test('rule splits-follow-growth: live data doubles the count once, and overwrites do not raise it further', async () => {
  const world = await founded(4, withSizeLimit, 4);
  world.cluster.largeBelow = 8;
  await fill(world, 6 * LIMIT_BYTES, (i) => `key:${i}`);
  await untilSplit(world, 8);
  await fill(world, 18 * LIMIT_BYTES, (i) => `key:${i % 180}`);
  assertLargeTables(world);
  await assertStays(world, 8);
  world.cluster.stopAll();
});

test('expired keys cause no split', async () => {
  const world = await founded(4, withSizeLimit, 4);
  await fill(world, 8 * LIMIT_BYTES, (i) => `key:${i}`, 1);
  await assertStays(world, 4);
  assertLargeTables(world);
  world.cluster.stopAll();
});

test('one large hash tag in each partition causes no split', async () => {
  const world = await founded(4, withSizeLimit, 4);
  const tags = [0, 1, 2, 3].flatMap((partition) => world.keysOf(partition, 1));
  await fill(world, 8 * LIMIT_BYTES, (i) => (i % 9 === 0 ? `key:${i}` : `{${tags[i % 4]}}${i}`));
  await assertStays(world, 4);
  assertLargeTables(world);
  world.cluster.stopAll();
});

test('idempotency records cause no split', async () => {
  const world = await founded(4, (host) => configure(host, { maxPartitionBytes: 4000 }), 4);
  const keys = [0, 1, 2, 3].flatMap((partition) => world.keysOf(partition, 4));
  for (let i = 0; i < 400; i++) {
    const command = withRetry({ kind: 'batch', operations: [putOperation(1, keys[i % 16]!, '1')] }, `request-${i}`);
    await world.run(write(nodesOf(world)[0]!.service, placed(command, 4)));
  }
  await flush(world);
  await assertStays(world, 4);
  assertLargeTables(world, 4000);
  world.cluster.stopAll();
});

test('a draining node whose last replica is large causes no split', async () => {
  const world = await founded(5, withSizeLimit, 8);
  const { host, splits } = world.host('n5').running!.node;
  const { partition } = host.groups.findLast(({ isPresent }) => isPresent)!;
  const keys = world.keysOf(partition, 90);
  await fill(world, 3 * LIMIT_BYTES, (i) => keys[i]!);
  await world.until('the replica counts as large', () => splits.participant.largePartitions.includes(partition));
  await drain(world, 'n5');
  await assertStays(world, 8);
  world.cluster.stopAll();
});

test('a disk with less free space than eight memtables has room to split a little data', async () => {
  const memtableSizeBytes = 1 << 20;
  const world = await founded(3, (host) => configure(host, {}, { memtableSizeBytes }));
  await fill(world, 2000, (i) => `key:${i}`);
  for (const { machine } of world.cluster.hosts) machine.disk.capacityBytes = 7 * memtableSizeBytes;
  await world.run(world.cluster.sleep(20_000));
  await join(world, 'n4');
  await world.until('the nodes have split', () => nodesOf(world).every(({ host }) => host.groups.length === 4));
  world.cluster.stopAll();
});

test('a cluster warns before a split no longer fits, and then grows by moving to larger disks', async () => {
  const world = await founded(3);
  await fill(world, 600_000, (i) => `key:${i}`);
  const old = [...world.cluster.hosts];
  const { splits } = nodesOf(world)[0]!;
  await world.run(world.cluster.sleep(2 * STABLE_MS));
  for (const [share, warning] of [
    [2, /^$/],
    [1.3, /may soon lack/],
    [0.8, /lacks/],
  ] as const) {
    for (const {
      machine: { disk },
    } of old)
      disk.capacityBytes = disk.usedBytes + share * splits.space!.neededBytes;
    await world.run(world.cluster.sleep(2 * STABLE_MS));
    assert.match(problemsOf({ id: 'n1', splitSpace: splits.space! })[0]?.summary ?? '', warning);
  }
  await join(world, 'n4');
  await world.until('the split waits for space', () => /the disk needs/.test(splits.status.split?.problem ?? ''));
  for (const [i, host] of old.entries()) {
    await world.run(world.leave(host));
    await join(world, `n${5 + i}`);
  }
  await world.until(
    'the new nodes have split',
    () => nodesOf(world).filter(({ host }) => host.groups.length === 4).length === 4,
  );
  await assertStays(world, 4);
  assert.equal(String(await world.run(world.get(world.host('n7'), 'key:299'))).length, 2000);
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
  await growTo(world, 6);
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
