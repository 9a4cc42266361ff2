import assert from 'node:assert/strict';
import { test } from 'node:test';
import { put } from '../../../sim/writing.ts';
import { TxnWorld } from '../transactions/txn-world.ts';

const AHEAD_MS = 300;

/** Whether a read at the instant of an earlier one sees a write that was answered before both. */
async function seesAnswered(everywhere: boolean): Promise<boolean> {
  const world = new TxnWorld(1);
  await world.start();
  await world.scheduler.runFor(2_000);
  const behind = world.cluster.leaderOf(0)!;
  const partition = [1, 2, 3, 4, 5, 6, 7].find((each) => world.cluster.leaderOf(each) !== behind)!;
  const ahead = world.cluster.leaderOf(partition)!;
  const [early, late] = [world.keysOf(0, 1)[0]!, world.keysOf(partition, 1)[0]!];
  ahead.machine.clock.jumpWall(AHEAD_MS);
  world.cluster.clocks.look();
  assert.equal((await world.run(put(world.serviceOf(ahead), late, '1'))).code, 'ok');
  const service = world.serviceOf(behind);
  const { revision } = await world.run(service.multiGet([Buffer.from(early)], { at: 0, everywhere }));
  const { versions } = await world.run(service.multiGet([Buffer.from(late)], { at: revision }));
  world.cluster.stopAll();
  return versions[0] !== null;
}

test('Rule reads-are-linearizable: a read timestamp of all partitions shows what was answered before, also to later reads of other keys', async () => {
  assert.equal(await seesAnswered(true), true);
  assert.equal(await seesAnswered(false), false, 'the instant of one partition may be behind');
});
