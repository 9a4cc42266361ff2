import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Encrypting } from '../../../../sim/cluster/encryption/encrypting.ts';
import type { Host } from '../../../../sim/cluster/host.ts';
import { areLevel } from '../../../../sim/cluster/same-state.ts';
import { MIN_KEPT_ENTRIES } from '../../../../sim/cluster/swarm.ts';
import { Prng } from '../../../../sim/prng.ts';
import { put } from '../../../../sim/writing.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { hashKey } from '../../../../src/database/commands/key.ts';
import { killAt } from '../kill-at.ts';
import { DamagedWorld, LIMITS, PARTITIONS, textOf } from './damaged-world.ts';

const PARTITION = 1;

test('a damaged follower applies writes during its repair, and fetches no snapshot', async () => {
  const world = await new DamagedWorld().fill();
  const [leader, follower, third] = world.byRole(PARTITION);
  world.cluster.kill(third, 'exit');
  world.delayRepairs(follower, 1000);
  world.damage(follower, world.keyOf(PARTITION));
  await world.findDamage(follower);
  assert.equal(await world.run(world.put(leader, world.keyOf(PARTITION), 'later')), 'ok');
  const { appliedIndex } = world.group(leader, PARTITION);
  await world.until('the write is applied', () => world.group(follower, PARTITION).appliedIndex >= appliedIndex, 500);
  assert.equal(follower.running!.node.host.tableRepairs.repairing.length, 1);
  await world.untilRepaired(follower);
  assert.equal(follower.running!.node.host.snapshots.received, 0);
  await world.run(world.cluster.start(third));
  await world.finish();
});

test('a hole that is larger than the send queue of a node is repaired in several pages', async () => {
  const world = new DamagedWorld({ groups: 1, limits: { ...LIMITS, entriesPerMessage: 1, sendQueueBytes: 0 } });
  await world.start();
  const { maxQueuedBytes } = world.cluster.network.peerLimits;
  const [leader, follower] = world.byRole(0);
  world.keys = world.keysOf(0, Math.ceil(maxQueuedBytes! / textOf('').length));
  for (const key of world.keys) assert.equal(await world.run(world.put(leader, key, textOf(key))), 'ok');
  await world.scheduler.runFor(100);
  await world.run(follower.running!.node.engine.flush());
  world.damageAll(follower);
  await world.findDamage(follower);
  await world.untilRepaired(follower);
  await world.finish();
});

for (const point of ['engine-manifest-written', 'engine-tables-compacted'] as const) {
  test(`a repair begins again after a power failure at ${point}`, async () => {
    const world = await new DamagedWorld().fill();
    const [, host] = world.byRole(PARTITION);
    world.damage(host, world.keyOf(PARTITION));
    killAt(point, world, host, 'power-loss');
    await world.findDamage(host);
    await world.until('the node is down', () => host.isDown);
    await world.run(world.cluster.start(host));
    await world.findDamage(host);
    await world.untilRepaired(host);
    await world.finish();
  });
}

test('a repair that finds no space keeps the replica up to date, and finishes when there is space', async () => {
  const world = await new DamagedWorld().fill();
  const [leader, host] = world.byRole(PARTITION);
  const { engine } = host.running!.node;
  const repair = engine.repairTable.bind(engine);
  let attempts = 0;
  engine.repairTable = () => Promise.reject(new CairnError('disk_full', `attempt ${++attempts}`));
  world.damage(host, world.keyOf(PARTITION));
  await world.findDamage(host);
  await world.scheduler.runFor(6000);
  assert.equal(await world.run(world.put(leader, world.keyOf(PARTITION, 0), 'later')), 'ok');
  await world.until('the damaged replica has applied the write', () => areLevel(world.cluster), 500);
  assert.ok(attempts > 1 && attempts < 10, `expected growing pauses, found ${attempts} attempts`);
  engine.repairTable = repair;
  await world.untilRepaired(host);
  await world.finish();
});

test('a damaged member with the longest log passes its entries on while the third member is down', async () => {
  const world = await new DamagedWorld().fill();
  const [leader, follower, behind] = world.byRole(PARTITION);
  const key = world.keyOf(PARTITION);
  world.cluster.kill(behind, 'exit');
  assert.equal(await world.run(world.put(leader, world.keyOf(PARTITION, 0), 'last')), 'ok');
  world.cluster.kill(leader, 'exit');
  world.damage(follower, key);
  await world.findDamage(follower);
  await world.run(world.cluster.start(behind));
  assert.equal(await world.run(world.get(follower, key)), textOf(key));
  assert.equal(await world.run(world.get(behind, world.keyOf(PARTITION, 0))), 'last');
  await world.untilRepaired(follower);
  await world.run(world.cluster.start(leader));
  await world.finish();
});

test('Rule holes-are-repaired: a repair asks the third replica if the leader has lost the same key', async () => {
  const world = await new DamagedWorld().fill();
  const [leader, follower] = world.byRole(PARTITION);
  for (const host of [leader, follower]) world.damage(host, world.keyOf(PARTITION));
  await world.findDamage(follower);
  await world.untilRepaired(follower, leader);
  await world.finish();
});

test('a slow node takes over and repairs the other replicas if it has the only intact replica', async () => {
  const world = await new DamagedWorld().fill();
  const [leader, follower, slow] = world.byRole(PARTITION);
  slow.logWriteMs = 300;
  while (!leader.running!.node.host.health.slownessOf(slow.name)) {
    assert.ok(world.scheduler.nowMs < 30_000, 'the node counts as slow');
    await world.run(world.put(leader, world.keyOf(PARTITION, 0), 'load'));
    await world.scheduler.runFor(50);
  }
  // A node whose log write hangs for an election timeout refuses every transfer.
  slow.logWriteMs = 30;
  await world.scheduler.runFor(300);
  assert.notEqual(leader.running!.node.host.health.slownessOf(slow.name), null);
  for (const host of [follower, leader]) {
    world.damage(host, world.keyOf(PARTITION));
  }
  await world.findDamage(follower);
  await world.until('the slow node leads', () => world.cluster.leaderOf(PARTITION) === slow, 1000);
  await world.untilRepaired(leader, follower);
  await world.finish();
});

test('a leader that finds damage in the snapshot for a lagging member hands over, and is repaired', async () => {
  const world = await new DamagedWorld({ limits: { ...LIMITS, snapshotAfterEntries: MIN_KEPT_ENTRIES } }).fill();
  const [leader, behind] = world.byRole(PARTITION);
  world.cluster.kill(behind, 'exit');
  for (let i = 0; i < 10; i++) await world.run(world.put(leader, world.keyOf(PARTITION, 0), textOf(String(i))));
  world.damage(leader, world.keyOf(PARTITION));
  await world.run(world.cluster.start(behind));
  await world.untilRepaired(leader);
  await world.finish();
});

test('a node that starts without its tables rejects clients until its users and all partitions are repaired', async () => {
  const world = new DamagedWorld();
  const { cluster } = world;
  await world.fill(() => {
    const { access } = world.host('n1').running!.node;
    return access.change('', {
      what: 'administrator',
      name: 'root',
      password: 'hash',
      isReset: false,
      key: access.newKey(),
    });
  });
  const host = world.host('n2');
  cluster.kill(host, 'exit');
  for (const path of world.tablesOf(host)) host.machine.disk.blocking.remove(path);
  world.cutOff(host);
  await world.run(cluster.start(host));
  await world.scheduler.runFor(500);
  const { node } = host.running!;
  assert.equal(node.membership.map, null);
  assert.equal(node.access.problem?.code, 'unavailable');
  assert.notEqual(node.writer.readOnly, null, 'the node might belong to a mirror');
  assert.equal(node.host.tableRepairs.unrepairable.length, PARTITIONS + 1);
  cluster.network.healAll();
  await world.untilRepaired(host);
  await world.until('the node serves', () => node.service.readiness().ready && node.writer.readOnly === null, 2000);
  assert.ok(node.access.known.hasUsers && node.settings.all.every(({ isUnreadable }) => !isUnreadable));
  await world.finish();
});

test('a founder that cannot read the map is repaired by nodes that joined later', async () => {
  const world = new DamagedWorld({ nodes: 1, faults: new Set(['node-change']) });
  const { cluster } = world;
  await world.fill(async () => {
    for (const name of ['n2', 'n3']) await cluster.start(cluster.add(name));
    while (!cluster.isSafeWithout(world.host('n1'))) await cluster.sleep(100);
  });
  const host = world.host('n1');
  cluster.kill(host, 'exit');
  for (const path of world.tablesOf(host)) host.machine.disk.blocking.remove(path);
  await world.run(cluster.start(host));
  await world.untilRepaired(host);
  await world.finish();
});

test('an encrypted table is repaired', async () => {
  const world = new DamagedWorld();
  const { cluster, scheduler } = world;
  const { files } = new Encrypting({
    cluster,
    scheduler,
    prng: new Prng(1),
    encryptsBackup: false,
    rotationIntervalMs: 1000,
  });
  for (const host of cluster.hosts) files.putFirst(host, files.keys[0]!);
  await world.fill();
  const host = world.host('n1');
  host.machine.disk.flipBit(world.tablesOf(host)[0]!, 40_000, 0);
  for (const key of world.keys) assert.equal(await world.run(world.get(host, key)), textOf(key));
  await world.untilRepaired(host);
  await world.finish();
});

/** Checks at each node that only `lostKey` is lost, and that no replica is repaired. */
async function checkLastCopies(world: DamagedWorld, holders: readonly Host[], lostKey: string): Promise<void> {
  for (const host of holders) await world.findDamage(host);
  await world.scheduler.runFor(1500);
  const intactKey = world.keyOf(PARTITION, 0);
  for (const host of world.cluster.hosts) {
    const { service, host: groupHost } = host.running!.node;
    const { unrepairable, repairedCount } = groupHost.tableRepairs;
    const putIfExists = async (key: string): Promise<string> =>
      (await world.run(put(service, key, JSON.stringify(textOf(key)), { condition: { exists: true } }))).code;
    assert.equal(await world.run(world.get(host, intactKey)), textOf(intactKey));
    assert.deepEqual([await putIfExists(intactKey), await putIfExists(lostKey)], ['ok', 'corruption']);
    await assert.rejects(world.run(service.get(hashKey(Buffer.from(lostKey), PARTITIONS), { at: 0 })), {
      code: 'corruption',
    });
    await assert.rejects(world.run(service.multiGet([Buffer.from(lostKey)], { at: 0 })), { code: 'corruption' });
    assert.deepEqual(
      unrepairable.map(({ partition }) => partition),
      holders.includes(host) ? [PARTITION] : [],
    );
    assert.equal(repairedCount, 0);
  }
}

for (const [name, shape] of Object.entries({
  'a single node': { nodes: 1, replicationFactor: 1 },
  'the only replica': { replicationFactor: 1 },
  'a partition whose replicas are all damaged': {},
} as const)) {
  test(`Rule last-copy-stays: ${name} serves its intact keys and reports the others, also after a restart`, async () => {
    const world = await new DamagedWorld(shape).fill();
    const { cluster } = world;
    const holders = cluster.hosts.filter((host) => world.group(host, PARTITION).isPresent);
    for (const host of holders) world.damage(host, world.keyOf(PARTITION));
    await checkLastCopies(world, holders, world.keyOf(PARTITION));
    for (const host of cluster.hosts) cluster.kill(host, 'exit');
    await world.run(cluster.startAll());
    await checkLastCopies(world, holders, world.keyOf(PARTITION));
    cluster.stopAll();
  });
}

test('Rule holes-are-repaired: a lost table is repaired from two replicas that each have a hole in its key range', async () => {
  const world = await new DamagedWorld().fill();
  const [host, ...others] = world.byRole(PARTITION);
  for (const [i, other] of others.entries()) {
    world.damage(other, world.keyOf(PARTITION, 3 + 9 * i));
    world.delayRepairs(other, 3000);
  }
  world.damageAll(host);
  await world.findDamage(host);
  await world.untilRepaired(host);
  for (const { running } of others) assert.equal(running!.node.host.tableRepairs.repairedCount, 0);
  for (const other of others) await world.findDamage(other);
  await world.untilRepaired(...others);
  await world.finish();
});

test('Rule holes-are-repaired: a hole may span a partition that the node does not store', async () => {
  const world = await new DamagedWorld({ nodes: 5 }).fill();
  const { cluster } = world;
  const host = cluster.hosts.find(({ running }) => {
    const stored = running!.node.host.groups.map(({ isPresent }) => isPresent);
    return stored.includes(false) && stored.indexOf(false) < stored.lastIndexOf(true);
  })!;
  world.damageAll(host);
  await world.findDamage(host);
  await world.untilRepaired(host);
  cluster.kill(host, 'power-loss');
  await world.run(cluster.start(host));
  await world.finish();
});
