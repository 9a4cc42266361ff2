import assert from 'node:assert/strict';
import { test } from 'node:test';
import { plantMutations } from '../../../../src/base/mutations.ts';
import { Prng } from '../../../../sim/prng.ts';
import { ClientHistory } from '../../../../sim/cluster/client-history.ts';
import { areLevel } from '../../../../sim/cluster/same-state.ts';
import { StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import { loseTail, setDiskBack } from '../../../../sim/cluster/faults/forgetful-disk.ts';
import { Promises } from '../../../../sim/cluster/faults/promises.ts';

const FAULTS = [
  ['a log that loses its tail', loseTail, 'logs that lost their tail'],
  ['a disk that is set back', setDiskBack, 'disks set back'],
] as const;

/**
 * Makes a follower forget what it acknowledged last. Returns whether its leader brings it up to
 * date.
 */
async function catchesUp(fault: (typeof FAULTS)[number]): Promise<boolean> {
  const [, inflict, counter] = fault;
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(3000);
  const leader = cluster.leaderOf(0)!;
  cluster.damaged = cluster.hosts.find((host) => host !== leader)!;
  const [key] = world.keysOf(0, 1);
  const write = async (): Promise<void> => assert.equal(await world.run(world.put(leader, key!, 'value')), 'ok');
  // What is lost is what the follower wrote last.
  for (let i = 0; i < 5; i++) await write();
  // With this seed, `loseTail` damages the last record instead of deleting the segment.
  const undo = inflict(cluster, new Prng(2), new ClientHistory(() => scheduler.nowMs))!;
  for (let i = 0; i < 5; i++) await write();
  await world.run(Promise.resolve(undo()));
  assert.equal(cluster.reached.get(counter), 1);
  const isLevel = await scheduler.runUntil(() => areLevel(cluster), 5000);
  cluster.stopAll();
  return isLevel;
}

for (const fault of FAULTS) {
  test(`Rule unable-leader-steps-down: ${fault[0]} is caught up, and the planted bug is seen`, async () => {
    assert.ok(await catchesUp(fault));
    plantMutations(['raft-forgotten-tail-trusted']);
    try {
      assert.ok(!(await catchesUp(fault)));
    } finally {
      plantMutations([]);
    }
  });
}

test('what a node has promised is not known to all while another node lags behind or stands still', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(3000);
  const leader = cluster.leaderOf(0)!;
  const [follower, other] = cluster.hosts.filter((host) => host !== leader);
  const [key] = world.keysOf(0, 1);
  world.cutOff(other!);
  assert.equal(await world.run(world.put(leader, key!, 'on two disks')), 'ok');
  const promises = new Promises(follower!);
  assert.ok(!promises.areKnown(cluster));
  cluster.healAll();
  await world.until('the other node has it too', () => promises.areKnown(cluster));
  other!.machine.events.pause();
  assert.ok(!promises.areKnown(cluster));
  cluster.stopAll();
});
