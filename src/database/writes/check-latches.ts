import { CairnError } from '../../base/errors.js';
import { KeyTurns, type Turn } from '../../base/key-latches.js';
import type { Clock } from '../../ports/clock.js';
import { keyName } from '../commands/key.js';
import { workSpecOf, type Work } from './step.js';
import { keyLocked } from './lock-table.js';

/** The limits hold for all partitions together. More writes are refused. */
const MAX_WAITING = 16_384;
const MAX_WAITING_BYTES = 64 << 20;

/** The turn of one write. */
export interface CheckTurn {
  readonly turn: Turn;
  /** Null if the turn has begun at once. Rejects when the write has waited for too long. */
  readonly begun: Promise<void> | null;
}

/**
 * Keeps a key as it is while a worker checks its next value. The result of a patch or increment
 * depends on the value before it. If another write came first, the check would be of no use: of 30
 * patches at once, one would be stored and 29 checked again. So writes of such a key take turns, in
 * the order in which they came.
 *
 * Turns only save work, as a value is stored only if these very bytes were checked. A write gives
 * its turn up before it waits for a transaction's lock, so that nobody waits in a circle.
 */
export class CheckTurns {
  readonly #turns = new KeyTurns();
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #maxWaitMs: number;
  #waiting = 0;
  #waitingBytes = 0;

  /** `maxWaitMs` is how long a client's write may wait. */
  constructor(clock: Pick<Clock, 'setTimer'>, maxWaitMs: number) {
    this.#clock = clock;
    this.#maxWaitMs = maxWaitMs;
  }

  /**
   * Whether the work names a key for which others take turns. Allocates nothing while no value is
   * checked.
   */
  isInDemand(work: Work): boolean {
    return !this.#turns.isEmpty && this.keysInDemand(work).length > 0;
  }

  keysInDemand(work: Work): Uint8Array[] {
    if (this.#turns.isEmpty) return [];
    const keys = workSpecOf(work).keys(work);
    return keys.flatMap(({ bytes }) => (this.#turns.has(keyName(bytes)) ? [bytes] : []));
  }

  /** Returns a turn that has the keys and those of `held`, which it replaces. */
  take(work: Work, keys: readonly Uint8Array[], held: CheckTurn | null): CheckTurn {
    // What puts store does not depend on each other, so they share a key.
    const isExclusive = workSpecOf(work).isLong;
    const wanted = new Map(held?.turn.keys);
    for (const key of keys) wanted.set(keyName(key), isExclusive);
    if (held !== null && wanted.size === held.turn.keys.size) return { turn: held.turn, begun: null };
    this.leave(held);
    let onBegin = (): void => undefined;
    const turn = this.#turns.enter(wanted, () => onBegin());
    if (turn.missingKeys === 0) return { turn, begun: null };
    return { turn, begun: this.#wait(work, new Promise((resolve) => (onBegin = resolve))) };
  }

  leave(held: CheckTurn | null): void {
    if (held !== null) this.#turns.leave(held.turn);
  }

  async #wait(work: Work, begun: Promise<void>): Promise<void> {
    const bytes = workSpecOf(work).bytes(work);
    if (this.#waiting >= MAX_WAITING || this.#waitingBytes + bytes > MAX_WAITING_BYTES) {
      const found = `${this.#waiting} writes with ${this.#waitingBytes} bytes`;
      throw new CairnError('overloaded', `${found} wait for schema checks of their keys; retry`);
    }
    this.#waiting++;
    this.#waitingBytes += bytes;
    const maxWaitMs = work.kind === 'step' ? work.maxWaitMs : this.#maxWaitMs;
    try {
      await new Promise<void>((resolve, reject) => {
        const timer = this.#clock.setTimer(Math.max(0, maxWaitMs), () => reject(tooLate(work, maxWaitMs)));
        void begun.then(() => {
          timer.cancel();
          resolve();
        });
      });
    } finally {
      this.#waiting--;
      this.#waitingBytes -= bytes;
    }
  }
}

/** After `key_locked` the coordinator tries a transaction again. */
function tooLate(work: Work, waitedMs: number): CairnError {
  const why = `earlier writes of the key have been checked with their schema for ${Math.round(waitedMs)} ms`;
  return work.kind === 'step' ? keyLocked(why) : new CairnError('overloaded', `${why}, and nothing was written; retry`);
}
