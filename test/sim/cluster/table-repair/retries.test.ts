import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CorruptionError } from '../../../../src/base/errors.js';
import { sleep } from '../../../../src/ports/backoff.js';
import type { Host } from '../../../../sim/cluster/host.js';
import { putOf, write, written } from '../../../../sim/writing.js';
import { DamagedWorld, PARTITIONS, textOf } from './damaged-world.js';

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
