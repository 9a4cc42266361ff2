// A transaction may pass two other nodes before the queue of its coordinator rejects it. Under overload, most
// transactions take that path, and would leave little CPU time for the transactions that commit. So after such a
// refusal, the node that receives the transactions sends only about as many to that queue as come back from it, and
// repeats the refusal to the others.

import { CairnError } from '../../../base/errors.js';
import type { Clock, Timer } from '../../../ports/clock.js';
import type { Done, Txn } from '../../commands/command.js';
import { keyName } from '../../commands/key.js';
import { keysOf } from '../../commands/txn.js';
import { isQueueRefusal } from '../../transactions/txn-queue.js';

/** A queue counts as full for this share of its expected wait, from its latest refusal. */
const REMEMBERED_SHARE = 1 / 2;
/** Sending a few more transactions than come back tests whether the queue has room again. */
const CREDITS_PER_RESPONSE = 1.1;

interface FullQueue {
  readonly refusal: CairnError;
  readonly expiry: Timer;
  /** How many transactions may be sent to the queue. */
  credits: number;
}

export class RecentRefusals {
  readonly #clock: Clock;
  /** By the name of the busy key or, without such a key, by the partition that the transaction was sent to. */
  readonly #queues = new Map<string | number, FullQueue>();

  constructor(clock: Clock) {
    this.#clock = clock;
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
    if (this.#queues.size === 0 || txn.retry?.by === 'key' || txn.retry?.isRepeated === true) return undefined;
    let queue: FullQueue | undefined;
    for (const { bytes } of keysOf(txn)) queue ??= this.#queues.get(keyName(bytes));
    return queue ?? this.#queues.get(partition);
  }

  #remember(partition: number, refusal: CairnError): void {
    const { busyKey, expectedWaitMs } = refusal.extra!;
    // A split has emptied the queue.
    if (expectedWaitMs === 0) return;
    const cause = typeof busyKey === 'string' ? keyName(Buffer.from(busyKey)) : partition;
    const earlier = this.#queues.get(cause);
    earlier?.expiry.cancel();
    const expiry = this.#clock.setTimer(Number(expectedWaitMs) * REMEMBERED_SHARE, () => this.#queues.delete(cause));
    this.#queues.set(cause, { refusal, expiry, credits: earlier?.credits ?? 0 });
  }
}
