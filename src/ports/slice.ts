import type { Clock } from './clock.ts';
import type { SliceScheduler } from './slice-scheduler.ts';

/**
 * Long work on the main thread yields to the event loop after this time, so that sockets are read.
 */
export const SLICE_MS = 4;
const STEPS_PER_CLOCK_READ = 64;

/** Resolves when the event loop has had a turn. */
export function nextTurn(clock: Pick<Clock, 'defer'>): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve));
}

/** Like `nextTurn`, but all callers of a turn share one promise, and so continue directly after each other. */
export function sharedNextTurn(clock: Pick<Clock, 'defer'>): () => Promise<void> {
  let turn: Promise<void> | null = null;
  return () => (turn ??= nextTurn(clock).then(() => void (turn = null)));
}

/** The time slice of a long loop: `if (slice.step()) await slice.turn()`. */
export interface TimeSlice {
  readonly startedMs: number;
  readonly isOver: boolean;
  /** Counts a step of the loop. True if the slice is over. */
  step(): boolean;
  /** Yields to the event loop, and begins the next slice. */
  turn(): Promise<void>;
}

interface SliceOptions {
  /** Returns how many loops share SLICE_MS at the moment. */
  readonly sharers?: () => number;
  /** A further slice begins only in a loop turn in which this scheduler has budget left. */
  readonly scheduler?: SliceScheduler | undefined;
}

/** SLICE_MS of each loop turn. */
export class Slice implements TimeSlice {
  startedMs: number;
  readonly #clock: Clock;
  readonly #sharers: (() => number) | undefined;
  readonly #scheduler: SliceScheduler | undefined;
  #steps = 0;

  constructor(clock: Clock, { sharers, scheduler }: SliceOptions = {}) {
    this.#clock = clock;
    this.#sharers = sharers;
    this.#scheduler = scheduler;
    this.startedMs = clock.monotonicMs();
  }

  get isOver(): boolean {
    return this.#clock.monotonicMs() - this.startedMs > SLICE_MS / (this.#sharers?.() || 1);
  }

  /** Counts a step that is too short for a clock read of its own. True if the slice is over. */
  step(): boolean {
    return ++this.#steps % STEPS_PER_CLOCK_READ === 0 && this.isOver;
  }

  async turn(): Promise<void> {
    await nextTurn(this.#clock);
    if (this.#scheduler?.isOver === true) await this.#scheduler.wait();
    this.startedMs = this.#clock.monotonicMs();
  }
}
