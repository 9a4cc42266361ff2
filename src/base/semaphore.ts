import { assert } from './assert.ts';
import { LinkedList, type ListEntry } from './linked-list.ts';

/** Identifies a request that had to wait. Null stands for a request that got its permit at once. */
export type PermitRequest = ListEntry<() => void> | null;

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
  readonly #queues = new Map<string, LinkedList<() => void>>();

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
    return this.tryAcquire() ? null : new Promise((resolve) => void this.request(resolve, queue));
  }

  /** Like `acquire`, but can be cancelled. Calls `onAcquired` at once, or from a later `release`. */
  request(onAcquired: () => void, queue = ''): PermitRequest {
    if (this.tryAcquire()) {
      onAcquired();
      return null;
    }
    const waiters = this.#queues.get(queue) ?? new LinkedList();
    if (waiters.length === 0) this.#queues.set(queue, waiters);
    return waiters.push(onAcquired);
  }

  /** Withdraws a request from the queue that it has named. Does nothing if the request already has its permit. */
  cancel(request: PermitRequest, queue = ''): void {
    const waiters = this.#queues.get(queue);
    if (request !== null) waiters?.remove(request);
    if (waiters?.length === 0) this.#queues.delete(queue);
  }

  release(): void {
    assert(this.#available < this.#permits, 'a permit was released that nobody had acquired');
    if (!this.hasWaiters) {
      this.#available++;
      return;
    }
    const [queue, waiters] = this.#queues.entries().next().value!;
    const request = waiters.first!;
    waiters.remove(request);
    if (waiters.length === 0 || this.#queues.size > 1) {
      this.#queues.delete(queue);
      if (waiters.length > 0) this.#queues.set(queue, waiters);
    }
    request.item();
  }

  /** Holds a permit until `task` has settled. The task never starts before `run` has returned. */
  run<T>(task: () => Promise<T>, queue = ''): Promise<T> {
    const result = (this.acquire(queue) ?? Promise.resolve()).then(task);
    const release = (): void => this.release();
    result.then(release, release);
    return result;
  }
}
