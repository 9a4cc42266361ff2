import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../../sim/cluster/host.ts';
import { DATA_DIR } from '../../../../sim/cluster/sim-cluster.ts';
import { StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import { readCheckedJson } from '../../../../src/encoding/codec/checked-json.ts';
import { IDENTITY_FILE, type NodeIdentity } from '../../../../src/replication/cluster/members/node-identity.ts';
import { nodesOf, split, untilSplit } from '../../../database/splits/splitting.ts';

/** Founders without `--partitions`, which have not started yet. They are expected to agree on `groups` partitions. */
function founders(nodes: number, groups: number, seed = 1): StagedCluster {
  const world = new StagedCluster(seed, { nodes, groups });
  for (const host of world.cluster.hosts) setPartitions(host, 0);
  return world;
}

function setPartitions(host: Host, partitions: number): void {
  host.changeOptions = (options) => ({ ...options, partitions });
}

function storedIdentity({ machine }: Host): NodeIdentity {
  return readCheckedJson(machine.disk.blocking, `${DATA_DIR}/${IDENTITY_FILE}`) as NodeIdentity;
}

async function startInTurn(world: StagedCluster, names: readonly string[]): Promise<void> {
  for (const name of names) {
    await world.run(world.cluster.start(world.host(name)));
    await world.run(world.cluster.sleep(300));
  }
}

async function assertFormed(world: StagedCluster, partitions: number, automatic: boolean): Promise<void> {
  await untilSplit(world, partitions);
  await world.until('the cluster has its map', () => nodesOf(world).every(({ membership }) => membership.map !== null));
  for (const { splits, identity } of nodesOf(world)) {
    assert.deepEqual(splits.status, { partitions, automatic, split: null });
    assert.equal(identity.foundingPartitions, undefined);
  }
  const { hosts } = world.cluster;
  assert.equal(await world.run(world.put(hosts[0]!, 'a', 'stored')), 'ok');
  assert.equal(await world.run(world.get(hosts.at(-1)!, 'a')), 'stored');
}

for (const [nodes, partitions, discovery] of [
  [1, 1, 'never'],
  [3, 1, 'never'],
  [3, 1, 'always'],
  [6, 16, 'never'],
  [9, 16, 'always'],
] as const) {
  const option = discovery === 'never' ? '--cluster' : '--discover';
  test(`${nodes} founders with ${option} start with ${partitions} partitions and automatic splits`, async () => {
    const world = founders(nodes, partitions);
    world.cluster.discovery = discovery;
    await world.start();
    await assertFormed(world, partitions, true);
    world.cluster.stopAll();
  });
}

test('a cluster that was founded with --partitions does not split by itself when the option is omitted later', async () => {
  const world = founders(1, 2);
  const host = world.host('n1');
  setPartitions(host, 2);
  await world.start();
  world.cluster.kill(host, 'exit');
  setPartitions(host, 0);
  await world.start();
  await assertFormed(world, 2, false);
  world.cluster.stopAll();
});

for (const order of ['n1 n2 n3', 'n2 n1 n3', 'n2 n3 n1']) {
  test(`Rule founders-agree-on-the-count: n1 has --partitions 64, and the founders start in the order ${order}`, async () => {
    const world = founders(3, 64);
    setPartitions(world.host('n1'), 64);
    await startInTurn(world, order.split(' '));
    await assertFormed(world, 64, false);
    world.cluster.stopAll();
  });
}

test('Rule founders-agree-on-the-count: a founder adopts 64 from another founder that has adopted it', async () => {
  const world = founders(3, 64);
  setPartitions(world.host('n1'), 64);
  world.cutOff(world.host('n1'), [world.host('n2')]);
  await startInTurn(world, ['n3', 'n2', 'n1']);
  await world.until('n3 has 64 partitions', () => world.groupsOf(world.host('n3')).length === 64);
  assert.equal(world.metaLeader(), undefined);
  world.cluster.stopAll();
});

test('Rule founders-agree-on-the-count: founders that lose power while they adopt 64 still form the cluster', async () => {
  for (let delayMs = 0; delayMs < 12; delayMs += 3) {
    const world = founders(3, 64, 1 + delayMs);
    const host = world.host('n2');
    setPartitions(world.host('n1'), 64);
    await startInTurn(world, ['n2', 'n3']);
    void world.cluster.start(world.host('n1'));
    await world.until('n2 has adopted the count', () => storedIdentity(host).partitions === 64);
    if (delayMs > 0) await world.run(world.cluster.sleep(delayMs));
    world.cluster.kill(host, 'power-loss');
    await world.run(world.cluster.start(host));
    await assertFormed(world, 64, false);
    world.cluster.stopAll();
  }
});

test('Rule founders-agree-on-the-count: a founder with data never adopts 64, even if it has lost its list of peers', async () => {
  const world = founders(3, 1);
  await world.start();
  await assertFormed(world, 1, true);
  const [kept, wiped] = [world.host('n1'), world.host('n2')];
  const { logId } = storedIdentity(kept);
  world.cluster.loseDisk(wiped);
  wiped.isJoiner = false;
  wiped.hasBegun = false;
  setPartitions(wiped, 64);
  world.cluster.kill(kept, 'exit');
  kept.machine.disk.blocking.remove(`${DATA_DIR}/peers.json`);
  await startInTurn(world, ['n2', 'n1']);
  await world.run(world.cluster.sleep(3000));
  assert.deepEqual([storedIdentity(kept).partitions, storedIdentity(kept).logId], [1, logId]);
  world.cluster.stopAll();
});

test('founders keep their data when their own cluster splits to 64', async () => {
  const world = founders(3, 1);
  await world.start();
  await assertFormed(world, 1, true);
  await split(world, 64);
  for (const host of world.cluster.hosts) assert.equal(await world.run(world.get(host, 'a')), 'stored');
  world.cluster.stopAll();
});

test('a node whose join was interrupted takes the count of its cluster', async () => {
  const world = founders(1, 1);
  await world.start();
  const joiner = world.cluster.add('n2');
  void world.cluster.start(joiner);
  await world.until('the identity is half written', () => storedIdentity(joiner)?.clusterId === '');
  world.cluster.kill(joiner, 'power-loss');
  await world.run(world.cluster.start(joiner));
  await assertFormed(world, 1, true);
  assert.equal(storedIdentity(joiner).hasAutomaticCount, undefined);
  world.cluster.stopAll();
});

test('a node reopens after a split although its --partitions is neither the first nor the new count', async () => {
  const world = founders(1, 1);
  await world.start();
  await assertFormed(world, 1, true);
  await split(world, 2);
  const host = world.cluster.hosts[0]!;
  world.cluster.kill(host, 'power-loss');
  setPartitions(host, 2);
  await world.run(world.cluster.start(host));
  await split(world, 4);
  assert.equal(await world.run(world.get(host, 'a')), 'stored');
  assert.equal(host.running!.node.splits.hasFixedCount, true);
  world.cluster.stopAll();
});
