// uWebSockets.js reads a socket for as long as each read fills its buffer. A client that sends pipelined requests
// or tiny chunks faster than the node handles them would thus block the event loop without end, and with it Raft's
// heartbeats. Only closing the connection stops the reads (rule bad-input-costs-one-connection).

import type { Clock } from '../../../ports/clock.ts';

/** A request counts as this many units of work. A chunk of a body counts as one unit. */
export const REQUEST_WORK = 4;
/**
 * Work is counted in steps of this size, across turns. The limit is exceeded when a second step ends in the same turn
 * of the event loop. Ordinary connections together cause far less work.
 */
const STEP_WORK = 1 << 18;

export class TurnLimit {
  readonly #clock: Pick<Clock, 'defer'>;
  #work = 0;
  #hasStepInTurn = false;

  constructor(clock: Pick<Clock, 'defer'>) {
    this.#clock = clock;
  }

  /** Counts the work. Returns true if the caller must close its connection. */
  isExceededBy(work: number): boolean {
    this.#work += work;
    if (this.#work < STEP_WORK) return false;
    this.#work = 0;
    if (this.#hasStepInTurn) return true;
    this.#hasStepInTurn = true;
    this.#clock.defer(() => (this.#hasStepInTurn = false));
    return false;
  }
}
