import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

test('a change of users names the nodes that do not know it, and authentication stays off until they do', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  await world.start();
  world.cluster.kill(world.host('n3'), 'exit');
  await world.scheduler.runFor(2000);
  const { access } = world.host('n1').running!.node;
  const root = { name: 'root', password: 'hash', isReset: false, key: access.newKey() };
  const { pending } = await world.run(access.change('', { what: 'administrator', ...root }));
  assert.deepEqual(pending, ['n3']);
  await assert.rejects(world.run(access.change('', { what: 'enabled', isEnabled: true })), { code: 'access_refused' });
  world.cluster.stopAll();
});
