import { AssertionFailure } from '../../base/assert.js';
import { equalRanges } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import { Fifo } from '../../base/fifo.js';
import { xxHash32 } from '../../base/hash.js';
import { bugPlanted } from '../../base/mutations.js';
import type { Revision } from '../../base/times.js';
import { NO_MEMBER, type Entry, type MemberId } from '../raft/entry.js';
import type { Raft } from '../raft/raft.js';
import type { RoleName } from '../raft/ready.js';
import { MANY_KEYS, RowReader, type RowKey } from './rows.js';
import { TrackedReads } from './tracked-reads.js';

/**
 * Called once: with the answer after the entry was applied, or with an error that says what is
 * known of its outcome.
 */
export type EntryDone<Answer> = (outcome: Answer | CairnError) => void;

/** Hears of all that a group's replica here applies, in the order of the log. */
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
  readonly rowCount: number;
  readonly appendedAtMs: number;
  /** It is kept here, so that a write needs no closure to keep it. */
  readonly answer: Answer;
  done: EntryDone<Answer> | null;
  /** Its rows. Null until they are in the index. */
  rows: UnappliedRow[] | null;
}

/** A row of an unapplied entry. */
interface UnappliedRow {
  readonly pending: PendingEntry;
  readonly namespace: number;
  readonly hash: number;
  readonly revision: Revision;
  readonly keyStart: number;
  readonly keyLength: number;
  readonly recordStart: number;
  readonly recordLength: number;
  /** The next older unapplied row whose key has the same hash, or null. */
  older: UnappliedRow | null;
}

/** A walk over so few rows costs less than an index of them. */
const MAX_WALKED = 32;

/**
 * A replica that lacks more entries than this is far behind. As `promotionLag` in Raft's options.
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
}

/**
 * What a node has of one group: the Raft core of its replica, the applied index, and the overlay.
 * The overlay holds the writes that this replica appended as leader and has not applied yet.
 * Conditions are evaluated over it. Without a replica the core is no member and does nothing.
 * Replicas come and go while the node runs.
 */
export class Group {
  readonly groupId: number;
  readonly partition: number;
  /** The engine's replica that holds the data. A snapshot brings another one. */
  replicaId: number;
  /** Don't keep it: the group gets another core when its replica leaves or a new one comes. */
  raft: Raft;
  lastMemberId: MemberId;
  /**
   * Rises when the data here are dropped or a new, empty replica comes. What was known of the old
   * data no longer holds.
   */
  generation = 0;
  appliedIndex: number;
  appliedTerm: number;
  appliedRevision: Revision;
  /** The highest commit index that a leader has sent. */
  heardCommit = 0;
  /** Whether the host will call `ready()` at the end of the turn. */
  isScheduled = false;
  /** The rows that waiting writes have read from disk. */
  readonly trackedReads = new TrackedReads();
  readonly #listeners: AppliedListener[] = [];
  /**
   * Hears of each entry with rows of the namespace TRANSACTIONS, when the rows are stored and
   * before their write is answered.
   */
  onTransaction: ((entry: Entry) => void) | null = null;
  /** Rises with each applied entry that has rows of the namespace CLUSTER_DATA, for caches of them. */
  clusterDataChanges = 0;
  /** The data may have locks or decisions of transactions. */
  hasOpenTransactions: boolean;
  /**
   * A snapshot or an empty replica is taking the place of the data. Until then nothing is applied,
   * and neither manifest nor log records the state of the group.
   */
  isInstalling = false;
  /**
   * The overlay is this queue of unapplied entries itself, so a write that reads nothing has no
   * second structure to keep in step.
   */
  readonly #pending = new Fifo<PendingEntry>();
  /** The number of rows in all pending entries. */
  #pendingRows = 0;
  /**
   * The newest unapplied row by its key's hash. Filled only when somebody looks among many, so
   * plain writes pay nothing. Without it, 10,000 deletes over an unapplied batch of the same size
   * took 2.7 s.
   */
  readonly #newestRows = new Map<number, UnappliedRow>();
  /** How many of the pending entries have their rows in `#newestRows`. */
  #indexed = 0;
  readonly #rows = new RowReader();
  /**
   * What `findUnapplied` found: the record is `foundBytes[foundStart .. foundStart + foundLength)`.
   */
  foundRevision: Revision = 0;
  foundBytes: Uint8Array = new Uint8Array(0);
  foundStart = 0;
  foundLength = 0;

  constructor(groupId: number, start: GroupStart) {
    this.groupId = groupId;
    this.partition = start.partition;
    this.replicaId = start.replicaId;
    this.raft = start.raft;
    this.lastMemberId = start.lastMemberId ?? start.raft.id;
    this.appliedIndex = start.raft.appliedIndex;
    this.appliedTerm = start.appliedTerm;
    this.appliedRevision = start.revision;
    this.hasOpenTransactions = start.hasOpenTransactions ?? false;
  }

  /** What error messages call it. The meta group has no partition; it holds the cluster map. */
  get name(): string {
    return this.partition < 0 ? 'the cluster map' : `partition ${this.partition}`;
  }

  /** Whether this node has a replica. */
  get isPresent(): boolean {
    return this.raft.id !== NO_MEMBER;
  }

  /**
   * Whether reads may wait until this replica has everything. A replica that is far behind may take
   * minutes. One that is leaving or was removed gets no more entries. Other nodes serve their
   * reads.
   */
  get isCurrent(): boolean {
    const isBehind = this.heardCommit - this.appliedIndex > MAX_BEHIND;
    if (!this.isPresent || isBehind) return false;
    const { configuration, id, role } = this.raft;
    return role === 'leader' || configuration.keeps(id);
  }

  get role(): RoleName | 'none' {
    return this.isPresent ? this.raft.role : 'none';
  }

  /**
   * Whether this replica leads and has applied the first entry of its term. Then it has everything
   * that earlier leaders have answered, and may evaluate writes.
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

  pendingAt(position: number): PendingEntry {
    return this.#pending.at(position)!;
  }

  appended<Answer>(pending: PendingEntry<Answer>): void {
    this.#pending.push(pending as PendingEntry);
    this.#pendingRows += pending.rowCount;
  }

  /**
   * An entry is applied. Answers its write, and removes the pending writes that it proves to be
   * replaced: those of another term up to its index, and those of an earlier term behind it. They
   * never take effect, so no condition may see them. This matters for the first entry of a new term
   * of this leader too: the overlay may still have writes of an earlier term.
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
      head.done?.(head.entry.index === index && isOwn ? head.answer : replaced());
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
    return this.#pendingRows <= MAX_WALKED ? this.#walk(namespace, key) : this.#lookUp(namespace, key);
  }

  #walk(namespace: number, { bytes, hash }: RowKey): boolean {
    for (let i = this.#pending.length - 1; i >= 0; i--) {
      const { entry, keyHash } = this.#pending.at(i)!;
      if (keyHash !== MANY_KEYS && keyHash !== hash) continue;
      const rows = this.#rows.open(entry.data, 0, entry.data.length, entry.revision);
      let isShown: boolean | null = null;
      while (rows.next()) {
        const isSameKey = rows.keyLength === bytes.length && rows.namespace === namespace;
        if (isSameKey && equalRanges(entry.data, rows.keyStart, bytes, 0, bytes.length))
          isShown = this.#show(entry, rows);
      }
      if (isShown !== null) return isShown;
    }
    return false;
  }

  #lookUp(namespace: number, { bytes, hash }: RowKey): boolean {
    this.#takeRows();
    for (let row = this.#newestRows.get(hash) ?? null; row !== null; row = row.older) {
      const { entry } = row.pending;
      const isSameKey = row.keyLength === bytes.length && row.namespace === namespace;
      if (!isSameKey || !equalRanges(entry.data, row.keyStart, bytes, 0, bytes.length)) continue;
      return this.#show(entry, row);
    }
    return false;
  }

  #show(entry: Entry, row: Pick<UnappliedRow, 'revision' | 'recordStart' | 'recordLength'>): boolean {
    // This row is applied by now, and so are all older ones.
    if (entry.index <= this.appliedIndex) return false;
    this.foundRevision = row.revision;
    this.foundBytes = entry.data;
    this.foundStart = row.recordStart;
    this.foundLength = row.recordLength;
    return true;
  }

  #shift(): void {
    const pending = this.#pending.shift()!;
    this.#pendingRows -= pending.rowCount;
    if (this.#indexed > 0) this.#indexed--;
    if (pending.rows === null) return;
    for (const row of pending.rows) {
      // All older rows were applied before.
      row.older = null;
      if (this.#newestRows.get(row.hash) === row) this.#newestRows.delete(row.hash);
    }
  }

  /** Adds the rows of entries that were appended since the last call. */
  #takeRows(): void {
    for (; this.#indexed < this.#pending.length; this.#indexed++) {
      const pending = this.#pending.at(this.#indexed)!;
      const { data, revision: entryRevision } = pending.entry;
      pending.rows = [];
      const rows = this.#rows.open(data, 0, data.length, entryRevision);
      while (rows.next()) {
        const { namespace, revision, keyStart, keyLength, recordStart, recordLength } = rows;
        const hash = pending.keyHash === MANY_KEYS ? xxHash32(data, keyStart, keyLength) : pending.keyHash;
        const older = this.#newestRows.get(hash) ?? null;
        const row = { pending, namespace, hash, revision, keyStart, keyLength, recordStart, recordLength, older };
        pending.rows.push(row);
        this.#newestRows.set(hash, row);
      }
    }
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

/**
 * Terms never fall along a log, so behind an applied entry of `term` there is none of an earlier
 * term.
 */
function isReplaced(entry: Entry, term: number): boolean {
  return entry.term < term && !bugPlanted('replica-overlay-kept');
}

function replaced(): CairnError {
  return new CairnError('unavailable', 'the leader changed and the write did not take place; retry');
}
