import { Prng } from '../prng.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import { isMutation } from '../ports/sim-disk.ts';
import type { MemberId } from '../../src/replication/raft/entry.ts';
import type { ClientHistory } from './client-history.ts';
import type { PlannedFault } from './fault-plan.ts';
import { startCopies } from './faults/copied-volumes.ts';
import { damageTables } from './faults/damage-tables.ts';
import { cutPairs, joinAnew, askToLeave, restart, type Inflict } from './faults/inflict.ts';
import { loseTail, setDiskBack } from './faults/forgetful-disk.ts';
import { hangLog } from './faults/hanging-log.ts';
import { beginOutage, flipBesideDeadNode } from './faults/outage.ts';
import { pauseForLong } from './faults/outlasting-pause.ts';
import { slowDownLog, slowDownNode } from './faults/slow-node.ts';
import { readSlowly } from './faults/slow-reader.ts';
import { FlippedRecord } from './flipped-record.ts';
import type { Host } from './host.ts';
import type { Reached } from './reached.ts';
import { FINE_WEATHER } from './cluster-network.ts';
import type { SimCluster } from './sim-cluster.ts';
import type { Fault } from './swarm.ts';

const DAY_MS = 86_400_000;
/** The maximum size of a cluster that grows. */
const MAX_NODES = 9;

const LONGEST_BACKLOG_MS = 1000;

/** Most wall clocks are ahead until the fault ends. Their revision clocks then stay ahead of those of the other nodes. */
function jumpMostClocks(cluster: SimCluster, prng: Prng): () => void {
  const hosts = shuffled(prng, cluster.hosts).slice(0, (cluster.hosts.length >> 1) + 1);
  const jump = (jumpMs: number): void => {
    for (const { machine } of hosts) machine.clock.jumpWall(jumpMs);
    cluster.clocks.look();
  };
  const aheadMs = prng.pick([2, 5, 20]) * 60_000;
  jump(aheadMs);
  cluster.reached.count('most clocks ahead for a moment');
  return () => jump(-aheadMs);
}

/** The function that injects each fault. It returns a function that undoes the fault. */
const INFLICT: Partial<Record<Fault, Inflict>> = {
  kill: (cluster, prng) => stop(cluster, prng, 'exit'),
  'power-loss': (cluster, prng) => (prng.chance(0.5) ? stop(cluster, prng, 'power-loss') : failInAWrite(cluster, prng)),
  'all-power-loss': (cluster) => {
    const up = cluster.hosts.filter(({ isDown }) => !isDown);
    for (const host of up) cluster.kill(host, 'power-loss');
    return async () => {
      await Promise.all(up.map((host) => restart(cluster, host)));
    };
  },
  pause: (cluster, prng) => {
    const leader = cluster.leaderOf(0);
    const { machine, name } = prng.chance(0.5) && leader !== undefined ? leader : prng.pick([...cluster.hosts]);
    if (machine.events.isPaused) return null;
    machine.events.pause();
    return () => {
      machine.events.resume(prng.chance(0.5), prng.chance(0.5) ? prng : undefined);
      cluster.probe(name);
    };
  },
  split: (cluster, prng) => {
    const names = shuffled(prng, cluster.names);
    const size = prng.between(1, names.length - 1);
    return cutPairs(cluster, names.slice(0, size), names.slice(size));
  },
  'one-way-cut': (cluster, prng) => {
    const [from, to] = shuffled(prng, cluster.names) as [string, string];
    cluster.network.cut(from, to);
    return () => cluster.network.heal(from, to);
  },
  bridge: (cluster, prng) => {
    const [bridge, ...others] = shuffled(prng, cluster.names);
    const half = Math.ceil(others.length / 2);
    return bridge === undefined ? null : cutPairs(cluster, others.slice(0, half), others.slice(half));
  },
  'isolate-leader': (cluster, prng) => {
    const leader = cluster.leaderOf(0);
    if (leader === undefined) return null;
    const others = cluster.names.filter((name) => name !== leader.name);
    if (prng.chance(0.5)) return cutPairs(cluster, [leader.name], others);
    // The followers still hear the leader, so the leader itself must notice that it gets no replies.
    for (const other of others) cluster.network.cut(other, leader.name);
    return () => others.forEach((other) => cluster.network.heal(other, leader.name));
  },
  'packet-loss': ({ network }, prng) => {
    network.change({ lossProbability: prng.pick([0.02, 0.2]), duplicateProbability: prng.pick([0, 0.1]) });
    return () => network.change({ lossProbability: 0, duplicateProbability: 0 });
  },
  'slow-link': ({ network }, prng) => {
    network.change({ longestDelayMs: prng.pick([10, 100, 400]) });
    return () => network.change({ longestDelayMs: FINE_WEATHER.longestDelayMs });
  },
  'break-connections': (cluster, prng) => {
    const [a, b] = shuffled(prng, cluster.names) as [string, string];
    cluster.network.streams.breakConnections(a, b);
    return () => {};
  },
  'half-open': (cluster, prng) => {
    const [a, b] = shuffled(prng, cluster.names) as [string, string];
    cluster.network.forgetConnections(a, b);
    return () => {};
  },
  'narrow-link': (cluster, prng) => {
    const [from, to] = shuffled(prng, cluster.names) as [string, string];
    const streams = cluster.network.streams;
    // Bytes that are in flight when the link heals still arrive at the slow rate.
    const slowest = streams.windowBytes / LONGEST_BACKLOG_MS;
    streams.setLink(from, to, { bytesPerMs: Math.max(slowest, prng.pick([2, 20, 200])) });
    return () => streams.setLink(from, to, { bytesPerMs: Infinity });
  },
  'flipped-frame': (cluster, prng) => {
    const [from, to] = shuffled(prng, cluster.names) as [string, string];
    cluster.network.streams.setLink(from, to, { corruptionProbability: prng.pick([0.01, 0.3]) });
    return () => cluster.network.streams.setLink(from, to, { corruptionProbability: 0 });
  },
  'clock-jump': (cluster, prng) => {
    // Two nodes can't tell which clock is right when both are wrong.
    const isSmall = cluster.names.length <= 2;
    const host = isSmall ? (cluster.wrongClock ??= prng.pick([...cluster.hosts])) : prng.pick([...cluster.hosts]);
    const jumpMs = prng.pick([-DAY_MS, -5000, -200, 200, 5000, DAY_MS]);
    if (!isSmall && jumpMs === 200) return jumpMostClocks(cluster, prng);
    // A single node follows its own clock, and deduplicates retried writes for only 25 hours.
    const isTooFar = jumpMs === DAY_MS && cluster.names.length === 1 && cluster.hasLeapt;
    if (jumpMs === DAY_MS) cluster.hasLeapt = true;
    host.machine.clock.jumpWall(isTooFar ? 5000 : jumpMs);
    cluster.clocks.look();
    if (isSmall)
      cluster.reached.count(cluster.names.length === 1 ? 'wrong clock of the only node' : 'one wrong clock of two');
    return () => {};
  },
  'clock-drift': (cluster, prng) => {
    const { clock } = prng.pick([...cluster.hosts]).machine;
    clock.drift(prng.pick([0.5, 0.9, 1.1, 2]));
    return () => clock.drift(1);
  },
  'disk-full': (cluster, prng) => {
    const host = prng.pick([...cluster.hosts]);
    host.mayFail = true;
    const { disk } = host.machine;
    // Below zero, freed space does not come back, as on ext4 after root has filled it.
    disk.capacityBytes = disk.usedBytes + prng.pick([-200_000, 0, 5000, 100_000]);
    // After a restart, the host's new machine has inherited the reduced capacity.
    return () => void (host.machine.disk.capacityBytes = Infinity);
  },
  'disk-error': (cluster, prng) => {
    const host = prng.pick([...cluster.hosts]);
    host.mayFail = true;
    const operation = prng.pick(['sync', 'write'] as const);
    host.machine.disk.inject({ operation, code: 'EIO', path: /\/log\//, nth: prng.between(1, 20) });
    return () => host.machine.disk.heal();
  },
  'slow-log': (cluster, prng) => slowDownLog(prng.pick([...cluster.hosts]), prng.pick([50, 300, 1000])),
  'flipped-disk-byte': (cluster, prng) => {
    // Only one disk may lose data, because Raft cannot recover what two of three disks have lost. After a node has
    // left, there may be only two voters.
    if (cluster.hasLostDisk || !cluster.hasAllVoters) return null;
    const host = (cluster.damaged ??= prng.pick([...cluster.hosts]));
    if (host.isDown || host.flipped !== null) return null;
    cluster.kill(host, 'exit');
    const { disk } = host.machine;
    host.flipped = prng.chance(0.5) ? FlippedRecord.in(disk, prng) : FlippedRecord.inNeighbours(disk, prng);
    return () => restart(cluster, host);
  },
  'leader-transfer': (cluster, prng) => {
    const leader = cluster.leaderOf(0);
    const raft = leader?.running?.node.host.groups[0]?.raft;
    const heir = raft?.progress.find(({ caughtUp }) => caughtUp);
    if (heir === undefined) return null;
    raft!.transferLeadership(heir.id);
    // The transferee is paused before it can take over.
    const events = cluster.hosts.find(({ name }) => name === heir.nodeId)?.machine.events;
    if (events === undefined || events.isPaused || prng.chance(0.5)) return () => {};
    events.pause();
    return () => events.resume(prng.chance(0.5));
  },
  // A node joins, is removed, or comes back with an empty disk.
  'node-change': (cluster, prng) => {
    const { hosts } = cluster;
    const running = hosts.filter(({ running: life }) => life !== null);
    // With fewer than three nodes a group has a single voter, which follows its own clock.
    const canShrink = running.length > 3 && hosts.filter(({ isLeaving }) => !isLeaving).length > 3;
    const kind = prng.pick(canShrink ? (['add', 'remove', 'lose-disk'] as const) : (['add'] as const));
    if (kind === 'add') {
      if (hosts.length >= MAX_NODES || running.length === 0) return null;
      const host = cluster.add(`n${cluster.nextNumber()}`);
      void restart(cluster, host);
      return () => {};
    }
    const host = prng.pick(running);
    if (kind === 'remove') {
      void askToLeave(cluster, host);
      return () => {};
    }
    // Only one disk may lose data in a run.
    if (cluster.damaged !== null || cluster.hasLostDisk || !cluster.isSafeWithout(host)) return null;
    cluster.hasLostDisk = true;
    host.isLeaving = true;
    cluster.loseDisk(host);
    return () => joinAnew(cluster, host);
  },
  'hanging-log': hangLog,
  'slow-node': slowDownNode,
  outage: beginOutage,
  'lost-log-tail': loseTail,
  'disk-set-back': setDiskBack,
  'flipped-byte-beside-dead-node': flipBesideDeadNode,
  'flipped-table-byte': damageTables,
  'slow-reader': readSlowly,
  'copied-volumes': startCopies,
  'long-pause': pauseForLong,
  // A voter becomes a learner, and then a voter again.
  membership: (cluster, prng) => {
    // With one voter fewer, the group may need the vote of a damaged replica to elect the leader that would repair it.
    // Or one of the two remaining voters may just have lost its disk.
    if (cluster.damaged !== null || cluster.hasLostDisk) return null;
    // This fault bypasses the rebalancer, which leaves a sealed partition alone.
    if (cluster.isSwitching) return null;
    const partition = prng.below(cluster.groups);
    const raft = cluster.leaderOf(partition)?.running?.node.host.groups[partition]!.raft;
    // A single voter follows its own clock, whatever others show.
    if (raft === undefined || raft.configuration.voters.length < 3) return null;
    const member = prng.pick([...raft.configuration.voters]);
    if (typeof raft.proposeConfig({ demote: [member] }, raft.configurationIndex) === 'string') return null;
    return () => promote(cluster, partition, member);
  },
};

const PROMOTION_TRIES = 50;
const PROMOTION_MS = 40;

/** Asks the leader until it accepts. Other faults may prevent that. */
async function promote(cluster: SimCluster, partition: number, member: MemberId): Promise<void> {
  for (let i = 0; i < PROMOTION_TRIES; i++) {
    const raft = cluster.leaderOf(partition)?.running?.node.host.groups[partition]!.raft;
    const isLearner = raft?.configuration.member(member)?.incoming === 'learner';
    if (isLearner && !cluster.isSwitching) raft?.proposeConfig({ promote: [member] }, raft.configurationIndex);
    if (!isLearner && raft?.configuration.joint === false) return;
    await cluster.hosts[0]!.machine.scheduler.sleep(PROMOTION_MS);
  }
}

/** The host whose process or power fails. */
function victim({ hosts, lastReplaced }: SimCluster, prng: Prng): Host {
  const any = prng.pick([...hosts]);
  return prng.chance(0.5) ? (lastReplaced ?? any) : any;
}

function stop(cluster: SimCluster, prng: Prng, end: 'exit' | 'power-loss'): (() => Promise<void>) | null {
  const host = victim(cluster, prng);
  if (host.isDown) return null;
  cluster.kill(host, end);
  return () => restart(cluster, host);
}

/**
 * The power fails in the middle of one of the next operations of the disk: writes are torn, syncs
 * half done.
 */
function failInAWrite(cluster: SimCluster, prng: Prng): (() => Promise<void>) | null {
  const host = victim(cluster, prng);
  if (host.isDown) return null;
  const { machine } = host;
  let left = prng.between(1, 20);
  const isLogOnly = prng.chance(0.7);
  machine.disk.onOperation = (operation, path) => {
    if (!isMutation(operation) || (isLogOnly && !path.includes('/log/')) || --left !== 0) return;
    machine.disk.powerOff();
    machine.scheduler.schedule(0, () => {
      if (host.machine === machine) cluster.kill(host, 'power-loss');
    });
  };
  return () => {
    machine.disk.onOperation = undefined;
    return restart(cluster, host);
  };
}

function shuffled<T>(prng: Prng, items: readonly T[]): T[] {
  const left = [...items];
  return items.map(() => left.splice(prng.below(left.length), 1)[0]!);
}

/** The faults that lose data on a disk. Within a run, they all hit the same node. */
export const DAMAGES = [
  'flipped-disk-byte',
  'flipped-byte-beside-dead-node',
  'flipped-table-byte',
  'lost-log-tail',
  'disk-set-back',
] as const satisfies readonly Fault[];

/** Injects the planned faults. Resolves when all are undone. */
export async function inflict(
  cluster: SimCluster,
  scheduler: Scheduler,
  plan: readonly PlannedFault<Fault>[],
  reached: Reached,
  history: ClientHistory,
): Promise<void> {
  const started = scheduler.nowMs;
  await Promise.all(
    plan.map(async ({ atMs, fault, durationMs, dice }) => {
      await scheduler.sleep(started + atMs - scheduler.nowMs);
      const undo = INFLICT[fault]?.(cluster, new Prng(dice), history) ?? null;
      if (undo === null) return;
      reached.count(`fault ${fault}`);
      await scheduler.sleep(durationMs);
      await undo();
    }),
  );
}
