import { AssertionFailure } from '../../base/assert.ts';
import { CairnError, DISCARDED_WRITE_MESSAGE } from '../../base/errors.ts';
import { Fifo } from '../../base/fifo.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Revision } from '../../base/times.ts';
import { USER_DATA } from '../../storage/lsm/row-key.ts';
import { NO_DATA, NO_MEMBER, type Entry, type MemberId } from '../raft/entry.ts';
import type { Raft } from '../raft/raft.ts';
import type { RoleName } from '../raft/ready.ts';
import { MANY_KEYS, type RowKey } from './rows.ts';
import { TrackedReads } from './tracked-reads.ts';
import { UnappliedRows } from './unapplied-rows.ts';

/**
 * Called once: with the answer after the entry was applied, or with an error that says what is
 * known of its outcome.
 */
export type EntryDone<Answer> = (outcome: Answer | CairnError) => void;

/** Is notified of every entry that the local replica applies, in log order. */
export interface AppliedListener {
  entry(entry: Entry): void;
  /** Entries were skipped: a snapshot replaced them, or the group has another replica here now. */
  gap(): void;
}

/** A write that this replica appended as leader and has not applied yet. */
export interface PendingEntry<Answer = unknown> {
  readonly entry: Entry;
  /** The hash of the only key of the entry, or MANY_KEYS. */
  readonly keyHash: number;
  readonly appendedAtMs: number;
  /** The response. Storing it here avoids a closure per write. */
  readonly answer: Answer;
  done: EntryDone<Answer> | null;
}

/**
 * A committed entry has taken the place of the write's entry, so the write can go to the new leader (rule
 * discarded-writes-are-repeated). Nodes of all releases repeat a forwarded write after the code `not_leader`.
 */
export class DiscardedWrite extends CairnError {
  readonly #pending: PendingEntry;

  constructor(pending: PendingEntry) {
    super('not_leader', DISCARDED_WRITE_MESSAGE);
    this.#pending = pending;
  }

  get pending(): Pick<PendingEntry, 'entry' | 'appendedAtMs'> {
    return this.#pending;
  }
}

/** Half an election timeout. */
const MAX_STALLED_TICKS = 10;

/**
 * A replica that lacks more entries than this is far behind. The limit equals Raft's `promotionLag`, and both grow by
 * `partitionLimitFactor`.
 */
const MAX_BEHIND = 1024;

export interface GroupStart {
  readonly partition: number;
  readonly replicaId: number;
  readonly raft: Raft;
  /** The newest member id that this node has had in the group. By default that of the core. */
  readonly lastMemberId?: MemberId;
  readonly appliedTerm: number;
  /** The revision of the entry at the applied index. */
  readonly revision: Revision;
  /** Default: false. */
  readonly hasOpenTransactions?: boolean;
  /** See `partitionLimitFactor`. Default: 1. */
  readonly limitFactor?: number;
}

/**
 * The local state of one group: its Raft core, its applied index, and the *overlay*. The overlay contains the writes
 * that this replica appended as leader and has not applied yet, which the conditions of new writes must see. Replicas
 * are added and removed at runtime. While the node has no replica, the core is an inactive placeholder.
 */
export class Group {
  readonly groupId: number;
  readonly partition: number;
  /** The id under which the engine stores the data. Installing a snapshot changes the id. */
  replicaId: number;
  /** Do not cache this: the core is replaced when the replica is removed or added. */
  raft: Raft;
  lastMemberId: MemberId;
  /** Incremented when the data is dropped or replaced by an empty replica, which invalidates derived state. */
  generation = 0;
  appliedIndex: number;
  appliedTerm: number;
  appliedRevision: Revision;
  /** The highest commit index that a leader has sent. */
  heardCommit = 0;
  /** See `ClusterHealth.hasBadDisk`. */
  isOnBadDisk = false;
  /** The replica is damaged, and its repair is expected to succeed. */
  isBeingRepaired = false;
  /** True while a repair waits for this replica to apply more entries. */
  delaysRepair = false;
  #stalledTicks = 0;
  /** The last index of the log at the last tick. */
  #tickedIndex = 0;
  /** The log retains the entries above this index for a local reader, unless disk space is short. */
  keepsLogAbove = Infinity;
  /** Whether the host will call `ready()` at the end of the turn. */
  isScheduled = false;
  /** The rows that waiting writes have read from disk. */
  readonly trackedReads = new TrackedReads();
  readonly #maxBehind: number;
  readonly #listeners: AppliedListener[] = [];
  /** Called for each entry with TRANSACTIONS rows, after the rows are stored and before the write is acknowledged. */
  onTransaction: ((entry: Entry) => void) | null = null;
  /** Rises with each applied entry that has rows of the namespace CLUSTER_DATA, for caches of them. */
  clusterDataChanges = 0;
  /** Whether the data may contain intents or commit records of transactions. */
  hasOpenTransactions: boolean;
  /**
   * A snapshot or an empty replica is replacing the data. Until then nothing is applied, and neither manifest nor log
   * records the state of the group.
   */
  isInstalling = false;
  /** The unapplied entries. This queue is the overlay, so a write that reads nothing maintains no other structure. */
  readonly #pending = new Fifo<PendingEntry>();
  /** Most entries also have rows of the system, which few writes look for. So those rows have their own index. */
  readonly #userRows = new UnappliedRows(this.#pending, (namespace) => namespace === USER_DATA);
  readonly #systemRows = new UnappliedRows(this.#pending, (namespace) => namespace !== USER_DATA);
  /**
   * What `findUnapplied` found: the record is `foundBytes[foundStart .. foundStart + foundLength)`.
   */
  foundRevision: Revision = 0;
  foundBytes: Uint8Array = NO_DATA;
  foundStart = 0;
  foundLength = 0;

  constructor(groupId: number, start: GroupStart) {
    this.groupId = groupId;
    this.#maxBehind = MAX_BEHIND * (start.limitFactor ?? 1);
    this.partition = start.partition;
    this.replicaId = start.replicaId;
    this.raft = start.raft;
    this.lastMemberId = start.lastMemberId ?? start.raft.id;
    this.appliedIndex = start.raft.appliedIndex;
    this.appliedTerm = start.appliedTerm;
    this.appliedRevision = start.revision;
    this.hasOpenTransactions = start.hasOpenTransactions ?? false;
  }

  /** The group's name in error messages. The meta group has no partition; it stores the cluster map. */
  get name(): string {
    return this.partition < 0 ? 'the cluster map' : `partition ${this.partition}`;
  }

  /** Whether this node has a replica. */
  get isPresent(): boolean {
    return this.raft.id !== NO_MEMBER;
  }

  /**
   * Whether reads should wait for this replica to catch up. Other nodes serve the reads if the replica is far behind,
   * which could take minutes, if it has stalled, if it is being removed and will receive no more entries, if it is
   * damaged, or if its disk is slow.
   */
  get isCurrent(): boolean {
    const isBehind = this.heardCommit - this.appliedIndex > this.#maxBehind;
    if (!this.isPresent || isBehind || this.#stalledTicks >= MAX_STALLED_TICKS) return false;
    const { configuration, id, role } = this.raft;
    return role === 'leader' || (configuration.keeps(id) && !this.awaitsRepair && !this.isOnBadDisk);
  }

  /** A replica has stalled if its leader sends it none of the committed entries that it lacks, as before a snapshot. */
  tick(): void {
    const { lastIndex, leader } = this.raft;
    const isStalled = leader !== NO_MEMBER && lastIndex < this.heardCommit && lastIndex === this.#tickedIndex;
    this.#stalledTicks = isStalled ? this.#stalledTicks + 1 : 0;
    this.#tickedIndex = lastIndex;
    this.raft.tick();
    if (bugPlanted('replica-truncated-discarded')) this.#discardTruncated();
  }

  #discardTruncated(): void {
    const head = this.#pending.peek();
    if (head === undefined || this.raft.termAt(head.entry.index) === head.entry.term) return;
    this.#shift();
    head.done?.(new DiscardedWrite(head));
  }

  /** Whether reads avoid this replica because it is damaged. A damaged leader is read until it has handed over. */
  get awaitsRepair(): boolean {
    return this.raft.isWithdrawn && this.raft.role !== 'leader';
  }

  /** Whether this replica is damaged, and a request that meets the damage can succeed elsewhere or later. */
  get hasTemporaryDamage(): boolean {
    return this.isBeingRepaired || this.raft.isWithdrawn;
  }

  get role(): RoleName | 'none' {
    return this.isPresent ? this.raft.role : 'none';
  }

  /**
   * Whether this replica leads and has applied the first entry of its term. Then it has every write that earlier
   * leaders acknowledged, and may evaluate writes.
   */
  get isServing(): boolean {
    const isAhead = this.appliedTerm === this.raft.term || bugPlanted('replica-serves-before-own-entry');
    return this.raft.role === 'leader' && isAhead;
  }

  /** The revision of the group's next entry must be above this. */
  get lastRevision(): Revision {
    const { lastRevision, electionClock } = this.raft;
    return lastRevision > electionClock ? lastRevision : electionClock;
  }

  onApplied(listener: AppliedListener): void {
    this.#listeners.push(listener);
  }

  get pendingCount(): number {
    return this.#pending.length;
  }

  /** Whether this replica has led, and its successor is about to commit or discard its last writes. */
  get awaitsDiscards(): boolean {
    if (this.#pending.length === 0 || this.raft.role === 'leader') return false;
    return this.raft.leader !== NO_MEMBER && this.isCurrent;
  }

  pendingAt(position: number): PendingEntry {
    return this.#pending.at(position)!;
  }

  appended<Answer>(pending: PendingEntry<Answer>): void {
    this.#pending.push(pending as PendingEntry);
  }

  /**
   * Responds to the write of an applied entry, and removes the pending writes that can no longer commit: writes of
   * another term up to the entry's index, and writes of an earlier term after it. Conditions must not see these writes.
   * They can also exist when this replica applies the first entry of its own new term. A truncation of the log proves
   * nothing, because a later leader may have the truncated entry, and commit it.
   */
  applied(entry: Entry): void {
    const { index, term, revision } = entry;
    if (index !== this.appliedIndex + 1)
      throw new AssertionFailure(`entry ${index} is applied after ${this.appliedIndex}`);
    this.appliedIndex = index;
    this.appliedTerm = term;
    this.appliedRevision = revision;
    if (!this.trackedReads.isEmpty && entry.kind === 'normal') this.trackedReads.endChangedBy(entry);
    for (
      let head = this.#pending.peek();
      head !== undefined && (head.entry.index <= index || isReplaced(head.entry, term));
      head = this.#pending.peek()
    ) {
      this.#shift();
      const isOwn = head.entry.term === term || bugPlanted('replica-replaced-answered');
      head.done?.(head.entry.index === index && isOwn ? head.answer : new DiscardedWrite(head));
    }
    for (const listener of this.#listeners) listener.entry(entry);
  }

  /** A snapshot has replaced all that was here. The outcome of pending writes is unknown. */
  installed(replicaId: number, index: number, term: number, revision: Revision): void {
    this.replicaId = replicaId;
    this.appliedIndex = index;
    this.appliedTerm = term;
    this.appliedRevision = revision;
    this.hasOpenTransactions = true;
    this.trackedReads.endAll();
    this.#losePending();
    for (const listener of this.#listeners) listener.gap();
  }

  /** This node is no longer a member of the group. The data stay for reads that have begun. */
  left(raft: Raft): void {
    // The old core may still be leader. When it steps down, its uncommitted bytes no longer count
    // against the limit of the whole node.
    this.raft.becomeFollower(this.raft.term, NO_MEMBER);
    this.raft = raft;
    this.#losePending();
  }

  /** The data of a replica that has left were dropped. */
  forgotten(replicaId: number): void {
    this.generation++;
    this.installed(replicaId, 0, 0, 0);
  }

  /** This node is a new member, with an empty replica. */
  joined(raft: Raft, replicaId: number): void {
    this.raft = raft;
    this.lastMemberId = raft.id;
    this.forgotten(replicaId);
  }

  #losePending(): void {
    for (let head = this.#pending.peek(); head !== undefined; head = this.#pending.peek()) {
      this.#shift();
      head.done?.(lost());
    }
  }

  /** The entry's `keyHash` if this replica appended it as leader; otherwise MANY_KEYS. */
  keyHashOf(entry: Entry): number {
    const head = this.#pending.peek();
    const pending = head === undefined ? undefined : this.#pending.at(entry.index - head.entry.index);
    return pending?.entry === entry ? pending.keyHash : MANY_KEYS;
  }

  /**
   * Whether an unapplied write has the key. The newest one is then in `found...`. Valid only while
   * `isServing`.
   */
  findUnapplied(namespace: number, key: RowKey): boolean {
    if (this.#pending.length === 0 || bugPlanted('replica-overlay-ignored')) return false;
    const row = (namespace === USER_DATA ? this.#userRows : this.#systemRows).find(namespace, key);
    // If this row is applied by now, so are all older rows.
    if (row === null || row.entry.index <= this.appliedIndex) return false;
    this.foundRevision = row.revision;
    this.foundBytes = row.entry.data;
    this.foundStart = row.recordStart;
    this.foundLength = row.recordLength;
    return true;
  }

  #shift(): void {
    const { entry } = this.#pending.shift()!;
    this.#userRows.removed(entry);
    this.#systemRows.removed(entry);
    // Otherwise each group would keep the entries of its last look-up, which may have megabytes.
    this.foundBytes = NO_DATA;
  }
}

function lost(): CairnError {
  return new CairnError(
    'deadline_exceeded',
    'the leader changed before the write was committed; the outcome is unknown',
    {
      extra: { outcome: 'unknown' },
    },
  );
}

/** Terms never decrease along a log, so no entry of an earlier term can follow an applied entry of `term`. */
function isReplaced(entry: Entry, term: number): boolean {
  return entry.term < term && !bugPlanted('replica-overlay-kept');
}
