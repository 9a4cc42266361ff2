import { performance } from 'node:perf_hooks';
import type { Clock, Timer } from '../ports/clock.ts';
import { clearTimeout, setImmediate, setTimeout } from './real-timers.ts';

/** The longest delay that `setTimeout` accepts. With a longer one Node fires after 1 ms. */
const LONGEST_DELAY_MS = 2 ** 31 - 1;

/** From this delay on, a timer takes a millisecond more. It would otherwise often wake the process twice. */
const PADDED_DELAY_MS = 50;

export class NodeClock implements Clock {
  readonly #keepsAlive: boolean;

  /** `keepsAlive`: the process does not end while a timer runs. A server has its ports for that. */
  constructor({ keepsAlive = false } = {}) {
    this.#keepsAlive = keepsAlive;
  }

  wallMs(): number {
    return Date.now();
  }

  monotonicMs(): number {
    return performance.now();
  }

  cpuMs(): number {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return new NodeTimer(delayMs, callback, this.#keepsAlive);
  }

  defer(callback: () => void): void {
    setImmediate(callback);
  }
}

class NodeTimer implements Timer {
  readonly #dueMs: number;
  readonly #callback: () => void;
  readonly #keepsAlive: boolean;
  #handle: NodeJS.Timeout;

  constructor(delayMs: number, callback: () => void, keepsAlive: boolean) {
    this.#keepsAlive = keepsAlive;
    this.#dueMs = performance.now() + delayMs;
    this.#callback = callback;
    this.#handle = this.#start(delayMs >= PADDED_DELAY_MS ? delayMs + 1 : delayMs);
  }

  cancel(): void {
    clearTimeout(this.#handle);
  }

  #start(delayMs: number): NodeJS.Timeout {
    // Rounded up: setTimeout drops the fraction, and a timer must never be early.
    const handle = setTimeout(this.#fire, Math.min(Math.ceil(delayMs), LONGEST_DELAY_MS));
    return this.#keepsAlive ? handle : handle.unref();
  }

  readonly #fire = (): void => {
    // libuv's clock is cached in whole milliseconds and may be up to 1 ms ahead of performance.now.
    const remainingMs = this.#dueMs - performance.now();
    if (remainingMs > 0) this.#handle = this.#start(remainingMs);
    else this.#callback();
  };
}
