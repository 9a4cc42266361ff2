import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { DATA_DIR } from '../../../sim/cluster/sim-cluster.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { Prng } from '../../../sim/prng.ts';
import { MUTATIONS, plantMutations } from '../../../src/base/mutations.ts';
import { HIGHEST_VERSION, LOWEST_VERSION } from '../../../src/base/versions.ts';
import { joinCluster } from '../../../src/replication/cluster/members/join-cluster.ts';
import { readCheckedIdentity } from '../../../src/server/node/claim-identity.ts';
import { storedIdentity } from '../checkers/cluster-version.ts';
import { setUpgradeData, stopAtVersion } from './old-cluster.ts';

const OLD = 17;
const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 6);
const CRASHES = 8;
const BOTH_WAYS = /is at cluster version 17.*`cairn cluster upgrade`.*copy their data directories.*--upgrade-data/;

async function running(t: TestContext, seed = 1, nodes = 3): Promise<StagedCluster> {
  const world = new StagedCluster(seed, { nodes, groups: 2 });
  t.after(() => world.cluster.stopAll());
  // The log of an old cluster has no map with a later version.
  for (const host of world.cluster.hosts) host.highestVersion = LOWEST_VERSION;
  await world.start();
  for (const host of world.cluster.hosts) host.highestVersion = HIGHEST_VERSION;
  assert.equal(await world.run(world.put(world.host('n1'), 'a', 'stored')), 'ok');
  return world;
}

/** The checker of the rule. Call it after each event. */
function assertRaisedInOrder(hosts: readonly Host[]): void {
  for (const host of hosts) {
    if (host.running === null) continue;
    const { format, clusterVersion } = storedIdentity(host);
    assert.equal(format, LOWEST_VERSION, `an old release can open the directory of the running node ${host.name}`);
    const hasRaisedMap = host.running.node.membership.map?.version === LOWEST_VERSION;
    assert.ok(clusterVersion === LOWEST_VERSION || !hasRaisedMap, `${host.name} has not stored the map's version`);
  }
}

async function raiseAmongCrashes(t: TestContext, seed: number): Promise<void> {
  const world = await running(t, seed, seed % 3 === 0 ? 1 : 3);
  const { cluster } = world;
  const prng = new Prng(seed);
  await stopAtVersion(world, OLD);
  for (const host of cluster.hosts) setUpgradeData(host, true);
  const operate = async (): Promise<void> => {
    for (const host of cluster.hosts) void cluster.start(host);
    for (let i = 0; i < CRASHES; i++) {
      await cluster.sleep(prng.unit() * prng.pick([3, 30, 1000]));
      const host = prng.pick([...cluster.hosts]);
      cluster.kill(host, prng.pick(['exit', 'power-loss'] as const));
      void cluster.start(host);
    }
  };
  let isOver = false;
  void operate().then(() => (isOver = true));
  await world.until('all nodes have stored the version', () => {
    assertRaisedInOrder(cluster.hosts);
    return isOver && cluster.isWhole && cluster.hosts.every((host) => storedIdentity(host).clusterVersion! > OLD);
  });
  for (const host of cluster.hosts) {
    cluster.kill(host, 'power-loss');
    setUpgradeData(host, false);
  }
  await world.start();
  for (const host of cluster.hosts) assert.equal(await world.run(world.get(host, 'a')), 'stored');
}

test('Rule raise-needs-the-flag: nodes that crash at any step end at the lowest version, with their data', async (t) => {
  for (let seed = 1; seed <= SEEDS; seed++) await raiseAmongCrashes(t, seed);
});

test(`the planted bug is found: ${MUTATIONS['version-format-not-raised']}`, async (t) => {
  plantMutations(['version-format-not-raised']);
  t.after(() => plantMutations([]));
  await assert.rejects(raiseAmongCrashes(t, 1), /an old release can open/);
});

test('Rule raise-needs-the-flag: a node that has met no quorum keeps its version, and needs the flag again', async (t) => {
  const world = await running(t);
  const host = world.host('n1');
  const options = host.options!;
  await stopAtVersion(world, OLD);
  const check = (): unknown => readCheckedIdentity(host.machine.disk.blocking, options);
  assert.throws(check, { code: 'configuration', message: BOTH_WAYS });
  setUpgradeData(host, true);
  await world.run(world.cluster.start(host));
  await world.run(world.cluster.sleep(5000));
  world.cluster.kill(host, 'exit');
  assert.deepEqual([storedIdentity(host).format, storedIdentity(host).clusterVersion], [LOWEST_VERSION, OLD]);
  assert.throws(check, { code: 'configuration', message: /unfinished upgrade.*--upgrade-data/ });
});

test('--upgrade-data changes nothing at the lowest version or later', async (t) => {
  const world = await running(t, 1, 1);
  const host = world.host('n1');
  const before = storedIdentity(host);
  world.cluster.kill(host, 'exit');
  setUpgradeData(host, true);
  await world.start();
  assert.deepEqual(storedIdentity(host), before);
  assert.equal(before.clusterVersion, LOWEST_VERSION);
});

/** The node's hello becomes that of a release that can run today's version, in a cluster that was never raised. */
function announceOldVersion({ running }: Host): void {
  Object.defineProperty(running!.node.version, 'current', { value: OLD });
}

async function talksToOldPeer(t: TestContext): Promise<boolean> {
  const world = await running(t);
  const [raised, old] = [world.host('n1'), world.host('n2')];
  announceOldVersion(old);
  world.cluster.kill(raised, 'exit');
  await world.run(world.cluster.start(raised));
  await world.run(world.cluster.sleep(3000));
  return raised.running!.node.peers.isUp(old.name);
}

test('Rule raise-needs-the-flag: a node refuses a peer below the lowest version, whatever that could run', async (t) => {
  assert.equal(await talksToOldPeer(t), false);
});

test(`the planted bug is found: ${MUTATIONS['version-old-peer-admitted']}`, async (t) => {
  plantMutations(['version-old-peer-admitted']);
  t.after(() => plantMutations([]));
  assert.equal(await talksToOldPeer(t), true);
});

test('Rule raise-needs-the-flag: a node does not ask a cluster below the lowest version to join', async (t) => {
  const world = await running(t, 1, 1);
  const seed = world.host('n1');
  await world.until('the seed has a map', () => seed.running!.node.membership.map !== null);
  announceOldVersion(seed);
  const options = seed.options!;
  const dataDir = `${DATA_DIR}/joiner`;
  options.disk.blocking.makeDirectory(dataDir);
  const joining = joinCluster({
    ...options,
    nodeId: 'n2',
    own: { host: 'n2', port: options.peerPort },
    addresses: [{ host: 'n1', port: options.peerPort }],
    known: null,
    dataDir,
    disk: options.disk.blocking,
  });
  await assert.rejects(world.run(joining), { code: 'configuration', message: BOTH_WAYS });
  assert.equal(seed.running!.node.membership.map!.nodes.length, 1);
});
