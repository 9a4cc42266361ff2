// The simulator's standing checks verify the guarantees that must hold even while a fault lasts. Most tests here inject
// one fault twice: the checks must accept the correct code, and must report a violation with a planted bug.

import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import type { Host } from '../../../../sim/cluster/host.ts';
import { plantMutations, type Mutation } from '../../../../src/base/mutations.ts';
import { Prng } from '../../../../sim/prng.ts';
import { ClientHistory } from '../../../../sim/cluster/client-history.ts';
import { Reached } from '../../../../sim/cluster/reached.ts';
import { StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import { drawSwarm, type Swarm } from '../../../../sim/cluster/swarm.ts';
import { Workload } from '../../../../sim/cluster/workload.ts';
import { StandingChecks, StandingViolation } from '../../../../sim/cluster/standing/standing-checks.ts';

const MAX_TRIES = 20;

afterEach(() => plantMutations([]));

/** A cluster under standing checks. Only the test causes faults. */
class CheckedCluster extends StagedCluster {
  startChecks(): void {
    const { cluster, scheduler } = this;
    const prng = new Prng(1);
    const workload = new Workload({
      prng,
      shape: { ...drawSwarm(prng).workload, longestValueBytes: 0 },
      history: new ClientHistory(() => scheduler.nowMs),
      reached: new Reached(),
      sleep: (ms) => scheduler.sleep(ms),
      nowMs: () => scheduler.nowMs,
    });
    void new StandingChecks({ cluster, scheduler, workload, plan: [], reached: new Reached(), onProbe: () => {} });
  }

  othersThan(host: Host): [Host, Host] {
    return this.cluster.hosts.filter((each) => each !== host) as [Host, Host];
  }

  /** Drops all messages from `sender` to `receiver`. The other direction still works. */
  deafen(receiver: Host, sender: Host): void {
    this.cluster.network.cut(sender.name, receiver.name);
  }
}

/** Runs three nodes for 8 seconds after the fault. Returns the violation that the checks report, or null. */
async function violationAfter(
  injectFault: (world: CheckedCluster, leader: Host) => void | Promise<void>,
  shape: Partial<Swarm> = {},
  bug: Mutation | null = null,
): Promise<string | null> {
  plantMutations(bug === null ? [] : [bug]);
  const world = new CheckedCluster(1, { nodes: 3, groups: 1, hasMessageFaults: true, ...shape });
  world.startChecks();
  await world.start();
  // By then the partition has its preferred leader, and the checks regard all nodes as healthy.
  await world.scheduler.runFor(6000);
  try {
    await injectFault(world, world.cluster.leaderOf(0)!);
    await world.scheduler.runFor(8000);
    return null;
  } catch (error) {
    if (error instanceof StandingViolation) return error.message;
    throw error;
  } finally {
    world.cluster.stopAll();
  }
}

test('Rule recovery-within-5-s while a fault lasts: a leader that hears nobody steps down', async () => {
  const deafLeader = (world: CheckedCluster, leader: Host): void => {
    for (const other of world.othersThan(leader)) world.deafen(leader, other);
  };
  assert.equal(await violationAfter(deafLeader), null);
  assert.match(
    (await violationAfter(deafLeader, {}, 'raft-check-quorum-skipped')) ?? '',
    /partition 0 took no write from/,
  );
});

test('Rule recovery-within-5-s while a fault lasts: a leader cancels the transfer to a paused successor', async () => {
  const pausedSuccessor = (world: CheckedCluster, leader: Host): void => {
    const { raft } = world.group(leader, 0);
    const [successor] = world.othersThan(leader);
    assert.equal(raft.transferLeadership(raft.progress.find(({ nodeId }) => nodeId === successor.name)!.id), null);
    successor.machine.events.pause();
  };
  assert.equal(await violationAfter(pausedSuccessor), null);
  assert.match(
    (await violationAfter(pausedSuccessor, {}, 'raft-transfer-never-ends')) ?? '',
    /took no write .* hands over/,
  );
});

test('the checks require no availability while a majority is paused', async () => {
  const twoPaused = (world: CheckedCluster, leader: Host): void => {
    for (const other of world.othersThan(leader)) other.machine.events.pause();
  };
  assert.equal(await violationAfter(twoPaused), null);
});

test('Rule pre-vote-and-check-quorum: a follower that hears only the other follower does not depose the leader', async () => {
  const cutFollower = async (world: CheckedCluster, leader: Host): Promise<void> => {
    const [one, other] = world.othersThan(leader);
    // The cut follows a write at once, so that the follower campaigns with a complete log.
    const { lastIndex } = world.group(leader, 0).raft;
    const hasMore = (host: Host): boolean => world.group(host, 0).appliedIndex > lastIndex;
    await world.until('all have the next write', () => world.cluster.hosts.every(hasMore));
    world.cutOff(one, [other]);
  };
  assert.equal(await violationAfter(cutFollower), null);
  // The same node may lead the meta group, and lose that group first.
  assert.match(
    (await violationAfter(cutFollower, {}, 'raft-lease-ignored')) ?? '',
    /Rule pre-vote-and-check-quorum: group [01]: /,
  );
});

test('a leader may be replaced if its successor crashes before it is elected', async () => {
  const crashingSuccessors = async (world: CheckedCluster): Promise<void> => {
    const { cluster, scheduler } = world;
    // Either the old leader or the third member is elected then, by chance.
    for (let tries = 0; tries < MAX_TRIES; tries++) {
      const leader = cluster.leaderOf(0)!;
      const { raft } = world.group(leader, 0);
      const [successor, other] = world.othersThan(leader);
      // The successor cannot store its own vote, so it never requests other votes.
      successor.logWriteMs = 1e9;
      assert.equal(raft.transferLeadership(raft.progress.find(({ nodeId }) => nodeId === successor.name)!.id), null);
      await world.until('the leader meets the later term of its successor', () => raft.role !== 'leader');
      cluster.kill(successor, 'exit');
      await world.until('somebody leads', () => cluster.isWhole);
      if (cluster.leaderOf(0) === other) return;
      cluster.healAll();
      await world.run(cluster.start(successor));
      await scheduler.runFor(2000);
    }
    assert.fail('the third member was never elected');
  };
  assert.equal(await violationAfter(crashingSuccessors), null);
});

test('Rule unable-leader-steps-down: a member that a leader can talk to is not probed for ever', async () => {
  const followerBehindNewLeader = async (world: CheckedCluster, leader: Host): Promise<void> => {
    const [follower] = world.othersThan(leader);
    world.cutOff(follower);
    const [key] = world.keysOf(0, 1);
    for (let i = 0; i < 5; i++) assert.equal(await world.run(world.put(leader, key!, `v${i}`)), 'ok');
    world.cluster.kill(leader, 'exit');
    await world.run(world.cluster.start(leader));
    await world.until('somebody leads again', () => world.cluster.isWhole);
    world.cluster.healAll();
  };
  const shape = { hasMessageFaults: false } as const;
  assert.equal(await violationAfter(followerBehindNewLeader, shape), null);
  const found = await violationAfter(followerBehindNewLeader, shape, 'raft-conflict-stuck');
  assert.match(found ?? '', /has been probing n\d for \d{4} ms/);
});

test('a leader rejects writes when too many wait for the disks of its followers', async () => {
  const hangingDisks = async (world: CheckedCluster, leader: Host): Promise<void> => {
    for (const other of world.othersThan(leader)) other.logWriteMs = 1e9;
    const [key] = world.keysOf(0, 1);
    for (let i = 0; i < 120; i++) {
      void world.put(leader, key!, 'x'.repeat(12_000));
      await world.scheduler.runFor(10);
    }
  };
  assert.equal(await violationAfter(hangingDisks), null);
  assert.match(
    (await violationAfter(hangingDisks, {}, 'cluster-uncommitted-unbounded')) ?? '',
    /bytes wait for a quorum/,
  );
});

test('Rule recycled-bytes-stay-dead: the log does not grow beyond what flushes need, even if entries of a leader never commit', async () => {
  const uncommittedWrites = async (world: CheckedCluster, leader: Host): Promise<void> => {
    const [quiet] = world.keysOf(0, 1);
    const [busy] = world.keysOf(1, 1);
    world.cutOff(leader);
    for (let i = 0; i < 60; i++) void world.put(leader, quiet!, 'in vain');
    await world.scheduler.runFor(3000);
    world.cluster.healAll();
    await world.until('every partition has a leader', () => world.cluster.isWhole);
    for (let i = 0; i < 100; i++) {
      assert.equal(await world.run(world.put(world.cluster.leaderOf(1)!, busy!, 'x'.repeat(12_000))), 'ok');
    }
  };
  const shape = { groups: 2, hasMessageFaults: false } as const;
  assert.equal(await violationAfter(uncommittedWrites, shape), null);
  assert.match((await violationAfter(uncommittedWrites, shape, 'cluster-tail-kept')) ?? '', /its log has \d+ segments/);
});
