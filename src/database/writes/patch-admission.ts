import { CairnError } from '../../base/errors.js';
import type { Clock } from '../../ports/clock.js';

/** The time for patches in one loop turn. The patch that exceeds it is the last one of the turn. */
const TURN_MS = 4;
/** When the oldest patch has waited this long, more patches come than the node can evaluate. */
const MAX_WAIT_MS = 1000;
const MAX_WAITING_BYTES = 64 << 20;

interface Waiting {
  readonly bytes: number;
  readonly sinceMs: number;
  readonly resume: () => void;
}

/**
 * Spreads patches over loop turns. The patch of a value of 1 MiB takes 10 to 50 ms. When many come
 * at once, one is evaluated and the others wait here, so that the node can send heartbeats and
 * answer other requests in between.
 */
export class PatchTurns {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'defer'>;
  /** The patches that wait, oldest first. */
  readonly #waiting: Waiting[] = [];
  #waitingBytes = 0;
  #startedMs = 0;
  /** The time that patches have taken in this loop turn. */
  #spentMs = 0;
  #isTurnWatched = false;

  constructor(clock: Pick<Clock, 'monotonicMs' | 'defer'>) {
    this.#clock = clock;
  }

  /** Whether a patch may be evaluated now. Otherwise it has to `wait`. */
  get hasTime(): boolean {
    return this.#spentMs < TURN_MS && this.#waiting.length === 0;
  }

  /**
   * Resolves when there is time for a patch of `bytes` bytes. The caller evaluates it at once.
   * Rejects with `overloaded` while too many wait.
   */
  async wait(bytes: number): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const waitedMs = Math.round(nowMs - (this.#waiting[0]?.sinceMs ?? nowMs));
    if (waitedMs >= MAX_WAIT_MS || this.#waitingBytes >= MAX_WAITING_BYTES) {
      const expected = `expected patches to wait for less than ${MAX_WAIT_MS} ms and to have less than ${MAX_WAITING_BYTES} bytes`;
      throw new CairnError('overloaded', `${expected}, found ${waitedMs} ms and ${this.#waitingBytes} bytes; retry`);
    }
    this.#waitingBytes += bytes;
    this.#watchTurn();
    await new Promise<void>((resume) => this.#waiting.push({ bytes, sinceMs: nowMs, resume }));
  }

  /** Call this before the evaluation of a patch. */
  begin(): void {
    this.#startedMs = this.#clock.monotonicMs();
  }

  /** Call this after the evaluation. */
  end(): void {
    this.#spentMs += this.#clock.monotonicMs() - this.#startedMs;
    this.#watchTurn();
    if (this.#spentMs < TURN_MS) this.#resumeOldest();
  }

  #resumeOldest(): void {
    const oldest = this.#waiting.shift();
    if (oldest === undefined) return;
    this.#waitingBytes -= oldest.bytes;
    oldest.resume();
  }

  /** Gives the next turn new time, and resumes the patch that has waited longest. */
  #watchTurn(): void {
    if (this.#isTurnWatched) return;
    this.#isTurnWatched = true;
    this.#clock.defer(() => {
      this.#isTurnWatched = false;
      this.#spentMs = 0;
      if (this.#waiting.length === 0) return;
      this.#watchTurn();
      this.#resumeOldest();
    });
  }
}
