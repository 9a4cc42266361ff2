// A transaction may pass two other nodes before the queue of its coordinator rejects it. Under overload, most
// transactions take that path, and would leave little CPU time for the transactions that commit. So after such a
// refusal, the node that receives the transactions sends only about as many to that queue as come back from it, and
// repeats the refusal to the others.

import { CairnError } from '../../../base/errors.ts';
import { xxHash32 } from '../../../base/hash.ts';
import type { Clock, Timer } from '../../../ports/clock.ts';
import type { Done, Txn } from '../../commands/command.ts';
import { BY_KEY_BYTES, type Key } from '../../commands/key.ts';
import { keysOf } from '../../commands/txn.ts';
import { isQueueRefusal } from '../../transactions/txn-queue.ts';

/** A queue counts as full for this share of its expected wait, from its latest refusal. */
const REMEMBERED_SHARE = 1 / 2;
/** Sending a few more transactions than come back tests whether the queue has room again. */
const CREDITS_PER_RESPONSE = 1.1;

interface FullQueue {
  readonly refusal: CairnError;
  readonly busyKey: Uint8Array | null;
  readonly expiry: Timer;
  /** How many transactions may be sent to the queue. */
  credits: number;
}

/** The id is negative, unlike a partition. A look-up by the hash avoids a string for each key of each request. */
const busyKeyId = (hash: number): number => ~(hash >>> 2);

export class RecentRefusals {
  readonly #clock: Clock;
  /** By `busyKeyId` or, without a busy key, by the partition that the transaction was sent to. */
  readonly #queues = new Map<number, FullQueue>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#queues.size === 0;
  }

  /** The refusal that `admit` would give to a new transaction that writes, with these keys in the order of `keysOf`. */
  predict(keys: readonly Key[]): CairnError | null {
    if (keys.every(({ partition }) => partition === keys[0]!.partition)) return null;
    const queue = this.#queueOf(keys, keys[0]!.partition);
    return queue !== undefined && queue.credits < 1 ? queue.refusal : null;
  }

  /** Returns null if the transaction across partitions may be sent, and otherwise the refusal that it would get. */
  admit(txn: Txn, partition: number): CairnError | null {
    const queue = this.#fullQueueOf(txn, partition);
    if (queue === undefined) return null;
    if (queue.credits < 1) return queue.refusal;
    queue.credits--;
    return null;
  }

  /** Wraps the callback of a transaction, so that its outcome counts. The transaction must own its keys. */
  observing(txn: Txn, partition: number, done: Done): Done {
    return (outcome) => {
      if (outcome instanceof CairnError && isQueueRefusal(outcome)) this.#remember(partition, outcome);
      else {
        const queue = this.#fullQueueOf(txn, partition);
        if (queue !== undefined) queue.credits += CREDITS_PER_RESPONSE;
      }
      done(outcome);
    };
  }

  #fullQueueOf(txn: Txn, partition: number): FullQueue | undefined {
    // A possible retry is always sent, because the coordinator may have the recorded response of an earlier request.
    if (this.isEmpty || txn.retry?.by === 'key' || txn.retry?.isRepeated === true) return undefined;
    return this.#queueOf(keysOf(txn), partition);
  }

  #queueOf(keys: readonly Key[], partition: number): FullQueue | undefined {
    for (const { bytes, hash } of keys) {
      const queue = this.#queues.get(busyKeyId(hash));
      if (queue !== undefined && BY_KEY_BYTES.isSame(queue.busyKey!, bytes)) return queue;
    }
    return this.#queues.get(partition);
  }

  #remember(partition: number, refusal: CairnError): void {
    const { busyKey, isBusyRange, expectedWaitMs } = refusal.extra!;
    // A split has emptied the queue.
    if (expectedWaitMs === 0) return;
    // The rivals for a range must not hold up the other transactions of the partition.
    if (isBusyRange === true) return;
    const key = typeof busyKey === 'string' ? Buffer.from(busyKey) : null;
    const cause = key === null ? partition : busyKeyId(xxHash32(key, 0, key.length));
    const earlier = this.#queues.get(cause);
    earlier?.expiry.cancel();
    const expiry = this.#clock.setTimer(Number(expectedWaitMs) * REMEMBERED_SHARE, () => this.#queues.delete(cause));
    this.#queues.set(cause, { refusal, busyKey: key, expiry, credits: earlier?.credits ?? 0 });
  }
}
