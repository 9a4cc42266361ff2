import { Fifo } from '../../base/fifo.ts';
import type { MemberId } from './entry.ts';
import type { NodeRank } from './pacing.ts';

/**
 * How a leader sends to one member.
 *
 * - `probe`: the leader does not know where the logs match. It sends one append and waits for an
 *   answer.
 * - `replicate`: the leader knows it. It sends appends without waiting, as far as the window
 *   allows.
 * - `snapshot`: the member needs compacted entries. It gets only heartbeats until a snapshot has
 *   arrived or failed.
 */
export type ProgressState = 'probe' | 'replicate' | 'snapshot';

/** Effectively unlimited: higher than any configured window. */
const MAX_MESSAGES = 1 << 16;

/** What a leader knows of one other member during one term. */
export class Progress {
  readonly id: MemberId;
  readonly nodeId: string;
  readonly rank: NodeRank;
  /** The other follower, if the two and their leader are the voters. */
  partner: Progress | null = null;
  /** The entries from `next` on that wait for the next batch. */
  deferredEntries = 0;
  /** The value of `RaftLog.appendedBytes` when this member was last sent the end of the log. */
  sentUpToBytes = -Infinity;
  state: ProgressState = 'probe';
  /**
   * The member's disk holds the leader's log up to here. Invariant: `match < next`. It decreases only when the member
   * turns out to have lost entries.
   */
  match = 0;
  /**
   * The next entry to send. Invariant: `next <= lastIndex + 1` of the leader's log. In the state `replicate`, the entries
   * between `match` and `next` are in flight.
   */
  next: number;
  /** True while a probe is in flight. Invariant: false unless the state is `probe`. */
  paused = false;
  /** Heard from since the last check of the quorum. */
  active = false;
  /**
   * In `snapshot`: ticks in which the member must show progress, counted from the end of the
   * stream. 0 before that.
   */
  retryTicks = 0;
  /** The index of the snapshot that is on its way in the state `snapshot`; 0 for none. */
  snapshotIndex = 0;
  /** True from the arrival of a snapshot until the member needs no more entries from the leader's disk. */
  isCatchingUp = false;
  /** Consecutive snapshots that the member did not install although it responds. Its disk may be full. */
  refusedSnapshots = 0;
  /** The last snapshot was not begun, because the leader or the member had no room for another stream. */
  isSnapshotQueued = false;
  /** Ticks since its last message. */
  silentTicks = 0;
  /** The remaining ticks for which the member is considered to be repairing its log. 0 if it is not. */
  repairTicks = 0;
  /** The member's rows count as damaged until this tick. */
  damagedUntilTick = 0;
  /** A damaged leader does not offer the member its leadership before this tick, because the last transfer failed. */
  declinedUntilTick = 0;
  declinedTransfers = 0;
  /** Its wall clock in its last answer of this term, or 0. */
  clock = 0;
  /** The newest ReadIndex round that the member has acknowledged. It never decreases. */
  readToken = 0;
  /** The commit index that it was last told. */
  sentCommit = 0;
  /** The first entry that the host is reading from disk for this member, or 0. */
  loadingFrom = 0;
  /**
   * The number of appends allowed in flight in `replicate`. As in TCP slow start, it drops to 1 after a rejection and
   * doubles with each success. Otherwise one delayed append could cause a flood: all later appends are rejected, and
   * each delayed rejection makes the leader resend them.
   */
  mostMessages = MAX_MESSAGES;
  /**
   * The last index and the size of each append in flight. Pairs of numbers avoid an object per append. Invariants: the
   * indexes ascend and are below `next`, the sizes add up to `#windowBytes`, and only the state `replicate` has any.
   */
  #window = new Fifo<number>();
  #windowBytes = 0;

  constructor(id: MemberId, nodeId: string, next: number, rank: NodeRank) {
    this.id = id;
    this.nodeId = nodeId;
    this.rank = rank;
    this.next = next;
  }

  get sentMessages(): number {
    return this.#window.length / 2;
  }

  get sentBytes(): number {
    return this.#windowBytes;
  }

  /** Whether the member is receiving a snapshot, or the entries that were appended during the transfer. */
  get isCopying(): boolean {
    return this.state === 'snapshot' ? this.snapshotIndex > 0 && this.retryTicks === 0 : this.isCatchingUp;
  }

  becomeProbe(next: number): void {
    this.state = 'probe';
    this.next = Math.max(next, this.match + 1);
    this.paused = false;
    this.#clearWindow();
  }

  becomeReplicate(): void {
    this.state = 'replicate';
    this.refusedSnapshots = 0;
    this.isSnapshotQueued = false;
    this.next = this.match + 1;
    this.paused = false;
    this.#clearWindow();
  }

  becomeSnapshot(): void {
    this.state = 'snapshot';
    this.snapshotIndex = 0;
    this.isCatchingUp = false;
    this.paused = false;
    this.retryTicks = 0;
    this.#clearWindow();
  }

  /** An append that ends with `lastIndex` goes out. */
  sent(lastIndex: number, bytes: number): void {
    if (this.state === 'probe') {
      this.paused = true;
      return;
    }
    this.next = lastIndex + 1;
    this.#window.push(lastIndex);
    this.#window.push(bytes);
    this.#windowBytes += bytes;
  }

  /** The member's disk holds everything up to `index`. Returns whether that is new. */
  matched(index: number): boolean {
    while (this.#window.length > 0 && this.#window.peek()! <= index) {
      this.#window.shift();
      this.#windowBytes -= this.#window.shift()!;
    }
    if (index <= this.match) return false;
    this.match = index;
    if (this.mostMessages < MAX_MESSAGES) this.mostMessages *= 2;
    if (this.next <= index) this.next = index + 1;
    return true;
  }

  /**
   * The member does not hold the entry at `rejected`; the logs may match at `hint`. False if the
   * answer is outdated.
   */
  rejected(rejected: number, hint: number): boolean {
    if (this.state === 'replicate') {
      if (rejected <= this.match || rejected >= this.next) return false;
      this.mostMessages = 1;
      this.becomeProbe(this.match + 1);
      return true;
    }
    if (this.state !== 'probe' || rejected !== this.next - 1) return false;
    this.becomeProbe(Math.min(rejected, hint + 1));
    return true;
  }

  #clearWindow(): void {
    this.deferredEntries = 0;
    this.#window = new Fifo();
    this.#windowBytes = 0;
  }
}
