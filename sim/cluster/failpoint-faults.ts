import type { Prng } from '../prng.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import { restart } from './faults/inflict.ts';
import { DEFAULT_LOG_WRITE_MS, type Host } from './host.ts';
import type { SimCluster } from './sim-cluster.ts';

export interface FaultWorld {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
}

/**
 * A fault that hits a node at a failpoint. Resolves when the fault is undone, which takes at most `leftMs` plus the
 * time of a restart.
 */
export type FailpointFault = (world: FaultWorld, host: Host, prng: Prng, leftMs: number) => Promise<void>;

/** Around an election time-out (100 to 200 ms) in the simulator, and well beyond it. */
const OUTAGES_MS = [20, 300, 1000];
const LONGEST_DOWN_MS = 500;
/**
 * Delays before a power loss. Messages that were sent by then still arrive, and writes that were not synced are lost.
 */
const SOON_MS = [0.5, 5, 30];
const SLOW_WRITES_MS = [20, 200];
/** How far behind clocks may be after a power cut. */
const BEHIND_MS = [0, 200, 5000];
const POLL_INTERVAL_MS = 3;
/** How long a replaced leader still believes that it leads. This is shorter than an election timeout. */
const SHORT_REIGN_MS = 40;
const LONGEST_REIGN_MS = 1000;

/** The process exits at the failpoint. */
export const exit: FailpointFault = (world, host, prng, leftMs) => end(world, host, 'exit', prng, leftMs);

export const losePower: FailpointFault = (world, host, prng, leftMs) => end(world, host, 'power-loss', prng, leftMs);

/** The power fails a little later. */
export const losePowerSoon: FailpointFault = async (world, host, prng, leftMs) => {
  const { machine } = host;
  await world.scheduler.sleep(Math.min(leftMs, prng.unit() * prng.pick(SOON_MS)));
  if (host.machine === machine) await end(world, host, 'power-loss', prng, leftMs);
};

/** The log's writes take long from now on, and the power fails while one is in progress. */
const losePowerBehindSlowWrites: FailpointFault = async (world, host, prng, leftMs) => {
  const { machine } = host;
  const writeMs = prng.pick(SLOW_WRITES_MS);
  host.logWriteMs = writeMs;
  await world.scheduler.sleep(Math.min(leftMs, prng.unit() * writeMs));
  host.logWriteMs = DEFAULT_LOG_WRITE_MS;
  if (host.machine === machine) await end(world, host, 'power-loss', prng, leftMs);
};

/**
 * Pauses the process after this event. When it resumes, it reads the calls of clients together with the messages of its
 * peers.
 */
export const pause: FailpointFault = async ({ cluster, scheduler }, host, prng, leftMs) => {
  const { events } = host.machine;
  if (events.isPaused) return;
  const pauseMs = Math.min(leftMs, prng.unit() * prng.pick(OUTAGES_MS));
  events.pause();
  cluster.probe(host.name, pauseMs);
  await scheduler.sleep(pauseMs);
  events.resume(prng.chance(0.5), prng.chance(0.5) ? prng : undefined);
};

/**
 * Cuts the links from the node to the others, or to one of them. In half of the cases it hears
 * nothing from them either.
 */
export const cutOff: FailpointFault = async ({ cluster, scheduler }, host, prng, leftMs) => {
  const { network, names } = cluster;
  const all = names.filter((name) => name !== host.name);
  if (all.length === 0) return;
  const others = prng.chance(0.5) ? all : [prng.pick(all)];
  const isDeaf = prng.chance(0.5);
  for (const other of others) {
    network.cut(host.name, other);
    if (isDeaf) network.cut(other, host.name);
  }
  const outageMs = Math.min(leftMs, prng.unit() * prng.pick(OUTAGES_MS));
  cluster.probe(host.name, outageMs);
  await scheduler.sleep(outageMs);
  for (const other of others) {
    network.heal(host.name, other);
    if (isDeaf) network.heal(other, host.name);
  }
};

/** The next timer that the process sets fires late. */
const delayTimer: FailpointFault = (_world, host, prng, leftMs) => {
  host.machine.clock.delayNextTimer(Math.min(leftMs, prng.unit() * prng.pick(OUTAGES_MS)));
  return Promise.resolve();
};

/** All machines lose power, and their clocks are behind when they are back. */
export const loseAllPower: FailpointFault = async ({ cluster, scheduler }, _host, prng, leftMs) => {
  const behindMs = prng.pick(BEHIND_MS);
  const up = cluster.hosts.filter(({ isDown }) => !isDown);
  for (const host of up) {
    cluster.kill(host, 'power-loss');
    host.machine.clock.jumpWall(-behindMs);
  }
  cluster.clocks.look();
  await scheduler.sleep(Math.min(leftMs, prng.unit() * LONGEST_DOWN_MS));
  await Promise.all(up.map((host) => restart(cluster, host)));
};

/**
 * Pauses a leader until another node is elected. The old leader resumes cut off from its peers, and answers clients
 * without knowing that it was replaced. A moment later it gets the leadership back.
 */
const depose: FailpointFault = async ({ cluster, scheduler }, _host, prng, leftMs) => {
  const partition = prng.below(cluster.groups);
  const untilMs = scheduler.nowMs + Math.min(leftMs, LONGEST_REIGN_MS);
  const restMs = (): number => Math.max(0, untilMs - scheduler.nowMs);
  // Scans wait behind a write that does not commit, so half of the runs wait until there is none.
  // In the others leadership comes back while many writes are open.
  const isIdle = prng.chance(0.5);
  while (isIdle && !hasCommittedAll(cluster, partition) && restMs() > 0) await scheduler.sleep(1);
  const former = cluster.leaderOf(partition);
  if (former === undefined || former.machine.events.isPaused) return;
  const others = cluster.names.filter((name) => name !== former.name);
  for (const other of others) cutLinks(cluster, former.name, other);
  const { events } = former.machine;
  events.pause();
  const heir = (): Host | undefined => cluster.hosts.find((other) => other !== former && leads(other, partition));
  while (heir() === undefined && restMs() > 0) await scheduler.sleep(POLL_INTERVAL_MS);
  await scheduler.sleep(Math.min(restMs(), prng.unit() * SHORT_REIGN_MS));
  cluster.probe(former.name, POLL_INTERVAL_MS);
  cluster.probe(former.name, POLL_INTERVAL_MS);
  await scheduler.sleep(POLL_INTERVAL_MS);
  events.resume(false, prng);
  await scheduler.sleep(Math.min(restMs(), SHORT_REIGN_MS));
  for (const other of others) healLinks(cluster, former.name, other);
  // The former leader believes that it leads until it hears from its successor.
  for (let reigning = heir(); reigning !== undefined && restMs() > 0; reigning = heir()) {
    const raft = reigning.running!.node.host.groups[partition]!.raft;
    const member = raft.progress.find(({ nodeId }) => nodeId === former.name);
    if (member !== undefined) raft.transferLeadership(member.id);
    await scheduler.sleep(POLL_INTERVAL_MS);
  }
  cluster.probe(former.name, POLL_INTERVAL_MS);
};

export const FAILPOINT_FAULTS: readonly FailpointFault[] = [
  exit,
  losePower,
  losePowerSoon,
  losePowerBehindSlowWrites,
  pause,
  cutOff,
  delayTimer,
  loseAllPower,
  depose,
];

async function end(
  { cluster, scheduler }: FaultWorld,
  host: Host,
  how: 'exit' | 'power-loss',
  prng: Prng,
  leftMs: number,
): Promise<void> {
  cluster.kill(host, how);
  await scheduler.sleep(Math.min(leftMs, prng.unit() * LONGEST_DOWN_MS));
  await restart(cluster, host);
}

function leads(host: Host, partition: number): boolean {
  return host.running?.node.host.groups[partition]?.isServing === true;
}

function hasCommittedAll(cluster: SimCluster, partition: number): boolean {
  const raft = cluster.leaderOf(partition)?.running?.node.host.groups[partition]!.raft;
  return raft !== undefined && raft.commitIndex === raft.lastIndex;
}

function cutLinks({ network }: SimCluster, a: string, b: string): void {
  network.cut(a, b);
  network.cut(b, a);
}

function healLinks({ network }: SimCluster, a: string, b: string): void {
  network.heal(a, b);
  network.heal(b, a);
}
