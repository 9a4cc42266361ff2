import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

const VALUE = 'x'.repeat(2800);
const BYTES_PER_MS = 500;
const WRITERS = 180;
const TEST_MS = 3000;
/** The log takes all of the first writes at once, and so they reach the links together. */
const ROOMY_RING_BYTES = 4 << 20;

test('full links depose no leader, as heartbeats pass the appends that wait', async () => {
  const world = new StagedCluster(3, { nodes: 3, groups: 8 }, ROOMY_RING_BYTES);
  await world.start();
  const { cluster, scheduler } = world;
  // By then each partition has its preferred leader.
  await scheduler.runFor(3000);
  const { streams } = cluster.network;
  for (const from of cluster.names) {
    for (const to of cluster.names) if (from !== to) streams.setLink(from, to, { bytesPerMs: BYTES_PER_MS });
  }
  const elections = (): number =>
    cluster.hosts.flatMap((host) => world.groupsOf(host)).reduce((sum, { raft }) => sum + raft.electionsWon, 0);
  const before = elections();
  const leader = cluster.leaderOf(0)!;
  const [key] = world.keysOf(0, 1);
  let written = 0;
  let isOver = false;
  const write = async (): Promise<void> => {
    while (!isOver) {
      if ((await world.put(leader, key!, VALUE)) === 'ok') written++;
      await scheduler.sleep(20);
    }
  };
  for (let i = 0; i < WRITERS; i++) void write();
  await scheduler.runFor(TEST_MS);
  isOver = true;
  assert.equal(elections(), before);
  // Each follower got all of it.
  const possible = (TEST_MS * BYTES_PER_MS) / VALUE.length;
  assert.ok(written > possible / 2, `${written} writes, the link has room for ${possible}`);
  cluster.stopAll();
});
