import { AssertionFailure } from '../../base/assert.ts';
import { Fifo } from '../../base/fifo.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { failpoint } from '../../base/failpoints.ts';
import type { Message } from './message.ts';

/**
 * How much of this replica's state is on disk. Writes are numbered and complete in order.
 *
 * While an entry is being written, another one may replace it, and that one may be replaced by an
 * entry with the first one's index and term (A, B, A). So a completed write counts only for entries
 * that were not replaced since it began.
 */
export class Durability {
  /** The log up to here is durable. */
  lastIndex: number;
  /** The last entry handed out to be written. */
  handedOutIndex: number;
  /** Numbers of the last write handed out and the last one that completed. */
  sequence = 0;
  completedSequence = 0;
  /** For each write in flight, the last index that it makes durable. Replacing entries lowers these indexes. */
  readonly #writing = new Fifo<number>();
  readonly #held = new Fifo<{ readonly sequence: number; readonly message: Message }>();

  constructor(lastIndex: number) {
    this.lastIndex = lastIndex;
    this.handedOutIndex = lastIndex;
  }

  /** Registers a write that makes the log durable up to `lastIndex`. Returns its number. */
  handOut(lastIndex: number): number {
    this.handedOutIndex = lastIndex;
    this.#writing.push(lastIndex);
    return ++this.sequence;
  }

  /** Entries from `index` on were replaced: earlier writes don't count for them. */
  replacedFrom(index: number): void {
    this.lastIndex = Math.min(this.lastIndex, index - 1);
    this.handedOutIndex = Math.min(this.handedOutIndex, index - 1);
    if (this.#writing.length > 0) failpoint('raft-replaced-while-written');
    if (bugPlanted('raft-durable-without-generation')) return;
    const writing = this.#writing;
    for (let left = writing.length; left > 0; left--) writing.push(Math.min(writing.shift()!, index - 1));
  }

  /** A snapshot will replace the whole log: no earlier write counts. */
  replacedAll(): void {
    this.replacedFrom(1);
  }

  /** All writes up to `sequence` are complete. */
  completed(sequence: number): void {
    if (!(sequence > this.completedSequence && sequence <= this.sequence))
      throw new AssertionFailure(`write ${sequence} is in progress`);
    for (; this.completedSequence < sequence; this.completedSequence++) {
      this.lastIndex = Math.max(this.lastIndex, this.#writing.shift()!);
    }
  }

  /** Withholds a message until the write with this number is complete. */
  hold(sequence: number, message: Message): void {
    this.#held.push({ sequence, message });
  }

  /** Sends the messages whose write is complete. */
  release(sender: { send(message: Message): void }): void {
    let held = this.#held.peek();
    while (held !== undefined && held.sequence <= this.completedSequence) {
      sender.send(held.message);
      this.#held.shift();
      held = this.#held.peek();
    }
  }
}
