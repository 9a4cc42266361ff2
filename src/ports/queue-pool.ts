// A burst of requests normally fills only one of a node's queues, and a small node lacks the memory to fill them all.
// The queues therefore share a pool. Each queue has a *quota*: a guaranteed part, and further bytes from the pool up to
// the queue's own limit. server/node/memory-account.ts sets the size of the pool.

import { CairnError } from '../base/errors.ts';

const MEBIBYTE = 1 << 20;
export const MAX_QUEUED_BYTES: number = 64 * MEBIBYTE;
/** This part needs no room in the pool, so that full queues cannot keep small requests out of the other queues. */
export const GUARANTEED_BYTES: number = 4 * MEBIBYTE;

export class QueuePool {
  readonly maxBytes: number;
  quotas: readonly QueueQuota[] = [];

  constructor(maxBytes: number = Infinity) {
    this.maxBytes = maxBytes;
  }

  /**
   * `what` names the requests in errors, in the plural. The quota replaces an earlier quota of that name. So a node
   * that reopens after a split frees the bytes of all requests that the closed node has left unfinished.
   */
  quota(what: string, maxLength: number = Infinity, maxBytes: number = MAX_QUEUED_BYTES): QueueQuota {
    const quota = new QueueQuota(this, what, maxLength, maxBytes);
    this.quotas = [...this.quotas.filter((other) => other.what !== what), quota];
    return quota;
  }

  /** Whether `quota` may grow to `bytes`. */
  hasRoom(quota: QueueQuota, bytes: number): boolean {
    if (bytes <= GUARANTEED_BYTES) return true;
    let usedBytes = bytes - GUARANTEED_BYTES;
    for (const other of this.quotas) if (other !== quota) usedBytes += Math.max(0, other.bytes - GUARANTEED_BYTES);
    return usedBytes <= this.maxBytes;
  }
}

/** Counts the requests of one queue. */
export class QueueQuota {
  readonly what: string;
  length = 0;
  bytes = 0;
  readonly #pool: QueuePool;
  readonly #maxBytes: number;
  readonly #maxLength: number;

  constructor(pool: QueuePool, what: string, maxLength: number, maxBytes: number) {
    this.what = what;
    this.#pool = pool;
    this.#maxBytes = maxBytes;
    this.#maxLength = maxLength;
  }

  /**
   * Returns `overloaded` if a further request does not fit into `share` of the bytes that the queue can have. Only the
   * pool limits the size of the first request.
   */
  refusal(bytes: number, share = 1): CairnError | null {
    const wantedBytes = (this.bytes + bytes) / share;
    if (this.length >= this.#maxLength) return this.#full(`its limit is ${this.#maxLength} requests`);
    const isTooLarge = wantedBytes > this.#maxBytes && this.length > 0;
    if (isTooLarge) return this.#full(`its limit is ${Math.round((share * this.#maxBytes) / MEBIBYTE)} MiB`);
    if (this.#pool.hasRoom(this, wantedBytes)) return null;
    return this.#full(`the pool of ${this.#pool.maxBytes / MEBIBYTE} MiB that the node's queues share has no room`);
  }

  add(bytes: number): void {
    this.length++;
    this.bytes += bytes;
  }

  remove(bytes: number): void {
    this.length--;
    this.bytes -= bytes;
  }

  #full(limit: string): CairnError {
    const found = `it holds ${this.length} requests with ${this.bytes} bytes`;
    return new CairnError('overloaded', `the queue of ${this.what} is full: ${found}, and ${limit}; retry later`);
  }
}
