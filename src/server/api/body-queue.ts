// A body takes memory from the `BodyBudget` as its bytes arrive, so a declared length alone costs nothing. When the
// budget is exhausted, the body waits with its socket paused (rule busy-nodes-queue). However, half-received bodies
// could hold the whole budget and wait for each other.
//
// A few overflow permits prevent this deadlock. The holder of a permit receives its whole body outside the budget, and
// never waits again. A waiting body continues as soon as it gets either a permit or room in the budget.

import type { CairnError } from '../../base/errors.js';
import type { FrameBudget } from '../../encoding/codec/frame.js';
import { AdmissionQueue, type Caller } from '../../ports/admission-queue.js';
import type { Clock } from '../../ports/clock.js';
import { BodyBudget } from './body-budget.js';

/** Shorter than `HTTP_TIMEOUT_MS`, after which a server closes a connection that makes no progress. */
export const MAX_BODY_WAIT_MS = 5000;
const BUDGET_BYTES_PER_PERMIT = 64 << 20;

/** What the bodies of one port share. */
export class BodyQueue {
  readonly budget: BodyBudget;
  readonly overflow: AdmissionQueue;
  readonly clock: Clock;
  /** In order of arrival. */
  readonly waiters = new Set<BodyShare>();

  constructor(maxBytes: number, clock: Clock) {
    this.budget = new BodyBudget(maxBytes);
    this.overflow = new AdmissionQueue('request bodies', Math.ceil(maxBytes / BUDGET_BYTES_PER_PERMIT), clock);
    this.clock = clock;
  }
}

interface Wait extends Caller {
  readonly done: (refusal: CairnError | null) => void;
}

/** The memory of one body. After `giveBack`, the share can serve the next body. */
export class BodyShare implements FrameBudget {
  readonly #queue: BodyQueue;
  #reservedBytes = 0;
  #wantedBytes = 0;
  #hasPermit = false;
  #wait: Wait | null = null;

  constructor(queue: BodyQueue) {
    this.#queue = queue;
  }

  get isWaiting(): boolean {
    return this.#wait !== null;
  }

  grow(_fromBytes: number, toBytes: number): CairnError | null {
    if (this.#hasPermit || toBytes <= this.#reservedBytes) return null;
    this.#wantedBytes = toBytes;
    const refusal = this.#reserve();
    if (refusal === null || !this.#queue.overflow.tryAcquire()) return refusal;
    this.#usePermit();
    return null;
  }

  /**
   * Waits for the memory that `grow` has refused, and replaces an earlier wait. `heldBytes` have been read from the
   * socket, but are not in the budget. Throws if the queue is full.
   */
  wait(heldBytes: number, user: string | undefined, done: Wait['done']): void {
    const { overflow, waiters } = this.#queue;
    // An earlier wait has ended, and its callback is about to run.
    if (this.isWaiting && !waiters.has(this)) return;
    this.#cancelWait();
    const wait: Wait = { isOpen: true, done };
    overflow.enqueue({ bytes: heldBytes, maxWaitMs: MAX_BODY_WAIT_MS, user, caller: wait }, (refusal) => {
      if (!waiters.delete(this)) return;
      if (refusal === null) this.#usePermit();
      this.#wake(wait, refusal);
    });
    this.#wait = wait;
    waiters.add(this);
  }

  /** Also cancels a wait. Call this however the body ends. A second call has no effect. */
  giveBack(): void {
    this.#cancelWait();
    this.#freeBudget();
    if (!this.#hasPermit) return;
    this.#hasPermit = false;
    this.#queue.overflow.release();
  }

  #reserve(): CairnError | null {
    const refusal = this.#queue.budget.grow(this.#reservedBytes, this.#wantedBytes);
    if (refusal === null) this.#reservedBytes = this.#wantedBytes;
    return refusal;
  }

  #usePermit(): void {
    this.#hasPermit = true;
    this.#freeBudget();
  }

  #freeBudget(): void {
    this.#queue.budget.giveBack(this.#reservedBytes);
    this.#reservedBytes = 0;
    for (const waiter of this.#queue.waiters) {
      if (waiter.#reserve() !== null) return;
      waiter.#leaveQueue();
      waiter.#wake(waiter.#wait!, null);
    }
  }

  #leaveQueue(): void {
    if (this.#queue.waiters.delete(this)) this.#wait!.onAborted?.();
  }

  #cancelWait(): void {
    this.#leaveQueue();
    this.#wait = null;
  }

  /** The call is deferred, because the request that frees the memory still uses the server's scratch objects. */
  #wake(wait: Wait, refusal: CairnError | null): void {
    this.#queue.clock.defer(() => {
      if (this.#wait !== wait) return;
      this.#wait = null;
      wait.done(refusal);
    });
  }
}
