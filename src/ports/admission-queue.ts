// Some work needs so much memory or CPU that a node runs only a few requests of its kind at a time. But clients send
// bursts, and a request that could run a few milliseconds later must not fail (rule busy-nodes-queue).
//
// A request that finds no free permit therefore waits in this queue. Users are served round robin, and each user's
// requests in order of arrival. The queue is bounded by bytes, and each wait by a timeout. A request that leaves the
// queue without a permit has not been executed, so the client may repeat the request.
//
// Queues on different nodes cannot deadlock, because work for other nodes has its own queues. The holder of a permit
// from such a queue must never wait in another admission queue.

import { CairnError } from '../base/errors.ts';
import { LinkedList } from '../base/linked-list.ts';
import { Semaphore, type PermitRequest } from '../base/semaphore.ts';
import type { Clock } from './clock.ts';
import { QueuePool, type QueueQuota } from './queue-pool.ts';

/** Estimates the memory of a waiting request without its body, so that the number of small requests is bounded too. */
export const REQUEST_OVERHEAD_BYTES: number = 4 << 10;
/** Only users without a waiting request may use this part, so that one user cannot keep the others out. */
const RESERVED_SHARE = 1 / 8;
/**
 * The share of its timeout for which a request waits. If requests could use up their time in the queue, an overloaded
 * node would start each request just before its deadline, and finish none.
 */
export const WAIT_SHARE = 0.5;

/** The client of a request. */
export interface Caller {
  /** False once the client has disconnected or cancelled the request. */
  readonly isOpen: boolean;
  /** The protocol calls this function when `isOpen` becomes false. A queue sets the function while the request waits. */
  onAborted?: (() => void) | null;
  /** Called when the response begins to wait for memory. That queue counts `REQUEST_OVERHEAD_BYTES` for the request. */
  onResponseQueued?(): void;
}

export interface QueuedRequest {
  readonly bytes: number;
  readonly maxWaitMs: number;
  /** Requests without a user share one turn. */
  readonly user?: string | undefined;
  readonly caller?: Caller | undefined;
}

export const QUEUE_OUTCOMES = ['admitted', 'full', 'timeout', 'cancelled'] as const;
type QueueOutcome = (typeof QUEUE_OUTCOMES)[number];

export interface QueueStats {
  readonly length: number;
  /** Counts the requests that found no free permit. */
  readonly outcomes: Readonly<Record<QueueOutcome, number>>;
}

type EndWait = (outcome: QueueOutcome, refusal: CairnError | null) => void;

export class AdmissionQueue implements QueueStats {
  readonly outcomes: Record<QueueOutcome, number> = { admitted: 0, full: 0, timeout: 0, cancelled: 0 };
  /** Lowers the queue's limit for further requests. */
  usableShare = 1;
  readonly #permits: Semaphore;
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #waiters = new LinkedList<EndWait>();
  readonly #quota: QueueQuota;

  /** `what` names the requests in errors, in the plural. By default, the queue shares no memory with other queues. */
  constructor(what: string, permits: number, clock: Pick<Clock, 'setTimer'>, pool?: QueuePool, maxBytes?: number) {
    this.#permits = new Semaphore(permits);
    this.#clock = clock;
    this.#quota = (pool ?? new QueuePool()).quota(what, Infinity, maxBytes);
  }

  get length(): number {
    return this.#waiters.length;
  }

  /** Call this first, so that a request allocates nothing while permits are free. */
  tryAcquire(): boolean {
    return this.#permits.tryAcquire();
  }

  /** Resolves when the request has a permit. Throws at once if the request cannot enter the queue. */
  wait(request: QueuedRequest): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.enqueue(request, (refusal) => (refusal === null ? resolve() : reject(refusal)));
    return promise;
  }

  /**
   * Calls `done` once, with null if the request has a permit. Throws instead if the request cannot enter the queue.
   * The returned function admits a request that still waits, without a permit.
   */
  enqueue(request: QueuedRequest, done: (refusal: CairnError | null) => void): () => void {
    const { maxWaitMs, user = '', caller } = request;
    const bytes = request.bytes + REQUEST_OVERHEAD_BYTES;
    if (caller?.isOpen === false) throw disconnected();
    this.#checkRoom(bytes, user);
    const onAcquired = (): void => end('admitted', null);
    const timer = this.#clock.setTimer(maxWaitMs, () => end('timeout', this.#timedOut(maxWaitMs)));
    let permitRequest: PermitRequest = null;
    const end: EndWait = (outcome, refusal) => {
      timer.cancel();
      if (caller !== undefined) caller.onAborted = null;
      this.#permits.cancel(permitRequest, user);
      this.#waiters.remove(entry);
      this.#quota.remove(bytes);
      this.outcomes[outcome]++;
      done(refusal);
    };
    if (caller !== undefined) caller.onAborted = () => end('cancelled', disconnected());
    const entry = this.#waiters.push(end);
    this.#quota.add(bytes);
    permitRequest = this.#permits.request(onAcquired, user);
    return onAcquired;
  }

  release(): void {
    this.#permits.release();
  }

  rejectAll(reason: CairnError): void {
    while (this.#waiters.first !== null) this.#waiters.first.item('cancelled', reason);
  }

  #checkRoom(bytes: number, user: string): void {
    const shareOfUser = this.#permits.hasWaitersIn(user) ? 1 - RESERVED_SHARE : 1;
    const refusal = this.#quota.refusal(bytes, this.usableShare * shareOfUser);
    if (refusal === null) return;
    this.outcomes.full++;
    throw refusal;
  }

  #timedOut(waitedMs: number): CairnError {
    const problem = `the request waited for ${Math.round(waitedMs)} ms behind other ${this.#quota.what}`;
    return new CairnError('overloaded', `${problem}, and was not executed; retry later`);
  }
}

function disconnected(): CairnError {
  return new CairnError('unavailable', 'the client has disconnected');
}
