import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ROOMY } from '../../../sim/cluster/staged-cluster.ts';
import { put } from '../../../sim/writing.ts';
import { settledCluster } from './settled-cluster.ts';
import { keyRanges, StagedWatch } from './staged-watch.ts';

/** A watch without changes also advances within this time. */
const DELIVERY_MS = 2000;

test('a watch on a node that is cut off does not advance past a write that the node lacks', async (t) => {
  const { world, leader, followers } = await settledCluster(t);
  const watch = await world.run(StagedWatch.open(followers[0]));
  world.cutOff(followers[0]);
  await world.run(put(leader.running!.node.service, 'a', '1'));
  await world.scheduler.runFor(DELIVERY_MS);
  world.cluster.healAll();
  await world.until('the watch delivers the write', () => watch.events.length > 0, 5000);
  assert.deepEqual(watch.story, ['a=1']);
});

test('a new watch delivers a change that was applied but not yet resolved when the watch began', async (t) => {
  const { world, leader } = await settledCluster(t);
  // This watch makes the node follow the partition, but gives it no reason to resolve the write at once.
  const { from } = await world.run(StagedWatch.open(leader, { ranges: keyRanges('other') }));
  await world.run(put(leader.running!.node.service, 'a', '1'));
  const watch = await world.run(StagedWatch.open(leader, { ranges: keyRanges('a'), since: from }));
  await world.scheduler.runFor(DELIVERY_MS);
  assert.deepEqual(watch.story, ['a=1']);
});

test('the changes of a watch begin at the revision of its initial state', async (t) => {
  const { world, leader } = await settledCluster(t);
  const { service } = leader.running!.node;
  const { revision } = await world.run(put(service, 'a', '1'));
  await world.run(put(service, 'a', '2'));
  const watch = await world.run(StagedWatch.open(leader, { since: revision, withState: true }));
  await world.scheduler.runFor(DELIVERY_MS);
  assert.deepEqual(watch.story, ['a=2']);
});

test('a resumed watch merges writes and expiries by revision', async (t) => {
  const { world, leader } = await settledCluster(t, { limits: { ...ROOMY, historyWindowMs: 600_000 } });
  const { service } = leader.running!.node;
  const { revision } = await world.run(put(service, 'a', '1', { ttlSeconds: 1 }));
  await world.run(put(service, 'b', '1'));
  await world.scheduler.runFor(1500);
  await world.run(put(service, 'b', '2'));
  const watch = await world.run(StagedWatch.open(leader, { since: revision }));
  await world.scheduler.runFor(DELIVERY_MS);
  assert.deepEqual(watch.story, ['b=1', 'a!', 'b=2']);
});
