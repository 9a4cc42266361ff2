// A transaction may pass two other nodes before the queue of its coordinator rejects it. Under overload, most
// transactions take that path, and would leave little CPU time for the transactions that commit. A full queue has
// seconds of work, so the node that receives the transactions repeats such a refusal by itself for a short time.

import { CairnError } from '../../../base/errors.js';
import type { Clock } from '../../../ports/clock.js';
import type { Done, Txn } from '../../commands/command.js';
import { keyName } from '../../commands/key.js';
import { keysOf } from '../../commands/txn.js';
import { isQueueRefusal } from '../../transactions/txn-queue.js';

/** The share of the queue's expected wait for which its refusal is repeated. */
const REPEATED_SHARE = 1 / 8;

export class RecentRefusals {
  readonly #clock: Clock;
  /** By the name of the busy key or, without such a key, by the partition that the transaction was sent to. */
  readonly #refusals = new Map<string | number, CairnError>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the refusal that a transaction across partitions would probably get, or null. */
  refusalOf(txn: Txn, partition: number): CairnError | null {
    // The coordinator may have the recorded response of an earlier request.
    const mayBeRepeated = txn.retry?.by === 'key' || txn.retry?.isRepeated === true;
    if (this.#refusals.size === 0 || mayBeRepeated) return null;
    let refusal = this.#refusals.get(partition);
    for (const { bytes } of keysOf(txn)) refusal ??= this.#refusals.get(keyName(bytes));
    return refusal ?? null;
  }

  /** Wraps the callback of a transaction, so that its refusal is remembered. */
  observing(partition: number, done: Done): Done {
    return (outcome) => {
      if (outcome instanceof CairnError && isQueueRefusal(outcome)) this.#remember(partition, outcome);
      done(outcome);
    };
  }

  #remember(partition: number, refusal: CairnError): void {
    const { busyKey, expectedWaitMs } = refusal.extra!;
    const cause = typeof busyKey === 'string' ? keyName(Buffer.from(busyKey)) : partition;
    if (this.#refusals.has(cause)) return;
    this.#refusals.set(cause, refusal);
    this.#clock.setTimer(Number(expectedWaitMs) * REPEATED_SHARE, () => this.#refusals.delete(cause));
  }
}
