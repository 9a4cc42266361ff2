import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { prefixRange } from '../../../src/base/key-ranges.ts';
import { StagedWatch } from '../../sim/cluster/staged-watch.ts';

test('while other partitions have no leader, only a watch within a hash tag goes on', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 8, replicationFactor: 1 });
  await world.start();
  await world.scheduler.runFor(2_000);
  const host = world.cluster.leaderOf(0)!;
  const room = `room:{${world.keysOf(0, 1)[0]!}}:`;
  const watchOf = (prefix: string): Promise<StagedWatch> =>
    world.run(StagedWatch.open(host, { ranges: [prefixRange(prefix)] }));
  const [tagged, untagged] = [await watchOf(room), await watchOf('room:')];
  world.cutOff(world.cluster.hosts.find((other) => other !== host)!);
  await world.scheduler.runFor(3_000);
  assert.equal(await world.run(world.put(host, `${room}1`, 'hi')), 'ok');
  await world.scheduler.runFor(1_000);
  assert.deepEqual([tagged.story, untagged.story], [[`${room}1=hi`], []]);
  world.cluster.stopAll();
});
