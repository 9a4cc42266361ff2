// A `Slice` bounds the time of one long loop. But 64 such loops would take 64 slices of each loop
// turn, and heartbeats and other requests would wait for all of them.
//
// So all tasks of one kind (queries, patches, watch filters) share a scheduler, which has one time
// budget for each loop turn. When the budget is spent, tasks wait for a later turn in order of
// arrival. Scheduling is cooperative: the task that exceeds the budget is not interrupted.

import { Fifo } from '../base/fifo.ts';
import type { Clock } from './clock.ts';

export type SchedulerClock = Pick<Clock, 'monotonicMs' | 'defer' | 'setTimer'>;

export interface SliceSchedulerOptions {
  /** The time that all tasks together may take in one loop turn. */
  readonly budgetMs: number;
  /**
   * 'charged': tasks measure their own time and pass it to `charge`. 'elapsed': all time since the
   * first use in this loop turn counts. That suits asynchronous tasks, which cannot time themselves.
   */
  readonly accounting: 'charged' | 'elapsed';
  /** How many queued tasks may start in one loop turn. Default: no limit. */
  readonly maxTasksPerTurn?: number;
}

/** Background tasks pause if they exceed the budget by more than this. */
const MAX_OVERRUN_MS = 1;
/**
 * A slice begins at the end of a loop turn, before timers and sockets are served again. After this much work in that turn,
 * the slice is left out, so that two long tasks never follow each other directly.
 */
const LONG_TURN_MS = 50;

export class SliceScheduler {
  /** With 'elapsed' accounting, the time of the first use in this loop turn. */
  startedMs = 0;
  readonly #clock: SchedulerClock;
  readonly #options: SliceSchedulerOptions;
  readonly #tasks = new Fifo<() => Promise<void> | void>();
  readonly #backgroundTasks = new Fifo<() => void>();
  #chargedMs = 0;
  #isSliceOpen = false;
  #isBackgroundPaused = false;

  constructor(clock: SchedulerClock, options: SliceSchedulerOptions) {
    this.#clock = clock;
    this.#options = options;
  }

  /** Whether the budget of this loop turn is spent. */
  get isOver(): boolean {
    const { accounting, budgetMs } = this.#options;
    if (accounting === 'charged') return this.#chargedMs >= budgetMs;
    this.#openSlice();
    return this.#clock.monotonicMs() - this.startedMs > budgetMs;
  }

  charge(spentMs: number): void {
    this.#chargedMs += spentMs;
    this.#openSlice();
  }

  /** Runs `task` after all earlier tasks, when there is budget. The task must not throw. */
  enqueue(task: () => void): void {
    this.#tasks.push(task);
    this.#openSlice();
  }

  /**
   * Like `enqueue`, for an async function. Await the result directly: the scheduler gives the caller
   * one microtask for its work, and then checks whether budget is left for the next task.
   */
  wait(): Promise<void> {
    this.#openSlice();
    return new Promise((resume) => this.#tasks.push(() => Promise.resolve(resume())));
  }

  /**
   * Queues a task of low priority. Background tasks get the budget that other tasks leave, but at
   * least one of them runs in each turn. After an overrun they pause for as long as they have run,
   * because a write takes many loop turns and would otherwise wait for an overrun in each turn.
   */
  enqueueBackground(task: () => void): void {
    this.#backgroundTasks.push(task);
    this.#openSlice();
  }

  /** Arranges for the budget to be renewed at the end of this loop turn. An idle scheduler costs nothing. */
  #openSlice(): void {
    if (this.#isSliceOpen) return;
    this.#isSliceOpen = true;
    if (this.#options.accounting === 'elapsed') this.startedMs = this.#clock.monotonicMs();
    this.#clock.defer(() => void this.#runNextSlice());
  }

  async #runNextSlice(): Promise<void> {
    this.#isSliceOpen = false;
    const wasLong = this.#chargedMs >= LONG_TURN_MS;
    this.#chargedMs = 0;
    if (wasLong) this.charge(this.#options.budgetMs);
    const { maxTasksPerTurn = Infinity } = this.#options;
    for (let started = 0; started < maxTasksPerTurn && this.#tasks.length > 0 && !this.isOver; started++) {
      this.#openSlice();
      const resuming = this.#tasks.shift()!();
      if (resuming instanceof Promise) await resuming;
    }
    if (this.#backgroundTasks.length > 0 && !this.#isBackgroundPaused) this.#runBackgroundTasks();
  }

  #runBackgroundTasks(): void {
    this.#openSlice();
    const chargedBeforeMs = this.#chargedMs;
    do this.#backgroundTasks.shift()!();
    while (this.#backgroundTasks.length > 0 && !this.isOver);
    const spentMs = this.#chargedMs - chargedBeforeMs;
    if (spentMs <= this.#options.budgetMs + MAX_OVERRUN_MS) return;
    this.#isBackgroundPaused = true;
    this.#clock.setTimer(spentMs, () => {
      this.#isBackgroundPaused = false;
      this.#openSlice();
    });
  }
}
