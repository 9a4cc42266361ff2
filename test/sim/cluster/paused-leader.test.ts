import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { holdsUnlike } from '../../base/holds-unlike.ts';
import { areLevel, checkSameState } from '../../../sim/cluster/same-state.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

/**
 * A leader appends a write that reaches nobody. Its process stands still while another node leads.
 * When it goes on, it reads at once all that the next leader has sent: an entry in the place of its
 * own, and that this one is committed. Then its power fails.
 */
async function replaceEntryOfPausedLeader(seed: number): Promise<void> {
  const world = new StagedCluster(seed, { nodes: 3, groups: 1 });
  await world.start();
  const { cluster, scheduler } = world;
  const paused = cluster.leaderOf(0)!;
  const { raft } = world.group(paused, 0);
  world.cutOff(paused);
  void world.put(paused, 'lost', 'in vain');
  const { lastIndex, term } = raft;
  await world.until('the write is on its disk', () => raft.durableIndex === lastIndex);
  paused.machine.events.pause();
  const next = (): Host | undefined => cluster.hosts.find((host) => host !== paused && world.group(host, 0).isServing);
  await world.until('another node leads', () => next() !== undefined);
  assert.equal(await world.run(world.put(next()!, 'kept', 'answered')), 'ok');
  cluster.network.healAll();
  // Until the connections have sent again what was lost.
  await scheduler.runFor(500);
  paused.machine.events.resume(false);
  const isReplaced = (): boolean => raft.termAt(lastIndex) > term && raft.durableIndex >= lastIndex;
  await world.until('its disk has the entry of the next leader', isReplaced);
  cluster.kill(paused, 'power-loss');
  await world.run(cluster.start(paused));
  await world.until('all nodes have applied the same entries', () => areLevel(cluster));
  await world.run(checkSameState(cluster, ['lost', 'kept']));
  cluster.stopAll();
}

/** Only some schedules deliver the entry and its commit index in the same turn. */
async function replaceInSeveralSchedules(): Promise<void> {
  for (let seed = 1; seed <= 4; seed++) await replaceEntryOfPausedLeader(seed);
}

test('a start does not apply an entry that another leader has replaced', () =>
  holdsUnlike('cluster-commit-before-entries', replaceInSeveralSchedules, /state machine safety/));
