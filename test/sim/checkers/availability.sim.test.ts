import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AvailabilityChecker } from '../../../sim/checkers/availability.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

test('Rule healthy-majority-serves: the majority serves every kind of request, and a node that is cut off serves none', async (t) => {
  const world = new StagedCluster(1, { nodes: 3, groups: 2 });
  t.after(() => world.cluster.stopAll());
  await world.start();
  const checker = await AvailabilityChecker.open(world);
  const [isolated, ...majority] = world.cluster.hosts;
  world.cutOff(isolated!);
  await world.scheduler.runFor(5000);
  await checker.check({ hosts: majority, durationMs: 500 });
  await assert.rejects(checker.check({ hosts: [isolated!], durationMs: 1 }), /8 requests failed/);
});
