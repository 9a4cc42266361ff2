import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { hashKey } from '../../../src/database/commands/key.ts';

for (const consistency of [undefined, 'stale'] as const) {
  test(`Rule reads-join-later-rounds: a ${consistency ?? 'linearizable'} get does not report a key as absent if its replica leaves while it waits for a transaction`, async (t) => {
    const world = new StagedCluster(1, { nodes: 3, groups: 1 });
    t.after(() => world.cluster.stopAll());
    await world.start();
    await world.scheduler.runFor(2000);
    const leader = world.cluster.leaderOf(0)!;
    await world.run(world.put(leader, 'key', 'value'));
    const { node } = world.cluster.hosts.find((host) => host !== leader)!.running!;
    const group = node.host.groups[0]!;
    t.mock.method(node.transactions.gate, 'pass', async () => group.forgotten(group.replicaId + 100));
    const reading = node.localGets.readNewest(hashKey(Buffer.from('key'), 1), { at: 0, consistency }, (found) => found);
    await assert.rejects(world.run(reading), { code: 'not_leader' });
  });
}
