import { assert } from './assert.js';

/**
 * A fair counting semaphore. It limits how many tasks use a resource at the same time.
 *
 * A released permit goes directly to the next waiter, so a new caller never overtakes a waiter.
 * Callers may name a queue. Each queue is served in order of arrival, and the queues are served
 * round robin, so that one busy user of the resource cannot starve the other users.
 */
export class Semaphore {
  readonly #permits: number;
  #available: number;
  /** The queues that have waiters, in the order in which they are served. */
  readonly #queues = new Map<string, Set<() => void>>();

  constructor(permits: number) {
    this.#permits = permits;
    this.#available = permits;
  }

  get hasWaiters(): boolean {
    return this.#queues.size > 0;
  }

  hasWaitersIn(queue: string): boolean {
    return this.#queues.has(queue);
  }

  /** Takes a permit if one is available, and never waits. */
  tryAcquire(): boolean {
    if (this.#available === 0) return false;
    this.#available--;
    return true;
  }

  /** Takes a permit. Returns null if a permit was available, so that the caller need not yield. */
  acquire(queue = ''): Promise<void> | null {
    return this.tryAcquire() ? null : new Promise((resolve) => this.request(resolve, queue));
  }

  /**
   * Like `acquire`, but can be cancelled. Calls `onAcquired` at once, or from a later `release`. The function
   * identifies the request, so two waiting requests must not share a function.
   */
  request(onAcquired: () => void, queue = ''): void {
    if (this.tryAcquire()) return onAcquired();
    const waiters = this.#queues.get(queue) ?? new Set();
    waiters.add(onAcquired);
    this.#queues.set(queue, waiters);
  }

  /** Withdraws a request. Does nothing if the request already has its permit. */
  cancel(onAcquired: () => void, queue = ''): void {
    const waiters = this.#queues.get(queue);
    waiters?.delete(onAcquired);
    if (waiters?.size === 0) this.#queues.delete(queue);
  }

  release(): void {
    assert(this.#available < this.#permits, 'a permit was released that nobody had acquired');
    if (!this.hasWaiters) {
      this.#available++;
      return;
    }
    const [queue, waiters] = this.#queues.entries().next().value!;
    const onAcquired = waiters.values().next().value!;
    waiters.delete(onAcquired);
    this.#queues.delete(queue);
    if (waiters.size > 0) this.#queues.set(queue, waiters);
    onAcquired();
  }

  /** Holds a permit until `task` has settled. The task never starts before `run` has returned. */
  run<T>(task: () => Promise<T>, queue = ''): Promise<T> {
    const result = (this.acquire(queue) ?? Promise.resolve()).then(task);
    const release = (): void => this.release();
    result.then(release, release);
    return result;
  }
}
