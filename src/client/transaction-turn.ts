import type { KeyTurns, Turn, WantedKeys } from '../base/key-turns.js';
import type { Clock, Timer } from '../ports/clock.js';

/** A turn lasts as long as so many attempts took, within these bounds. */
const ATTEMPTS_OF_TURN = 4;
const [SHORTEST_TURN_MS, LONGEST_TURN_MS] = [100, 1000];

/**
 * The place of one transaction among those of its client that meet on the same keys. If 200 of them run at
 * once, one commits and 199 run again. In turns, each runs once more.
 *
 * Turns only save work: the comparisons of the commit keep transactions apart. So a turn can end while its
 * function still runs, which may never return, or may wait for another transaction on the same keys. And a
 * transaction that has waited for too long runs out of turn.
 */
export class TransactionTurn {
  /** The transaction has waited for a turn, or has had one. */
  wasTaken = false;
  readonly #turns: KeyTurns;
  readonly #clock: Clock;
  #turn: Turn | null = null;
  #timer: Timer | null = null;

  constructor(turns: KeyTurns, clock: Clock) {
    this.#turns = turns;
    this.#clock = clock;
  }

  get isHeld(): boolean {
    return this.#turn?.missingKeys === 0;
  }

  /** Resolves when the turn begins, or after `patienceMs` without one. `attemptMs`: what an attempt took. */
  take(keys: WantedKeys, attemptMs: number, patienceMs: number): Promise<void> {
    this.end();
    this.wasTaken = true;
    const turnMs = Math.min(LONGEST_TURN_MS, Math.max(SHORTEST_TURN_MS, ATTEMPTS_OF_TURN * attemptMs));
    return new Promise((resolve) => {
      const endAfter = (ms: number): void => {
        this.#timer?.cancel();
        this.#timer = this.#clock.setTimer(ms, () => {
          this.end();
          resolve();
        });
      };
      const begin = (): void => {
        endAfter(turnMs);
        resolve();
      };
      this.#turn = this.#turns.enter(keys, begin);
      if (this.isHeld) begin();
      else endAfter(patienceMs);
    });
  }

  end(): void {
    this.#timer?.cancel();
    if (this.#turn !== null) this.#turns.leave(this.#turn);
    this.#turn = null;
  }
}

/** Whether a commit would change a key that other transactions take turns for. */
export function jumpsLine(turns: KeyTurns, keys: WantedKeys): boolean {
  for (const [name, isWritten] of keys) if (isWritten && turns.has(name)) return true;
  return false;
}
