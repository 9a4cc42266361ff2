import { AssertionFailure } from '../../base/assert.ts';
import { Fifo } from '../../base/fifo.ts';
import type { MemberId } from './entry.ts';

export interface WaitingRead {
  /** The round that must be confirmed. 0 if the asking member and the leader are a quorum. */
  readonly round: number;
  /** The member that asks: the leader itself or a follower. `token` is that member's own. */
  readonly from: MemberId;
  readonly token: number;
  /** The leader's clock when it was asked. */
  readonly clock: number;
  /** The disk write that makes the clock bound reach `clock`. 0 if the durable bound is already high enough. */
  readonly durableAt: number;
  /** The commit index when it was asked. -1 until an entry of the leader's term is committed. */
  index: number;
}

/**
 * A leader's ReadIndex requests of one term (rules no-op-before-reads and
 * one-token-per-read-round). Round tokens ascend, so a member that acknowledges a round confirms
 * all earlier ones too. The leader needs only one number per voter, and the next round makes up for
 * a lost one.
 */
export class ReadRounds {
  readonly #waiting = new Fifo<WaitingRead>();
  readonly #confirmed = new Fifo<WaitingRead>();
  /** The newest round that a read waits for, and the newest one that was sent. */
  newest = 0;
  sent = 0;

  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#confirmed.length === 0;
  }

  /** Whether reads wait for a round. */
  get waiting(): boolean {
    return this.#waiting.length > 0;
  }

  /** A read that needs no round. It may still wait for this node's disk. */
  addConfirmed(read: WaitingRead): void {
    this.#confirmed.push(read);
  }

  add(read: WaitingRead): void {
    if (!(read.round >= this.newest))
      throw new AssertionFailure(`round tokens ascend: ${read.round} behind ${this.newest}`);
    if (!(read.round > this.sent)) throw new AssertionFailure(`round ${read.round} went out before this request came`);
    this.newest = read.round;
    this.#waiting.push(read);
  }

  /**
   * Called when the first entry of the term commits. Its index covers everything that was committed before the waiting
   * reads began, so it becomes their read index.
   */
  committedInTerm(index: number): void {
    for (let i = 0; i < this.#waiting.length; i++) {
      const read = this.#waiting.at(i)!;
      if (read.index < 0) read.index = index;
    }
  }

  /** The next read that needs no round above `confirmed` and no write above `completed`. */
  take(confirmed: number, completed: number): WaitingRead | undefined {
    const asked = this.#confirmed.peek();
    if (asked !== undefined && asked.durableAt <= completed) return this.#confirmed.shift();
    const read = this.#waiting.peek();
    if (read === undefined || read.round > confirmed || read.durableAt > completed || read.index < 0) return undefined;
    return this.#waiting.shift();
  }

  /** Removes and returns any waiting read, so that the caller can reject it. */
  takeAny(): WaitingRead | undefined {
    return this.#confirmed.shift() ?? this.#waiting.shift();
  }
}
