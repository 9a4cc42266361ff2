import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError, CorruptionError } from '../../../../src/base/errors.ts';
import { sleep } from '../../../../src/ports/backoff.ts';
import type { Host } from '../../../../sim/cluster/host.ts';
import { putOf, write, written } from '../../../../sim/writing.ts';
import { DamagedWorld, PARTITIONS, textOf } from './damaged-world.ts';

/** The node's failed reads reject only when its repair has ended. */
function delayFailures({ running }: Host): void {
  const { node, machine } = running!;
  const read = node.engine.read.bind(node.engine);
  node.engine.read = (...parameters) =>
    read(...parameters).catch(async (error: unknown) => {
      while (node.host.tableRepairs.repairedCount === 0) await sleep(machine.clock, 5);
      throw error;
    });
}

test('Rule damage-is-routed-around: a get and a write whose reads outlast the repair succeed', async () => {
  const world = await new DamagedWorld().fill();
  const [leader] = world.byRole(0);
  const [readKey, writtenKey] = [world.keyOf(0, 4), world.keyOf(0, 10)];
  for (const key of [readKey, writtenKey]) world.damage(leader, key);
  delayFailures(leader);
  const writing = write(
    leader.running!.node.service,
    putOf(PARTITIONS, writtenKey, '1', { condition: { exists: true } }),
  );
  const [value, outcome] = await world.run(Promise.all([world.get(leader, readKey), writing]));
  assert.deepEqual([value, written(outcome).error], [textOf(readKey), null]);
  await world.untilRepaired(leader);
  await world.finish();
});

test('a damaged leader soon repeats a transfer that was refused once', async () => {
  const world = await new DamagedWorld().fill();
  const [leader, ...followers] = world.byRole(0);
  const { raft } = leader.running!.node.host.groups[0]!;
  for (const { running } of followers) running!.node.host.leadership.isLeaving = true;
  world.damage(leader, world.keyOf(0));
  await world.findDamage(leader);
  await world.until('both followers have refused', () => !raft.isWithdrawn);
  for (const { running } of followers) running!.node.host.leadership.isLeaving = false;
  await world.until('the leader has handed over', () => raft.role !== 'leader', 600);
  await world.untilRepaired(leader);
  await world.finish();
});

test('a get that meets damage in an obsolete table is repeated, although no other replica is known', async () => {
  const world = await new DamagedWorld({ replicationFactor: 1 }).fill();
  const [leader] = world.byRole(0);
  const { engine } = leader.running!.node;
  const read = engine.read.bind(engine);
  engine.read = () => {
    engine.read = read;
    return Promise.reject(new CorruptionError('an obsolete table', 'a valid block', 'a flipped bit'));
  };
  assert.equal(await world.run(world.get(leader, world.keyOf(0))), textOf(world.keyOf(0)));
  assert.equal(engine.read, read, 'the first read has failed');
  world.cluster.stopAll();
});

test('Rule holes-are-repaired: a repair ends although the damaged tables have filled level 0', async () => {
  const world = await new DamagedWorld().fill();
  const [leader, follower] = world.byRole(0);
  const { engine } = follower.running!.node;
  const repair = engine.repairTable.bind(engine);
  let allowRepairs = (): void => {};
  const allowed = new Promise<void>((resolve) => (allowRepairs = resolve));
  engine.repairTable = (...parameters) => allowed.then(() => repair(...parameters));
  const overwrite = async (text: string): Promise<void> =>
    assert.equal(await world.run(world.put(leader, world.keyOf(0), text)), 'ok');
  for (let i = 0; engine.pressure !== 'stop' || !engine.hasStoppedCompacting; i++) {
    await overwrite(textOf(`v${i}`));
    await world.scheduler.runFor(50);
    await world.run(engine.flush());
    world.damage(follower, `v${i}`);
    await world.findDamage(follower);
  }
  await overwrite('the follower has no room for this write');
  allowRepairs();
  await world.untilRepaired(follower);
  await world.finish();
});

test('a replica reads the locks of its transactions as soon as its repair ends', async () => {
  const world = new DamagedWorld();
  const host = world.host('n1');
  await world.fill(() => Promise.resolve((world.group(host, 0).hasOpenTransactions = true)));
  world.cluster.kill(host, 'exit');
  for (const path of world.tablesOf(host)) host.machine.disk.blocking.remove(path);
  world.cutOff(host);
  await world.run(world.cluster.start(host));
  world.delayRepairs(host, 3500);
  world.cluster.network.healAll();
  assert.ok(world.group(host, 0).hasOpenTransactions, 'the locks are unknown');
  await world.untilRepaired(host);
  await world.until('the locks are read', () => !world.group(host, 0).hasOpenTransactions, 100);
  await world.finish();
});

test('a repair keeps its pages while the replica needs longer than a request timeout to catch up', async () => {
  const world = await new DamagedWorld().fill();
  const [leader, follower] = world.byRole(0);
  const { engine, host } = follower.running!.node;
  const repair = engine.repairTable.bind(engine);
  const whenReached = host.whenReached.bind(host);
  let [attempts, timeouts] = [0, 0];
  host.whenReached = async (group) => {
    await whenReached(group, group.appliedIndex + 1);
    throw new CairnError('unavailable', `timeout ${++timeouts}`);
  };
  engine.repairTable = async (...parameters) => {
    attempts++;
    follower.logWriteMs = 200;
    assert.equal(await world.put(leader, world.keyOf(0, 0), 'later'), 'ok');
    return repair(...parameters);
  };
  world.damage(follower, world.keyOf(0));
  await world.findDamage(follower);
  await world.untilRepaired(follower);
  assert.deepEqual([timeouts, attempts], [1, 1]);
  await world.finish();
});

test('a repair asks a node that has failed to send a page only after the other nodes', async () => {
  const world = await new DamagedWorld().fill();
  const [leader, follower] = world.byRole(0);
  const { engine } = follower.running!.node;
  const repair = engine.repairTable.bind(engine);
  let leaderReads = 0;
  leader.running!.node.engine.cursor = () => {
    leaderReads++;
    throw new CairnError('unavailable', 'the disk does not respond');
  };
  engine.repairTable = (fileNumber, source) =>
    repair(fileNumber, {
      ...source,
      read: (flushed, range) => source.read(flushed, range).then(() => source.read(flushed, range)),
    });
  world.damage(follower, world.keyOf(0));
  await world.findDamage(follower);
  await world.untilRepaired(follower);
  assert.equal(leaderReads, 1);
  world.cluster.stopAll();
});
