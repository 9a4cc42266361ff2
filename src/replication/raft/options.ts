import type { ConfigurationAt } from './membership.ts';
import type { Entry, MemberId } from './entry.ts';
import type { Pacing } from './pacing.ts';
import type { LogStart } from './raft-log.ts';
import type { UncommittedBytes } from './uncommitted-bytes.ts';

/**
 * What the host provides to a core. The functions return at once and change nothing in the core.
 */
export interface RaftEnvironment {
  /** A uniform integer in [0, bound). */
  random(bound: number): number;
  /** The node's hybrid logical clock. Never goes backwards while the node runs. */
  clock(): number;
  /**
   * The highest timestamp that a read relies on (`raiseClock`) or an entry has. Later revisions are
   * above.
   */
  promisedClock(): number;
  /** This node's wall clock, which may be wrong. Leaders use it to find clocks that are far off. */
  wallClock(): number;
  /** The highest timestamp that the clock can't fall below after a restart. */
  durableClock(): number;
  /** Keeps the clock at or above `timestamp` from now on, because a read relies on that timestamp. */
  raiseClock(timestamp: number): void;
  /** A revision above `above` and the clock, for an entry that the core of `group` itself appends. */
  nextRevision(above: number, group: number): number;
  /**
   * The ReadIndex round of this loop turn: the same for all groups until the host has collected
   * their `ready()`, then a higher one. A data directory must never use a token twice, also after a
   * restart, so begin at a random one, for example.
   */
  readToken(): number;
  /** Whether a peer is so distant that saving a round trip matters more than saving a message. Default: false. */
  hasSlowLinks?(): boolean;
  /** Whether a node, which may be this node, should neither lead nor be waited for. Default: false. */
  isSlow?(nodeId: string): boolean;
  /** Shared by all cores of a node. */
  readonly uncommitted: UncommittedBytes;
  /** If absent, a leader never defers messages. */
  readonly pacing?: Pacing | undefined;
}

export interface RaftOptions {
  /** The election timeout is a random number of ticks between this value and twice this value. */
  readonly electionTicks: number;
  /**
   * Replaces `electionTicks` after startup, until the member hears of a leader or an election. Usually the whole
   * cluster has just started. If a leader exists, its followers ignore the early campaign
   * (rule pre-vote-and-check-quorum).
   */
  readonly firstElectionTicks: number;
  readonly heartbeatTicks: number;
  /** Replaces `heartbeatTicks` in an idle group, and must be a multiple of it. Default: `heartbeatTicks`. */
  readonly idleHeartbeatTicks?: number;
  /** An append carries at least one entry, then as many as fit. */
  readonly maxAppendBytes: number;
  /** The maximum number of appends in flight to one follower. */
  readonly maxSentMessages: number;
  readonly maxSentBytes: number;
  /** Above this size, the oldest applied entries leave memory. */
  readonly maxBytesInMemory: number;
  /** A learner may be promoted when its disk is at most this many entries behind the commit. */
  readonly promotionLag: number;
}

export const DEFAULT_RAFT_OPTIONS: RaftOptions = {
  electionTicks: 20,
  firstElectionTicks: 6,
  heartbeatTicks: 2,
  maxAppendBytes: 1_048_576,
  maxSentMessages: 256,
  maxSentBytes: 16_777_216,
  maxBytesInMemory: 16_777_216,
  promotionLag: 1024,
};

/** Three heartbeats still fit into the shortest election timeout. */
export const IDLE_HEARTBEAT_TICKS = 6;

export interface HardState {
  readonly term: number;
  readonly vote: MemberId;
  /** May lag behind the true commit index. */
  readonly commit: number;
}

/** The state of a replica on disk when it starts. */
export interface RaftStart extends RepairBound {
  readonly group: number;
  /** This replica's member id. */
  readonly id: MemberId;
  readonly hardState: HardState;
  readonly log: LogStart;
  readonly appliedIndex: number;
  /** The configuration in force at `appliedIndex`; later ones are in the log's entries. */
  readonly configuration: ConfigurationAt;
  /** The consecutive readable entries after the damaged part of the log. May be limited to the newest entries. */
  readonly tailBehindDamage?: readonly Entry[];
}

/**
 * The most that a replica's log may have held before its disk was damaged (rule
 * damaged-is-not-absent): see `Repair`.
 */
export interface RepairBound {
  /** An upper bound on the last index before the damage. 0 if the log is intact. */
  readonly repairIndex: number;
  /** The last entry had at most this term. */
  readonly repairTerm: number;
}

export const NOTHING_LOST: RepairBound = { repairIndex: 0, repairTerm: 0 };
