// Every call has a deadline, and hardly any call reaches it. A Node.js timer for each call would add to the cost of
// every get. Calls with the same time limit expire in the order in which they began, so they share one timer here.

import type { Clock, Timer } from '../ports/clock.ts';

export interface Expiring {
  deadlinePassed(): void;
}

/** An element of a doubly linked list. */
export interface Deadline {
  readonly atMs: number;
  readonly call: Expiring;
  earlier: Deadline | null;
  later: Deadline | null;
}

export class DeadlineQueue {
  readonly #clock: Clock;
  #first: Deadline | null = null;
  #last: Deadline | null = null;
  /** Due no later than the first deadline. An empty queue has no timer, which could keep the process alive. */
  #timer: Timer | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `atMs` is a monotonic time, and must not precede a deadline in the queue. */
  add(atMs: number, call: Expiring): Deadline {
    const deadline = { atMs, call, earlier: this.#last, later: null };
    if (this.#last === null) {
      this.#first = deadline;
      this.#wakeAt(atMs);
    } else this.#last.later = deadline;
    this.#last = deadline;
    return deadline;
  }

  /** Has no effect if the deadline has passed or was removed. */
  remove(deadline: Deadline): void {
    const { earlier, later } = deadline;
    if (earlier !== null) earlier.later = later;
    else if (this.#first === deadline) this.#first = later;
    else return;
    if (later !== null) later.earlier = earlier;
    else this.#last = earlier;
    deadline.earlier = deadline.later = null;
    if (this.#first === null) this.#timer?.cancel();
  }

  #wakeAt(atMs: number): void {
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(Math.max(0, atMs - this.#clock.monotonicMs()), () => this.#expire(atMs));
  }

  #expire(dueMs: number): void {
    // Rounding can leave the clock just short of the time that the timer was set for.
    const nowMs = Math.max(dueMs, this.#clock.monotonicMs());
    for (let first = this.#first; first !== null; first = this.#first) {
      if (first.atMs > nowMs) return this.#wakeAt(first.atMs);
      this.remove(first);
      first.call.deadlinePassed();
    }
  }
}
