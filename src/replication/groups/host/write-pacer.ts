// While compactions are behind, the engine names the rate at which it can take writes. A leader enforces that rate by
// delaying its responses, because clients limit their writes in flight. All writes in flight share the rate equally, so
// a small write is hardly delayed, and one heavy writer does not make the node reject the writes of all clients.

import { CairnError } from '../../../base/errors.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import type { EntryDone } from '../group.ts';

const MAX_DELAY_MS = 500;
/** Delayed responses leave at multiples of this time, so that they share timers and system calls. */
const SLOT_MS = 4;
const RATE_INTERVAL_MS = 250;
/** The weight that earlier intervals keep in the measured share. */
const SHARE_DECAY = 3 / 4;
/** A node that has just become a leader has no share yet. */
const MIN_SHARE = 1 / 16;

type PacedEngine = Pick<Engine, 'pacedBytesPerMs' | 'filledBytes'>;

export class WritePacer {
  readonly #engine: PacedEngine;
  readonly #clock: Clock;
  /** The responses that wait, by the time at which they are due. */
  readonly #slots = new Map<number, (() => void)[]>();
  #writesInFlight = 0;
  #bytesInFlight = 0;
  #bytesPerMs = Infinity;
  #ratedMs = -Infinity;
  /** The recent bytes of this leader's entries, and the bytes that all writes have recently taken in memtables. */
  #ownBytes = 0;
  #allBytes = 0;
  #lastFilledBytes = 0;
  #isClosed = false;

  constructor(engine: PacedEngine, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
  }

  /** Returns the callback for a write that is appended now. The time until its commit counts toward its delay. */
  paced<Answer>(done: EntryDone<Answer>, bytes: number, nowMs: number): EntryDone<Answer> {
    if (nowMs - this.#ratedMs >= RATE_INTERVAL_MS) this.#updateRate(nowMs);
    this.#ownBytes += bytes;
    this.#writesInFlight++;
    this.#bytesInFlight += bytes;
    const sharedBytes = Math.min(this.#writesInFlight * bytes, this.#bytesInFlight);
    const dueMs = nowMs + Math.min(MAX_DELAY_MS, sharedBytes / this.#bytesPerMs);
    return (outcome) => {
      const answer = (): void => {
        this.#writesInFlight--;
        this.#bytesInFlight -= bytes;
        done(outcome);
      };
      if (outcome instanceof CairnError || this.#isClosed) answer();
      else this.#answerAt(dueMs, answer);
    };
  }

  /** Later responses are not delayed. */
  close(): void {
    this.#isClosed = true;
  }

  answerAll(): void {
    for (const slotMs of this.#slots.keys()) this.#answerSlot(slotMs);
  }

  /** The engine's rate includes the overhead of memtables, and the writes of other leaders. */
  #updateRate(nowMs: number): void {
    const { filledBytes, pacedBytesPerMs } = this.#engine;
    const isFresh = nowMs - this.#ratedMs > 2 * MAX_DELAY_MS + RATE_INTERVAL_MS;
    this.#ownBytes = isFresh ? 0 : SHARE_DECAY * this.#ownBytes;
    this.#allBytes = isFresh ? 0 : SHARE_DECAY * (this.#allBytes + filledBytes - this.#lastFilledBytes);
    const share = this.#allBytes === 0 ? 1 : Math.min(1, Math.max(MIN_SHARE, this.#ownBytes / this.#allBytes));
    this.#bytesPerMs = share * pacedBytesPerMs;
    this.#lastFilledBytes = filledBytes;
    this.#ratedMs = nowMs;
  }

  #answerAt(dueMs: number, answer: () => void): void {
    const nowMs = this.#clock.monotonicMs();
    const slotMs = SLOT_MS * Math.round(dueMs / SLOT_MS);
    if (Math.min(dueMs, slotMs) <= nowMs) return answer();
    const waiting = this.#slots.get(slotMs);
    if (waiting !== undefined) return void waiting.push(answer);
    this.#slots.set(slotMs, [answer]);
    this.#clock.setTimer(slotMs - nowMs, () => this.#answerSlot(slotMs));
  }

  #answerSlot(slotMs: number): void {
    const waiting = this.#slots.get(slotMs) ?? [];
    this.#slots.delete(slotMs);
    for (const answer of waiting) answer();
  }
}
