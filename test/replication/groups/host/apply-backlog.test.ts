import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import type { Clock } from '../../../../src/ports/clock.ts';
import type { Group } from '../../../../src/replication/groups/group.ts';
import { Applying } from '../../../../src/replication/groups/host/applying.ts';
import { entryBytes, type Entry } from '../../../../src/replication/raft/entry.ts';
import type { Engine } from '../../../../src/storage/engine/engine.ts';

test('the backlog counts committed entries until they are applied or a snapshot replaces them', () => {
  const entry = { data: new Uint8Array(1000) } as Entry;
  const nothing = (): void => undefined;
  const raft = { entry: () => entry, applied: nothing };
  const groups = [0, 1].map((groupId) => ({ groupId, raft, applied: nothing }) as unknown as Group);
  const applying = new Applying(groups, { prefetch: nothing } as unknown as Engine, { monotonicMs: () => 0 } as Clock);
  applying.committed(groups[0]!, 1, 3);
  applying.committed(groups[1]!, 5, 6);
  assert.equal(applying.backlogBytes, 5 * entryBytes(entry));
  applying.dropCommitted(groups[0]!);
  assert.equal(applying.backlogBytes, 2 * entryBytes(entry));
  applying.run();
  assert.equal(applying.backlogBytes, 0);
});

test('followers with over 32 MiB of unapplied entries take no more entries until the backlog shrinks', async (t) => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  await world.start();
  await world.scheduler.runFor(3000);
  const leader = world.cluster.leaderOf(0)!;
  const holders = (): number =>
    world.cluster.hosts.filter((host) => world.group(host, 0).raft.lastIndex === world.group(leader, 0).raft.lastIndex)
      .length;
  const backlog = t.mock.getter(Applying.prototype, 'backlogBytes', () => 33 << 20);
  const written = world.put(leader, 'key', 'value');
  await world.scheduler.runFor(100);
  assert.equal(holders(), 1);
  backlog.mock.restore();
  await world.run(written);
  await world.until('all nodes have the entry', () => holders() === 3);
  world.cluster.stopAll();
});
