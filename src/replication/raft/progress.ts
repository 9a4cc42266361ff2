import { Fifo } from '../../base/fifo.js';
import type { MemberId } from './entry.js';
import type { NodeRank } from './pacing.js';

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

/** More than any option allows. */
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
  /** `RaftLog.appendedBytes` when it was last sent the end of the log. */
  sentUpToBytes = -Infinity;
  state: ProgressState = 'probe';
  /** The member's disk holds the leader's log up to here. */
  match = 0;
  /** The next entry to send. */
  next: number;
  /** An append is in progress. It applies to the state `probe`. */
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
  /** Snapshots in a row that the member did not take although it answers: its disk may be full. */
  refusedSnapshots = 0;
  /** Ticks since its last message. */
  silentTicks = 0;
  /**
   * Ticks in which the member counts as repairing, since it last said so. 0 if it does not repair.
   */
  repairTicks = 0;
  /** Its wall clock in its last answer of this term, or 0. */
  clock = 0;
  /** The newest ReadIndex round that it acknowledged. */
  readToken = 0;
  /** The commit index that it was last told. */
  sentCommit = 0;
  /** The first entry that the host is reading from disk for this member, or 0. */
  loadingFrom = 0;
  /**
   * So many appends may be in progress in `replicate`. After a rejection it is one, and it doubles
   * with each that arrives. Otherwise one late message could set off a flood: all behind it are
   * rejected, and each rejection that comes late begins the same again.
   */
  mostMessages = MAX_MESSAGES;
  /** Two numbers, and no object, for each append in progress: its last index, then its bytes. */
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

  becomeProbe(next: number): void {
    this.state = 'probe';
    this.next = Math.max(next, this.match + 1);
    this.paused = false;
    this.#clearWindow();
  }

  becomeReplicate(): void {
    this.state = 'replicate';
    this.refusedSnapshots = 0;
    this.next = this.match + 1;
    this.paused = false;
    this.#clearWindow();
  }

  becomeSnapshot(): void {
    this.state = 'snapshot';
    this.snapshotIndex = 0;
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
