import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { MUTATIONS, plantMutations } from '../../../src/base/mutations.ts';
import { LOWEST_VERSION as OLD } from '../../../src/base/versions.ts';
import { atVersion, writeIdentity } from '../../../src/replication/cluster/members/node-identity.ts';
import { PRETEND_VERSION as NEW } from '../../base/pretend-version.ts';
import { storedIdentity } from '../checkers/cluster-version.ts';
import { DATA_DIR } from '../../../sim/cluster/sim-cluster.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

const MAP_MS = 10_000;

/** A cluster whose founders have these releases, when all of them have the map. */
async function founded(t: TestContext, ...releases: number[]): Promise<StagedCluster> {
  const world = new StagedCluster(1, { nodes: releases.length, groups: 2 });
  t.after(() => world.cluster.stopAll());
  world.cluster.newestVersion = NEW;
  releases.forEach((release, i) => (world.cluster.hosts[i]!.highestVersion = release));
  await world.run(world.cluster.startAll());
  await settle(world);
  return world;
}

function settle(world: StagedCluster): Promise<void> {
  const hasMap = ({ running }: Host): boolean => (running?.node.membership.map ?? null) !== null;
  const isSettled = (): boolean => world.cluster.hosts.every(hasMap) && world.metaLeader() !== undefined;
  return world.until('all nodes have the map', isSettled, MAP_MS);
}

async function restart(world: StagedCluster, host: Host, release: number): Promise<void> {
  if (host.running !== null) world.cluster.kill(host, 'power-loss');
  host.highestVersion = release;
  await world.run(world.cluster.start(host));
}

/** Three nodes of this release at the lowest version. */
async function readyToUpgrade(t: TestContext): Promise<StagedCluster> {
  const world = await founded(t, OLD, NEW, NEW);
  await restart(world, world.host('n1'), NEW);
  await settle(world);
  return world;
}

function upgrade(world: StagedCluster, host = world.metaLeader()!): Promise<number> {
  return world.run(host.running!.node.upgrade.run());
}

function follower(world: StagedCluster): Host {
  return world.cluster.hosts.find((host) => host !== world.metaLeader())!;
}

function assertAllAt({ cluster }: StagedCluster, version: number): void {
  for (const host of cluster.hosts) {
    assert.deepEqual([host.running!.node.version.current, storedIdentity(host).format], [version, version], host.name);
  }
}

test('a new cluster begins at the lowest version of its founders, and a node that joins takes that', async (t) => {
  for (const [releases, version] of [
    [[NEW], NEW],
    [[NEW, NEW, NEW], NEW],
    [[NEW, OLD, NEW], OLD],
  ] as const) {
    const world = await founded(t, ...releases);
    await restart(world, world.cluster.add('n9'), NEW);
    assertAllAt(world, version);
    assert.equal(world.metaLeader()!.running!.node.membership.map!.version, version);
  }
});

test(`the planted bug is found: ${MUTATIONS['version-founder-ignored']}`, async (t) => {
  plantMutations(['version-founder-ignored']);
  t.after(() => plantMutations([]));
  await assert.rejects(founded(t, NEW, OLD, NEW), /all nodes have the map/);
});

test('an upgrade changes nothing while a node has the older release, whoever leads', async (t) => {
  const world = await founded(t, OLD, NEW, NEW);
  for (const host of world.cluster.hosts) assert.equal(await upgrade(world, host), OLD);
  assertAllAt(world, OLD);
});

test('an upgrade names a silent node and changes nothing; with that node it succeeds and may be repeated', async (t) => {
  const world = await readyToUpgrade(t);
  const silent = follower(world);
  world.cluster.kill(silent, 'exit');
  await assert.rejects(upgrade(world), { code: 'upgrade_refused', extra: { nodes: silent.name } });
  await restart(world, silent, NEW);
  assertAllAt(world, OLD);
  assert.equal(await upgrade(world, silent), NEW);
  assertAllAt(world, NEW);
  world.cluster.kill(silent, 'exit');
  assert.equal(await upgrade(world), NEW);
});

test('a full disk stops an upgrade, and the cluster goes on at its version with an older node', async (t) => {
  const world = await readyToUpgrade(t);
  const full = follower(world);
  full.machine.disk.capacityBytes = 0;
  await assert.rejects(upgrade(world), { code: 'upgrade_refused', message: /its disk is full.*can't go back/ });
  full.machine.disk.capacityBytes = Infinity;
  await restart(world, full, OLD);
  await world.until('all nodes are connected', () => world.metaLeader()?.running!.node.peers.isUp(full.name) === true);
  assert.equal(await upgrade(world), OLD);
});

test('a node that crashes between the last two steps of an upgrade can only come back with the new release', async (t) => {
  const world = await readyToUpgrade(t);
  const crashing = follower(world);
  const upgraded = world.metaLeader()!.running!.node.upgrade.run();
  await world.until('its answer has arrived', () => world.metaLeader()!.running!.node.version.current === NEW);
  assert.equal(crashing.running!.node.version.current, OLD);
  world.cluster.kill(crashing, 'power-loss');
  assert.equal(await world.run(upgraded), NEW);
  await restart(world, crashing, OLD);
  assert.equal(world.cluster.reached.get('starts of an older release refused'), 1);
  await world.until('it has the version', () => crashing.running?.node.version.current === NEW);
});

test('after a power cut every node knows the version before there is a leader', async (t) => {
  const world = await readyToUpgrade(t);
  await upgrade(world);
  for (const host of world.cluster.hosts) world.cluster.kill(host, 'power-loss');
  for (const host of world.cluster.hosts) {
    await restart(world, host, NEW);
    assert.equal(host.running!.node.version.current, NEW);
    world.cluster.kill(host, 'exit');
  }
});

/** Whether the leader talks to an older release that starts on a copy of a directory from before the upgrade. */
async function talksToOldCopy(t: TestContext): Promise<boolean> {
  const world = await readyToUpgrade(t);
  await upgrade(world);
  const { peers } = world.metaLeader()!.running!.node;
  const old = follower(world);
  world.cluster.kill(old, 'exit');
  await world.until('the leader notices', () => !peers.isUp(old.name));
  writeIdentity(old.machine.disk.blocking, DATA_DIR, atVersion(storedIdentity(old), OLD));
  await restart(world, old, OLD);
  const refused = peers.counters.refusedConnections;
  await world.until('they have met', () => peers.isUp(old.name) || peers.counters.refusedConnections > refused + 1);
  return peers.isUp(old.name);
}

test('after an upgrade, nodes refuse an older release in the hello (rule nothing-new-before-the-version)', async (t) => {
  assert.equal(await talksToOldCopy(t), false);
});

test(`the planted bug is found: ${MUTATIONS['version-hello-unchecked']}`, async (t) => {
  plantMutations(['version-hello-unchecked']);
  t.after(() => plantMutations([]));
  assert.equal(await talksToOldCopy(t), true);
});
