/**
 * Cuts lines into requests. A node makes one Raft entry of each partition in a request, so 500 lines
 * in the order of a file cost 64 small entries. While the nodes are busy, full requests wait here,
 * and their lines are regrouped by partition: each request then makes a few large entries. A request
 * that need not wait stays as it is.
 */
import type { PutOrDelete } from '../../../client/index.ts';

/** An operation of an input, with the number and the length of its line. */
export interface Line {
  /** An import skips this line (import/expired-items.ts). */
  readonly isExpired?: true;
  readonly number: number;
  readonly operation: PutOrDelete;
  readonly bytes: number;
}

export interface QueuedLine {
  readonly line: Line;
  readonly keyHash: number;
  /** The partition of its key if there were HASH_RANGES of them. */
  readonly hashRange: number;
  /** The request that it is regrouped into. */
  request: number;
}

/** Its lines are in the order of the input. */
export type Request = readonly QueuedLine[];

/** A partition is a range of hashes, so these group keys for any number of partitions. */
export const HASH_RANGES = 256;
/** A request of this size still fits into a frame after a value of the largest size is added. */
const REQUEST_BYTES = 512 << 10;

/** The lines in it may be sent in any order, so no two may have the same key. */
export class RequestQueue {
  readonly #batchSize: number;
  readonly #maxWaiting: number;
  /** The request that is not full yet. */
  #open: QueuedLine[] = [];
  #openBytes = 0;
  #waiting: Request[] = [];
  #waitingBytes = 0;
  #regrouped: Request[] = [];

  /** `maxWaiting`: how many requests are regrouped together. 1 keeps the order of the input. */
  constructor(batchSize: number, maxWaiting: number) {
    this.#batchSize = batchSize;
    this.#maxWaiting = maxWaiting;
  }

  get isFull(): boolean {
    return this.#waiting.length >= this.#maxWaiting || this.#waitingBytes >= this.#maxWaiting * REQUEST_BYTES;
  }

  /** The lowest number of a line in the queue. Infinity if it is empty. */
  get firstNumber(): number {
    return firstNumberOf([this.#open, ...this.#waiting, ...this.#regrouped]);
  }

  /** True if the line has filled a request. */
  add(line: Line, keyHash: number, hashRange: number): boolean {
    this.#open.push({ line, keyHash, hashRange, request: 0 });
    this.#openBytes += line.bytes;
    if (!this.#fillsRequest(this.#open.length, this.#openBytes)) return false;
    this.close();
    return true;
  }

  /** Counts bytes that stay in memory with the lines of the open request. */
  addBytes(bytes: number): void {
    if (this.#open.length > 0) this.#openBytes += bytes;
  }

  isInOpenRequest(keyHash: number): boolean {
    return this.#open.some((queued) => queued.keyHash === keyHash);
  }

  /** Lets `take` have the request that is not full yet. */
  close(): void {
    if (this.#open.length === 0) return;
    this.#waiting.push(this.#open);
    this.#waitingBytes += this.#openBytes;
    this.#open = [];
    this.#openBytes = 0;
  }

  take(): Request | undefined {
    if (this.#regrouped.length === 0) {
      this.#regrouped = this.#waiting.length > 1 ? this.#regroup(this.#waiting) : this.#waiting;
      this.#waiting = [];
      this.#waitingBytes = 0;
    }
    return this.#regrouped.shift();
  }

  #regroup(waiting: readonly Request[]): Request[] {
    const ranges = Array.from({ length: HASH_RANGES }, (): QueuedLine[] => []);
    for (const request of waiting) for (const queued of request) ranges[queued.hashRange]!.push(queued);
    const requests: QueuedLine[][] = [[]];
    let [lines, bytes] = [0, 0];
    for (const range of ranges) {
      for (const queued of range) {
        if (this.#fillsRequest(lines, bytes)) {
          requests.push([]);
          lines = bytes = 0;
        }
        queued.request = requests.length - 1;
        lines++;
        bytes += queued.line.bytes;
      }
    }
    for (const request of waiting) for (const queued of request) requests[queued.request]!.push(queued);
    return requests;
  }

  #fillsRequest(lines: number, bytes: number): boolean {
    return lines >= this.#batchSize || bytes >= REQUEST_BYTES;
  }
}

export function firstNumberOf(requests: Iterable<Request>): number {
  return Math.min(...Array.from(requests, (request) => request[0]?.line.number ?? Infinity));
}
