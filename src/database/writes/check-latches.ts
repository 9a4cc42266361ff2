import { CairnError } from '../../base/errors.ts';
import { contains } from '../../base/key-ranges.ts';
import type { Clock } from '../../ports/clock.ts';
import type { QueueQuota } from '../../ports/queue-pool.ts';
import { appendsOf, numberedRangeOf } from '../commands/append.ts';
import { keyName } from '../commands/key.ts';
import { isLongWork, txnOfWork, workSpecOf, type Work } from './step.ts';
import { keyLocked } from './lock-table.ts';
import { TimedLatches, type WriteLatches } from './timed-latches.ts';

/**
 * Keeps a key unchanged while a worker checks its next value against a schema. The result of a patch or
 * increment depends on the previous value. If another write came first, the check would be wasted: of
 * 30 concurrent patches, one would be stored and 29 checked again. So writes of such a key are serialized.
 *
 * The latches only save work: a value is stored only if exactly its bytes were checked. A write
 * releases its latches before it waits for a transaction's lock, which rules out a deadlock.
 */
export class CheckLatches {
  readonly #latches: TimedLatches;
  readonly #maxWaitMs: number;

  /** `maxWaitMs` is how long a client's write may wait. */
  constructor(clock: Pick<Clock, 'setTimer'>, maxWaitMs: number, quota: QueueQuota) {
    this.#maxWaitMs = maxWaitMs;
    this.#latches = new TimedLatches(clock, quota, tooLate);
  }

  /** Whether the work names a latched key. Allocates nothing while no value is being checked. */
  isContended(work: Work): boolean {
    return !this.#latches.isEmpty && this.contendedKeys(work).length > 0;
  }

  contendedKeys(work: Work): Uint8Array[] {
    if (this.#latches.isEmpty) return [];
    const keys = workSpecOf(work).keys(work);
    return keys.flatMap(({ bytes }) => (this.#latches.has(keyName(bytes)) ? [bytes] : []));
  }

  /** Latches `keys` and the keys of `held`. The result replaces `held`. */
  acquire(work: Work, keys: readonly Uint8Array[], held: WriteLatches | null): WriteLatches {
    // A put does not depend on the previous value, so puts share a latch.
    const isExclusive = isLongWork(work);
    const wanted = new Map(held?.request.keys);
    for (const key of latchedKeys(work, keys)) wanted.set(keyName(key), isExclusive);
    if (held !== null && wanted.size === held.request.keys.size) return { request: held.request, acquired: null };
    this.release(held);
    return this.#latches.acquireFor(work, wanted, work.kind === 'step' ? work.maxWaitMs : this.#maxWaitMs);
  }

  release(held: WriteLatches | null): void {
    if (held !== null) this.#latches.release(held.request);
  }
}

/** The key of an append changes while the append waits, so its counter is latched instead. */
function latchedKeys(work: Work, keys: readonly Uint8Array[]): readonly Uint8Array[] {
  const txn = txnOfWork(work);
  const appends = txn === null ? [] : appendsOf(txn);
  return keys.map((key) => appends.find((append) => contains(numberedRangeOf(append), key))?.key.bytes ?? key);
}

/** After `key_locked` the coordinator tries a transaction again. */
function tooLate(work: Work, waitedMs: number): CairnError {
  const why = `the write waited ${Math.round(waitedMs)} ms for schema checks of earlier writes to the key`;
  return work.kind === 'step' ? keyLocked(why) : new CairnError('overloaded', `${why}, and nothing was written; retry`);
}
