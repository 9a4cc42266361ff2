import type { Entry, MemberId } from './entry.ts';
import type { Configuration } from './configuration.ts';

/**
 * The messages between the replicas of a group, as plain values: each field maps to one protobuf
 * field. All numbers are integers in [0, 2^53). A transport may lose, repeat, delay and reorder
 * messages.
 */
export type Message =
  | AppendMessage
  | AppendReply
  | AppendReject
  | CommitMessage
  | HeartbeatMessage
  | HeartbeatReply
  | VoteMessage
  | VoteReply
  | TimeoutNowMessage
  | ReadMessage
  | ReadReply
  | RepairMessage
  | RepairReply
  | TailMessage
  | DamagedMessage
  | SnapshotMessage
  | TermNotice;

interface Envelope {
  readonly group: number;
  readonly from: MemberId;
  readonly to: MemberId;
  /** The sender's term. A pre-vote request and a granted pre-vote carry the term that the candidate would enter. */
  readonly term: number;
}

export interface AppendMessage extends Envelope {
  readonly type: 'append';
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly commit: number;
  readonly entries: readonly Entry[];
}

/** The sender's disk holds the leader's log up to `index`. */
export interface AppendReply extends Envelope {
  readonly type: 'append_reply';
  readonly index: number;
  /** The sender's wall clock, as in the other answers to a leader. */
  readonly clock: number;
}

/** The sender's log does not hold (prevIndex, prevTerm). */
export interface AppendReject extends Envelope {
  readonly type: 'append_reject';
  /** The append's `prevIndex`. */
  readonly rejectedIndex: number;
  /**
   * Where the logs may match: the sender's last entry at or below `rejectedIndex` of a term not
   * above the append's `prevTerm`.
   */
  readonly hintIndex: number;
  readonly hintTerm: number;
  /**
   * The sender's disk lost entries (rule damaged-is-not-absent): its earlier acknowledgements are
   * void.
   */
  readonly lost: boolean;
  readonly clock: number;
}

/** A commit notice: announces the commit index when no append carries it. There is no reply. */
export interface CommitMessage extends Envelope {
  readonly type: 'commit';
  readonly commit: number;
}

export interface HeartbeatMessage extends Envelope {
  readonly type: 'heartbeat';
  readonly commit: number;
  /** The newest unconfirmed ReadIndex round, or 0. */
  readonly token: number;
  /**
   * The leader's clock, or 0 without a round. Whoever replies never lets its own clock fall below
   * it.
   */
  readonly clock: number;
  /** The highest clock of a confirmed round. */
  readonly confirmedClock: number;
}

export interface HeartbeatReply extends Envelope {
  readonly type: 'heartbeat_reply';
  readonly token: number;
  /** It has the same meaning as `index` of an append reply. */
  readonly index: number;
  readonly clock: number;
}

export interface VoteMessage extends Envelope {
  readonly type: 'vote';
  /** A pre-vote: asks whether the member would vote, and changes nothing. */
  readonly pre: boolean;
  /** The leader requested this election, so members vote even though they still hear from the leader. */
  readonly transfer: boolean;
  readonly lastIndex: number;
  readonly lastTerm: number;
}

export interface VoteReply extends Envelope {
  readonly type: 'vote_reply';
  readonly pre: boolean;
  readonly granted: boolean;
  /**
   * At or above every timestamp that the sender confirmed to a leader or gave to an entry. This is
   * not its wall clock.
   */
  readonly clock: number;
}

/** Leader transfer: start an election now. */
export interface TimeoutNowMessage extends Envelope {
  readonly type: 'timeout_now';
}

/** A follower asks its leader for a read index. */
export interface ReadMessage extends Envelope {
  readonly type: 'read';
  readonly token: number;
}

export interface ReadReply extends Envelope {
  readonly type: 'read_reply';
  readonly token: number;
  readonly refused: boolean;
  readonly index: number;
  readonly clock: number;
}

/** A member that lost entries asks for the last index of its leader's log: see `Repair`. */
export interface RepairMessage extends Envelope {
  readonly type: 'repair';
  /** Never used before on the sender's data directory. */
  readonly token: number;
}

export interface RepairReply extends Envelope {
  readonly type: 'repair_reply';
  readonly token: number;
  /** The last index of the leader's log when it was asked. */
  readonly lastIndex: number;
}

/**
 * From a member with a damaged log: entries that follow the log of a candidate. See `offerTail`.
 */
export interface TailMessage extends Envelope {
  readonly type: 'tail';
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly entries: readonly Entry[];
}

/**
 * The sender's rows are damaged. A follower repeats this to its leader. A leader repeats it to its followers while no
 * intact voter can take over. See README.md, "A member with damaged rows".
 */
export interface DamagedMessage extends Envelope {
  readonly type: 'damaged';
}

/** The metadata of a snapshot. The data travels separately. */
export interface SnapshotMeta {
  readonly index: number;
  readonly term: number;
  /** The revision of the entry at `index`. */
  readonly revision: number;
  readonly configuration: Configuration;
  /** The index of the entry that `configuration` comes from. */
  readonly configIndex: number;
  /** The history floor of the data. Only the host uses it. */
  readonly floor: number;
}

/** The receiving host passes this message to its own core after all snapshot data has arrived. */
export interface SnapshotMessage extends Envelope {
  readonly type: 'snapshot';
  readonly snapshot: SnapshotMeta;
}

/** The answer to a leader of an earlier term. */
export interface TermNotice extends Envelope {
  readonly type: 'term_notice';
}
