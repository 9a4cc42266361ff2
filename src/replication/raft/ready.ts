import type { Entry, MemberId } from './entry.ts';
import type { Message, SnapshotMeta } from './message.ts';
import type { HardState } from './options.ts';

export type RoleName = 'follower' | 'pre_candidate' | 'candidate' | 'leader';

export interface SoftState {
  readonly role: RoleName;
  readonly leader: MemberId;
  readonly term: number;
}

/** A read may be served at `clock` when everything up to `index` is applied. */
export interface ReadState {
  readonly token: number;
  readonly index: number;
  readonly clock: number;
}

/** Entries `from` to `to`, both included. */
export interface IndexRange {
  readonly from: number;
  readonly to: number;
}

export interface PersistRequest {
  /** Pass it to `persisted()` when all of this is durable. Ascends. */
  readonly sequence: number;
  /**
   * Install this before anything below. One manifest edit holds the data with its index, term and
   * configuration, and the hard state. The snapshot replaces the whole log of the group. Call
   * `applied(snapshot.index)` when it is installed.
   */
  readonly snapshot: SnapshotMeta | null;
  /** Null if term and vote have not changed. Its commit index is a hint. */
  readonly hardState: HardState | null;
  /**
   * Entries that were written before are void from this index on; 0 if none are. `entries` always
   * replaces them, so a log in which a later entry replaces an earlier one can ignore this.
   */
  readonly truncateFrom: number;
  /** The entries to append: see `Raft.entry`. */
  readonly entries: IndexRange | null;
  /** The durable bound of this node's clock must reach this timestamp. 0 if it need not move. */
  readonly clockBound: number;
}

export interface LoadRequest {
  readonly follower: MemberId;
  /** The entries `from` to `to`, at least one, then as many as fit into `maxBytes`. */
  readonly from: number;
  readonly to: number;
  readonly maxBytes: number;
}

export type SnapshotVerdict = 'install' | 'log_has_it' | 'stale';

/**
 * What the host must do next, in the order of the fields. No field has to wait for `persist`, because the core
 * withholds everything that depends on a disk write.
 */
export interface Ready {
  /**
   * Send now, in this order. Votes, vote requests and acknowledgements that must wait for the disk
   * come in a later Ready, after `persisted()`. Entries may be views of the host's own buffers.
   */
  readonly messages: readonly Message[];
  /** Write and sync, in the order of the sequences. Several writes may be in progress. */
  readonly persist: PersistRequest | null;
  /**
   * Apply in this order, then call `applied()`. Each index appears once. These entries are
   * committed and also durable here, so that the applied index is never ahead of the log after a
   * crash.
   */
  readonly committed: IndexRange | null;
  /** Reads that may be served once their index is applied. */
  readonly reads: readonly ReadState[];
  /** Tokens of reads that failed: leadership was lost or the leader did not answer. Ask again. */
  readonly refusedReads: readonly number[];
  /** Read from disk and answer with `entriesLoaded()`. */
  readonly loads: readonly LoadRequest[];
  /** Members that need a snapshot: stream one, then call `reportSnapshot()`. */
  readonly snapshotsTo: readonly MemberId[];
  /**
   * What to do with received snapshots. Only `install` is followed by `persist.snapshot`. Otherwise
   * discard the data.
   */
  readonly snapshotVerdicts: readonly { readonly snapshot: SnapshotMeta; readonly verdict: SnapshotVerdict }[];
  /** Role, leader or term has changed. */
  readonly softState: SoftState | null;
}

export type ProposalRefusal = 'not_leader' | 'transferring' | 'overloaded';

export type ConfigRefusal =
  | 'not_leader'
  | 'transferring'
  /** No entry of this leader's term is committed yet. */
  | 'not_ready'
  | 'change_in_flight'
  /** The configuration in force is not the one that the caller saw. */
  | 'stale_configuration'
  /**
   * A learner to promote is too far behind, or no majority of the new voters answers, has nearly
   * the whole log and may vote.
   */
  | 'not_caught_up'
  | 'invalid_change';

export interface ConfigProposal {
  readonly entry: Entry;
  /** Ids of the added learners, in the order of the change. */
  readonly added: readonly MemberId[];
}

export type TransferRefusal =
  | 'not_leader'
  | 'not_a_voter'
  | 'transferring'
  /** The target lost entries or rows, and does not campaign until it has recovered them. */
  | 'repairing';
