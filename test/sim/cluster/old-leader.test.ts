import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { plantMutations } from '../../../src/base/mutations.ts';
import { remove } from '../../../sim/writing.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

afterEach(() => plantMutations([]));

/** Deletes a key through a leader that is cut off and does not notice it, after the next one has stored the key. */
async function deleteThroughOldLeader(): Promise<string> {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  await world.start();
  const { cluster } = world;
  const old = cluster.leaderOf(0)!;
  world.cutOff(old);
  const nextLeader = (): typeof old | undefined =>
    cluster.hosts.find((host) => host !== old && world.group(host, 0).isServing);
  await world.until('another node leads', () => nextLeader() !== undefined);
  const [key] = world.keysOf(0, 1);
  assert.equal(await world.run(world.put(nextLeader()!, key!, 'new')), 'ok');
  const { code, deleted } = await world.run(remove(old.running!.node.service, key!));
  cluster.stopAll();
  return `${code}, deleted: ${deleted}`;
}

test('Rule state-answers-are-reads: a leader that is cut off does not say that there is nothing to delete', async () => {
  plantMutations(['raft-check-quorum-skipped']);
  assert.match(await deleteThroughOldLeader(), /^(?:unavailable|deadline_exceeded)/);
  plantMutations(['raft-check-quorum-skipped', 'server-refusal-without-round']);
  assert.equal(await deleteThroughOldLeader(), 'ok, deleted: false', 'without its round it does');
});
