import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { IndexWorld } from './index-world.ts';

const BY_STATUS = { prefix: 'order:', fields: ['status', 'tags[]'] };

test('an index is created, listed and removed through any node, and each call may be repeated', async () => {
  const world = await IndexWorld.started(1, 3);
  const [a, b, c] = world.cluster.hosts.map(({ running }) => running!.node.indexes);
  assert.deepEqual(await world.run(a!.list()), []);
  await world.run(a!.create('by-status', BY_STATUS));
  const [first] = await world.run(a!.latest());
  await world.run(b!.create('by-status', BY_STATUS));
  assert.equal((await world.run(b!.latest()))[0]!.id, first!.id);
  await assert.rejects(world.run(c!.create('by-status', { ...BY_STATUS, prefix: '' })), { code: 'index_refused' });
  await world.ready('by-status');
  const ready = { name: 'by-status', ...BY_STATUS, state: 'ready', readyPartitions: 2, partitions: 2 };
  assert.deepEqual(await world.run(c!.list()), [ready]);
  assert.deepEqual(await world.run(b!.remove('by-status')), { name: 'by-status', deleted: true });
  assert.deepEqual(await world.run(c!.remove('by-status')), { name: 'by-status', deleted: false });
  await assert.rejects(world.run(a!.get('by-status')), { code: 'index_not_found' });
  world.cluster.stopAll();
});

test('indexes that are created at the same time as each other and as a schema all stay', async () => {
  const world = await IndexWorld.started(2, 3);
  const nodes = world.cluster.hosts.map(({ running }) => running!.node);
  const creations = nodes.map(({ indexes }, i) => indexes.create(`i${i}`, BY_STATUS));
  await world.run(Promise.all([...creations, world.node.schemas.set({ prefix: 'a', mode: 'warn', schema: '{}' })]));
  assert.equal((await world.run(world.node.schemas.list())).length, 1);
  await world.run(world.node.schemas.remove('a'));
  assert.equal(new Set((await world.run(world.node.indexes.latest())).map(({ id }) => id)).size, 3);
  for (const name of ['i0', 'i1', 'i2']) await world.ready(name);
  world.cluster.stopAll();
});

test('the progress counts the partitions of other nodes, as far as those answer', async () => {
  const world = new StagedCluster(3, { nodes: 3, groups: 8, replicationFactor: 1 });
  await world.start();
  await world.untilLevelled();
  const asked = world.metaLeader() ?? world.cluster.hosts[0]!;
  const { indexes } = asked.running!.node;
  await world.run(indexes.create('by-status', BY_STATUS));
  await world.scheduler.runFor(1000);
  assert.equal((await world.run(indexes.get('by-status'))).state, 'ready');
  const countAt = (host: typeof asked): number => world.groupsOf(host).filter(({ isPresent }) => isPresent).length;
  const other = world.cluster.hosts.find((host) => host !== asked && countAt(host) > 0)!;
  const lostCount = countAt(other);
  world.cluster.kill(other, 'exit');
  assert.equal((await world.run(indexes.get('by-status'))).readyPartitions, 8 - lostCount);
  world.cluster.stopAll();
});
