import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { putOf, write } from '../../../sim/writing.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { ClientActivity, RequestSeries } from '../../../src/server/observability/request-metrics.ts';

test('the activity of clients counts their reads and writes with any outcome, but no other requests', () => {
  const series = (['read', 'write', 'other', 'management'] as const).map(
    (each) => new RequestSeries('http', each, each),
  );
  const activity = new ClientActivity(() => series);
  for (const each of series) each.count(200, 1, 10);
  series[0]!.count(404, 1);
  assert.equal(activity.count, 21);
});

test('a leader counts the writes and gets that another node forwards, and nothing while the cluster is idle', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 8, replicationFactor: 1 });
  await world.start();
  await world.untilLevelled();
  const key = hashKey(Buffer.from('key'), 8);
  const leader = world.cluster.leaderOf(key.partition)!;
  const { activity } = leader.running!.node;
  const { service } = world.cluster.hosts.find((host) => host !== leader)!.running!.node;
  const before = activity.count;
  await world.scheduler.runFor(5000);
  assert.equal(activity.count, before);
  await world.run(write(service, putOf(8, 'key', '1')));
  assert.equal(activity.count, before + 1);
  await world.run(Promise.resolve(service.get(key, { at: 0 })));
  assert.ok(activity.count > before + 1);
  world.cluster.stopAll();
});
