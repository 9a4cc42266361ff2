import type { Prng } from '../prng.ts';
import type { EventSource, ScheduledEvent, Scheduler } from './scheduler.ts';

/**
 * The events of one process. While it is paused (SIGSTOP), events that come due are held back. When
 * it goes on, it gets all of them at once: input from sockets and disk, and timers, in either
 * order, as in a real event loop. Calls that they defer run after all of them.
 */
export class ProcessEvents implements EventSource {
  readonly #world: Scheduler;
  #isPaused = false;
  readonly #arrived: (() => void)[] = [];
  readonly #due: (() => void)[] = [];

  constructor(world: Scheduler) {
    this.#world = world;
  }

  get nowMs(): number {
    return this.#world.nowMs;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  schedule(delayMs: number, callback: () => void): ScheduledEvent {
    let isCancelled = false;
    const event = this.#world.schedule(delayMs, () => {
      const run = (): void => {
        if (!isCancelled) this.run(callback);
      };
      if (this.#isPaused) this.#due.push(run);
      else run();
    });
    return {
      cancel: () => {
        isCancelled = true;
        event.cancel();
      },
    };
  }

  defer(callback: () => void): void {
    this.#world.defer(() => {
      if (this.#isPaused) this.#due.push(() => this.run(callback));
      else this.run(callback);
    });
  }

  /** Runs the callback in this process. */
  run<T>(callback: () => T): T {
    this.#world.process = this;
    return callback();
  }

  /** Something reaches the process from outside, now or when it goes on. */
  arrive(callback: () => void): void {
    if (this.#isPaused) this.#arrived.push(() => this.run(callback));
    else this.run(callback);
  }

  pause(): void {
    this.#isPaused = true;
  }

  /**
   * With `prng` the input is read in any order, as if each piece had a socket of its own. Without
   * it, it is read in the order in which it came.
   */
  resume(timersFirst: boolean, prng?: Prng): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    const due = this.#due.splice(0);
    const left = this.#arrived.splice(0);
    const shuffle = (): (() => void)[] =>
      Array.from({ length: left.length }, () => left.splice(prng!.below(left.length), 1)[0]!);
    const arrived = prng === undefined ? left : shuffle();
    // Deferred, so that calls which they defer run after all of them.
    for (const callback of timersFirst ? [...due, ...arrived] : [...arrived, ...due]) this.#world.defer(callback);
  }
}
