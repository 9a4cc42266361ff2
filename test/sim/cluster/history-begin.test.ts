import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { revisionAtMs } from '../../../src/base/times.ts';
import { readCheckedJson, replaceCheckedJson } from '../../../src/encoding/codec/checked-json.ts';
import { IDENTITY_FILE, type NodeIdentity } from '../../../src/replication/cluster/members/node-identity.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { DATA_DIR } from '../../../sim/cluster/sim-cluster.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { EVERYTHING, StagedWatch } from './staged-watch.ts';

const LIMITS = { ...ROOMY, historyWindowMs: 600_000 };
const [GONE, SERVED] = [Array(4).fill('history_gone'), Array(4).fill('served')];

afterEach(() => plantMutations([]));

/** Machines with empty disks, and a revision that a store gave a second before. */
function afterLoss(seed: number, nodes: number): { readonly world: StagedCluster; readonly lost: number } {
  const world = new StagedCluster(seed, { nodes, groups: 2, limits: LIMITS });
  return { world, lost: revisionAtMs(world.cluster.hosts[0]!.machine.clock.wallMs() - 1000) };
}

/** What becomes of a watch, a get, a range and a page of versions that name the revision. */
function outcomes(world: StagedCluster, host: Host, at: number): Promise<string[]> {
  const { service } = host.running!.node;
  const key = hashKey(Buffer.from('a'), service.partitionCount);
  const calls = [
    StagedWatch.open(host, { since: at }).then((watch) => watch.close()),
    service.get(key, { at }),
    service.openScan({ ...EVERYTHING[0]!, reverse: false, keysOnly: true, at }).then((scan) => scan.close()),
    service.versions(key, { before: at, limit: 1 }),
  ];
  const outcome = (call: Promise<unknown>): Promise<string> =>
    call.then(
      () => 'served',
      (error: { code: string }) => error.code,
    );
  return world.run(Promise.all(calls.map(outcome)));
}

/** An instant of the store, as a client gets it. */
async function instantOf(world: StagedCluster, host: Host): Promise<number> {
  return (await world.run(host.running!.node.service.multiGet([Buffer.from('a')], { at: 0 }))).revision;
}

async function join(world: StagedCluster): Promise<void> {
  const host = world.cluster.add('n9');
  await world.run(world.cluster.start(host));
  await world.until('the new node knows who may read', () => host.running!.node.access.known.problem === null);
}

async function restartAll(world: StagedCluster): Promise<void> {
  for (const host of world.cluster.hosts) world.cluster.kill(host, 'power-loss');
  await world.start();
}

test('Rule history-has-a-begin: every node refuses a revision of a lost store, after joins and restarts', async () => {
  for (const nodes of [1, 3]) {
    const { world, lost } = afterLoss(nodes, nodes);
    const { cluster } = world;
    await world.start();
    const first = await instantOf(world, cluster.hosts[0]!);
    const checkAll = async (): Promise<void> => {
      for (const host of cluster.hosts) {
        assert.deepEqual(await outcomes(world, host, lost), GONE, host.name);
        assert.deepEqual(await outcomes(world, host, first), SERVED, host.name);
        assert.deepEqual(await outcomes(world, host, 1), SERVED, host.name);
      }
    };
    await checkAll();
    await join(world);
    await checkAll();
    await world.scheduler.runFor(3000);
    await restartAll(world);
    await checkAll();
    assert.equal(new Set(cluster.hosts.map(({ running }) => running!.node.historyBegin.revision)).size, 1);
    cluster.stopAll();
  }
});

test('the planted bugs are found: a node serves the revision of a lost store', async () => {
  for (const bug of [null, 'history-begin-ignored', 'history-begin-not-awaited'] as const) {
    plantMutations(bug === null ? [] : [bug]);
    const { world, lost } = afterLoss(4, 3);
    await world.start();
    const host = world.cluster.hosts[0]!;
    assert.equal(host.running!.node.membership.map, null, 'the clients are back before there is a map');
    assert.deepEqual(await outcomes(world, host, lost), bug === null ? GONE : SERVED, String(bug));
    world.cluster.stopAll();
  }
});

test('the store begins before its first write, whichever clocks are wrong', async () => {
  for (const wrong of [0, 1, 2]) {
    const { world } = afterLoss(5, 3);
    const { hosts } = world.cluster;
    hosts[wrong]!.machine.clock.jumpWall(-3_600_000);
    hosts[(wrong + 1) % 3]!.machine.clock.jumpWall(3_600_000);
    await world.start();
    const keys = [...world.keysOf(0, 1), ...world.keysOf(1, 1)];
    for (const key of keys) assert.equal(await world.run(world.put(hosts[0]!, key, 'first')), 'ok');
    const { historyBegin } = hosts[0]!.running!.node;
    await world.until('the begin is known', () => historyBegin.revision > 0);
    const watch = await world.run(StagedWatch.open(hosts[0]!, { since: historyBegin.revision }));
    await world.until('the watch tells both writes', () => watch.events.length === 2);
    world.cluster.stopAll();
  }
});

test('data directories that do not say when they were made keep all their history', async () => {
  const { world, lost } = afterLoss(6, 3);
  const { hosts } = world.cluster;
  await world.start();
  for (const host of hosts) {
    assert.equal(host.running!.node.membership.map, null);
    world.cluster.kill(host, 'exit');
    const [disk, file] = [host.machine.disk.blocking, `${DATA_DIR}/${IDENTITY_FILE}`];
    const { createdAt: _, ...earlier } = readCheckedJson(disk, file) as NodeIdentity;
    replaceCheckedJson(disk, file, earlier);
  }
  await world.start();
  await join(world);
  for (const host of hosts) assert.deepEqual(await outcomes(world, host, lost), SERVED, host.name);
  world.cluster.stopAll();
});
