import type { Prng } from '../prng.ts';

/** Everything that may go wrong. */
export const FAULTS = [
  'kill',
  'power-loss',
  'all-power-loss',
  'pause',
  'split',
  'one-way-cut',
  'bridge',
  'isolate-leader',
  'break-connections',
  'half-open',
  'slow-link',
  'packet-loss',
  'narrow-link',
  'flipped-frame',
  'clock-jump',
  'clock-drift',
  'disk-full',
  'disk-error',
  'slow-log',
  'flipped-disk-byte',
  'leader-transfer',
  'membership',
  'node-change',
  'hanging-log',
  'outage',
  'lost-log-tail',
  'disk-set-back',
  'flipped-byte-beside-dead-node',
  'flipped-table-byte',
  'slow-reader',
  'long-pause',
  'slow-node',
  'copied-volumes',
] as const;

export type Fault = (typeof FAULTS)[number];

export const CALLS = [
  'get',
  'put',
  'conditional-put',
  'delete',
  'conditional-delete',
  'batch',
  'scan',
  'past-scan',
  'stale-get',
] as const;

/** Calls on several keys at once. */
export const TRANSACTION_CALLS = ['transaction', 'dependent-write', 'read-transaction'] as const;

export type CallKind = (typeof CALLS)[number] | (typeof TRANSACTION_CALLS)[number];

/** With this value, lagging followers get snapshots although the log has their entries (faults/hidden-entries.ts). */
export const MIN_KEPT_ENTRIES = 5;

/** Runs with more partitions get larger limits and fewer calls. */
export const MAX_FEW_GROUPS = 8;

/** These limits are so small that flushes, new segments, snapshots and full windows occur constantly. */
export interface SwarmLimits {
  readonly memtableSizeBytes: number;
  readonly logSegmentSizeBytes: number;
  /** About this many applied entries stay in memory for followers that are behind. */
  readonly snapshotAfterEntries: number;
  /** The limit on unacknowledged appends to one follower. */
  readonly inFlightBytes: number;
  readonly sendQueueBytes: number;
  readonly windowBytes: number;
  readonly entriesPerMessage: number;
  readonly historyWindowMs: number;
  /** The limit on requests to one node, from one node, or waiting for a leader. Further requests are rejected. */
  readonly requestsUnderWay: number;
  /** How long leaders defer nothing after a read on another node. Default: as in production. */
  readonly readersStayMs?: number;
  /** Default: as in production. */
  readonly snapshotChunkBytes?: number;
  /** The log that is retained for lagging members however small the tables are. Default: as in production. */
  readonly minKeptLogBytes?: number;
}

export interface WorkloadShape {
  readonly clients: number;
  readonly keys: number;
  /** The relative frequency of each kind of call. Omitted kinds never occur. */
  readonly calls: ReadonlyMap<CallKind, number>;
  /** The share of calls that go to one key. */
  readonly hotShare: number;
  readonly longestPauseMs: number;
  /** Whether there are times in which nobody writes. */
  readonly lulls: boolean;
  readonly longestBatch: number;
  readonly longestValueBytes: number;
  /** The share of puts with a ttl. */
  readonly ttlShare: number;
}

export interface Swarm {
  readonly nodes: number;
  readonly groups: number;
  /** A split sends the seals of all partitions in one request, which the links must be able to carry. */
  readonly sealsBytes?: number;
  /** The number of nodes that store each group. */
  readonly replicationFactor: number;
  /** Single Raft messages are dropped, duplicated and reordered, in addition to the faults of whole connections. */
  readonly hasMessageFaults: boolean;
  readonly faults: ReadonlySet<Fault>;
  /** The mean time between two faults. */
  readonly faultEveryMs: number;
  readonly limits: SwarmLimits;
  readonly workload: WorkloadShape;
}

/**
 * One seed's configuration. Each leaves out about half of the faults and some kinds of calls (Groce et al., "Swarm
 * testing"). If all were enabled, the frequent ones would hide states that only a small combination reaches.
 */
export function drawSwarm(prng: Prng): Swarm {
  const nodes = prng.chance(0.8) ? 3 : 5;
  const groups = prng.pick([1, 1, 2, 4, 8]);
  const hasMessageFaults = prng.chance(0.4);
  // Faults have their own generator, so that adding a kind of fault does not change the rest of a seed's run.
  const faultDice = prng.fork();
  const faults = new Set(FAULTS.filter(() => faultDice.chance(0.5)));
  return {
    nodes,
    groups,
    // A node can leave only if a spare node can take its replicas.
    replicationFactor: hasMessageFaults && !faults.has('node-change') ? nodes : 3,
    hasMessageFaults,
    faults,
    faultEveryMs: prng.pick([100, 400, 1000, 3000]),
    limits: {
      memtableSizeBytes: prng.pick([16, 64, 256]) * 1024,
      logSegmentSizeBytes: prng.pick([32, 64, 256]) * 1024,
      snapshotAfterEntries: prng.pick([MIN_KEPT_ENTRIES, 20, 100, 10_000]),
      // A transfer resumes between small chunks, and only a large chunk arrives in several pieces.
      snapshotChunkBytes: faultDice.pick([2048, 2048, 256 * 1024]),
      inFlightBytes: prng.pick([200, 2000, 1 << 20]),
      sendQueueBytes: prng.pick([0, 0, 1 << 20]),
      windowBytes: prng.pick([500, 5000, 65_536]),
      entriesPerMessage: prng.pick([1, 3, 100]),
      historyWindowMs: prng.pick([0, 200, 600_000]),
      requestsUnderWay: prng.pick([2, 16, 16_384]),
    },
    workload: drawWorkload(prng),
  };
}

const SEAL_BYTES = 256;

/**
 * The small limits suit a few groups. Many groups would fill the links, and many log segments during one flush.
 * `maxGroups` is the count after all splits.
 */
export function withPartitions(swarm: Swarm, groups = swarm.groups, maxGroups = groups): Swarm {
  if (maxGroups <= MAX_FEW_GROUPS) return { ...swarm, groups };
  const links = { sendQueueBytes: 1 << 20, windowBytes: 1 << 16, requestsUnderWay: 16_384 };
  const seals = maxGroups > groups && { sealsBytes: (maxGroups / 2) * SEAL_BYTES };
  return { ...swarm, groups, ...seals, limits: { ...swarm.limits, ...links, logSegmentSizeBytes: 256 * 1024 } };
}

function drawWorkload(prng: Prng): WorkloadShape {
  const calls = new Map<CallKind, number>();
  for (const kind of CALLS) if (prng.chance(0.7)) calls.set(kind, prng.between(1, 5));
  // The checkers need at least one kind of read and one kind of write.
  if (!calls.has('put') && !calls.has('batch')) calls.set('put', 3);
  if (!calls.has('get') && !calls.has('scan')) calls.set('get', 3);
  return {
    clients: prng.pick([1, 3, 8, 16]),
    keys: prng.pick([1, 3, 8, 30]),
    calls,
    hotShare: prng.pick([0, 0.3, 0.9]),
    longestPauseMs: prng.pick([0, 10, 60]),
    longestBatch: prng.pick([1, 4, 12]),
    longestValueBytes: prng.pick([0, 100, 3000]),
    lulls: prng.chance(0.3),
    ttlShare: prng.pick([0, 0, 0.1, 0.5]),
  };
}

/**
 * Adds transactions to the calls of more than half of the seeds. `prng` is their own, so that the
 * rest of a seed's run is drawn as without them.
 */
export function withTransactions(shape: WorkloadShape, prng: Prng): WorkloadShape {
  if (prng.chance(0.4)) return shape;
  const calls = new Map(shape.calls);
  for (const kind of TRANSACTION_CALLS) if (prng.chance(0.7)) calls.set(kind, prng.between(1, 5));
  return { ...shape, calls };
}

/** A workload, mostly of transactions, whose clients contend for a few keys in several partitions. */
export function mostlyTransactions(shape: WorkloadShape, prng: Prng): WorkloadShape {
  const calls = new Map<CallKind, number>([
    ['get', 3],
    ['put', 2],
    ['scan', 1],
  ]);
  for (const kind of TRANSACTION_CALLS) calls.set(kind, prng.between(2, 6));
  return {
    ...shape,
    calls,
    clients: prng.pick([3, 8]),
    keys: prng.pick([8, 30]),
    hotShare: prng.pick([0, 0.3]),
    ttlShare: prng.pick([0, 0.3]),
  };
}
