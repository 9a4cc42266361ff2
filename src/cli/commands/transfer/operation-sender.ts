import { DISCARDED_WRITE_MESSAGE } from '../../../base/errors.ts';
import { xxHash32 } from '../../../base/hash.ts';
import { partitionOf } from '../../../base/placement.ts';
import { ClientError, DeadlineError, UnavailableError } from '../../../client/errors.ts';
import type { PutOrDelete, BatchResult } from '../../../client/index.ts';
import type { PutSpans } from '../../../encoding/codec/client-hot-codec.ts';
import { messageOf } from '../../exit-code.ts';
import { PlainLine, spansOf } from './plain-line.ts';
import { firstNumberOf, HASH_RANGES, RequestQueue, type Line, type Request } from './request-queue.ts';

export type { Line };

export interface BatchWriter {
  /** Unlike the client's method, this one returns the errors of single operations among the results. */
  batch(operations: readonly PutOrDelete[]): Promise<BatchResult[]>;
  /** Works like `batch`, and costs less. */
  putSpans?(puts: readonly PutSpans[]): Promise<BatchResult[]>;
}

export interface SenderOptions {
  /** Operations in one request. */
  readonly batchSize: number;
  /** Requests under way. */
  readonly parallel: number;
  /** No two lines have the same key, so they can be sent in any order. */
  readonly hasEachKeyOnce?: boolean;
  /** Requests that have to wait may exchange lines (request-queue.ts). */
  readonly mayRegroup?: boolean;
  /** Names the lines that have failed with the same error. By default by their numbers. */
  readonly name?: (lines: readonly Line[]) => string;
  /** How long to retry while overloaded nodes accept no write. The default is 10 minutes. */
  readonly overloadTimeoutMs?: number;
}

/** Errors of nodes that will take the same write later. */
const RETRYABLE = new Set(['overloaded', 'rate_limited']);
const TIMEOUT_MS = 600_000;
const PAUSE_MS = 500;
const LARGE_VALUE_REMEDY = "; raise --max-value-mb on all nodes, also on those of a mirror's source";
/** This many requests of 500 lines give each of 64 partitions an entry of about 60 rows. */
const MAX_REGROUPED_REQUESTS = 8;

/**
 * Sends operations in parallel requests. A line waits for the response to an earlier line with the same key, so that
 * the last line of a key wins. Reports failures through `say`.
 */
export class OperationSender {
  written = 0;
  failed = 0;
  /** True after a request that no node could serve. Nothing more is sent then. */
  isStopped = false;
  /** The first line that was rejected or not sent because of the stop. Earlier lines need not be sent again. */
  firstLeft = Infinity;
  readonly #client: BatchWriter;
  readonly #options: SenderOptions;
  readonly #say: (text: string) => void;
  readonly #queue: RequestQueue;
  readonly #running = new Map<Promise<void>, Request>();
  /** The hashes of the keys that are queued or in flight. A collision only makes one key wait for the other. */
  readonly #keyHashes = new Set<number>();
  /** What a request has thrown, other than an error of the client. */
  #failure: Error | null = null;
  /** When a node last accepted a write, or when the first request after a pause of the input began. */
  #servedMs = performance.now();
  #hasSaidThatItWaits = false;

  constructor(client: BatchWriter, options: SenderOptions, say: (text: string) => void) {
    this.#client = client;
    this.#options = options;
    this.#say = say;
    const maxWaiting = options.mayRegroup === true ? Math.min(options.parallel, MAX_REGROUPED_REQUESTS) : 1;
    this.#queue = new RequestQueue(options.batchSize, maxWaiting);
  }

  /** All added lines before this one are answered. Infinity if every line is. */
  get firstUnanswered(): number {
    return Math.min(this.firstLeft, this.#queue.firstNumber, firstNumberOf(this.#running.values()));
  }

  /** The caller must await the result before it adds more. The result is usually null, which saves a promise. */
  add(line: Line): Promise<void> | null {
    if (line instanceof PlainLine) return this.#add(line, line.key, line.keyStart, line.keyLength);
    const key = keyBytesOf(line.operation);
    return this.#add(line, key, 0, key.length);
  }

  /** A line that is left out stays in memory with its neighbours, which are views of one chunk. */
  skip({ bytes }: Line): void {
    this.#queue.addBytes(bytes);
  }

  /** Resolves when everything that was sent is answered. */
  async finish(): Promise<void> {
    this.#queue.close();
    this.#sendQueued();
    while (this.#running.size > 0) await this.#nextAnswer();
  }

  #add(line: Line, key: Uint8Array, start: number, length: number): Promise<void> | null {
    const hash = xxHash32(key, start, length);
    // A set keeps signed 32-bit integers without allocating.
    const keyHash = hash | 0;
    if (this.#options.hasEachKeyOnce !== true) {
      if (this.#keyHashes.has(keyHash)) return this.#addWhenAnswered(line, keyHash);
      this.#keyHashes.add(keyHash);
    }
    const hasFilledRequest = this.#queue.add(line, keyHash, partitionOf(key, start, length, hash, HASH_RANGES));
    return hasFilledRequest ? this.#makeRoom() : null;
  }

  async #makeRoom(): Promise<void> {
    this.#sendQueued();
    while (this.#queue.isFull) await this.#nextAnswer();
  }

  async #addWhenAnswered(line: Line, keyHash: number): Promise<void> {
    if (this.#queue.isInOpenRequest(keyHash)) this.#queue.close();
    this.#sendQueued();
    while (this.#keyHashes.has(keyHash)) await this.#nextAnswer();
    await this.add(line);
  }

  async #nextAnswer(): Promise<void> {
    await Promise.race(this.#running.keys());
    if (this.#failure !== null) throw this.#failure;
  }

  #sendQueued(): void {
    if (this.#failure !== null) throw this.#failure;
    if (this.#running.size === 0) this.#servedMs = performance.now();
    while (this.#running.size < this.#options.parallel) {
      const request = this.#queue.take();
      if (request === undefined) return;
      if (this.isStopped) this.#leave(request);
      else this.#start(request);
    }
  }

  #leave(request: Request): void {
    this.firstLeft = Math.min(this.firstLeft, firstNumberOf([request]));
    this.#forgetKeys(request);
  }

  /** The response starts the next request, because the input may pause while full requests are queued. */
  #start(request: Request): void {
    const answered: Promise<void> = this.#send(request.map(({ line }) => line))
      .catch((error: Error) => void (this.#failure ??= error))
      .then(() => {
        this.#running.delete(answered);
        this.#forgetKeys(request);
        if (this.#failure === null) this.#sendQueued();
      });
    this.#running.set(answered, request);
  }

  #forgetKeys(request: Request): void {
    for (const { keyHash } of request) this.#keyHashes.delete(keyHash);
  }

  async #send(lines: readonly Line[]): Promise<void> {
    let left = await this.#try(lines);
    while (left.length > 0) {
      if (!this.#hasSaidThatItWaits)
        this.#say('the nodes are not accepting writes at the moment; waiting until they do');
      this.#hasSaidThatItWaits = true;
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
      left = await this.#try(left);
    }
  }

  #write(lines: readonly Line[]): Promise<BatchResult[]> {
    const client = this.#client;
    const puts = client.putSpans === undefined ? null : spansOf(lines);
    return puts === null ? client.batch(lines.map(({ operation }) => operation)) : client.putSpans!(puts);
  }

  /**
   * Only the nodes know how many index rows the lines have. If those of a partition are too many for
   * one entry, its lines are sent again in halves.
   */
  async #writeFitting(lines: readonly Line[]): Promise<BatchResult[]> {
    const results = await this.#write(lines).catch((error: unknown): BatchResult[] => {
      if (!(error instanceof ClientError)) throw error;
      return lines.map(() => ({ error }));
    });
    if (lines.length === 1 || !results.some(exceedsEntry)) return results;
    const refused = results.flatMap((result, i) => (exceedsEntry(result) ? [i] : []));
    const middle = refused.length >>> 1;
    for (const half of [refused.slice(0, middle), refused.slice(middle)]) {
      const again = half.length === 0 ? [] : await this.#writeFitting(half.map((i) => lines[i]!));
      again.forEach((result, i) => (results[half[i]!] = result));
    }
    return results;
  }

  /** Returns the lines to send again. */
  async #try(lines: readonly Line[]): Promise<readonly Line[]> {
    const results = await this.#writeFitting(lines);
    const { name = byNumber, overloadTimeoutMs = TIMEOUT_MS } = this.#options;
    if (results.some(({ error }) => error === undefined)) this.#servedMs = performance.now();
    const mayWait = !this.isStopped && performance.now() - this.#servedMs < overloadTimeoutMs;
    const failures = new Map<string, Line[]>();
    const left: Line[] = [];
    for (let i = 0; i < results.length; i++) {
      const { error } = results[i]!;
      if (error === undefined) {
        this.written++;
        continue;
      }
      const line = lines[i]!;
      if (mayWait && isRetryable(error)) {
        left.push(line);
        continue;
      }
      this.failed++;
      if (error instanceof UnavailableError || error instanceof DeadlineError) {
        this.isStopped = true;
        this.firstLeft = Math.min(this.firstLeft, line.number);
      }
      const message = messageOf(error) + ('maxValueBytes' in error.extra ? LARGE_VALUE_REMEDY : '');
      failures.getOrInsert(message, []).push(line);
    }
    for (const [message, failed] of failures) this.#say(`${name(failed)}: ${message}`);
    return left;
  }
}

/**
 * Whether the nodes will take the write later. A call that waited until its deadline names the
 * reason as cause.
 */
function isRetryable({ code, message, outcome, cause }: ClientError): boolean {
  if (outcome !== 'not_executed') return false;
  // The writer retries a failed request, but not the failed operations of a batch.
  if (message === DISCARDED_WRITE_MESSAGE) return true;
  return RETRYABLE.has(code) || (code === 'unavailable' && cause instanceof ClientError && RETRYABLE.has(cause.code));
}

/** A key or a value above its limit has the same code, but would be refused again. */
function exceedsEntry({ error }: BatchResult): boolean {
  return error?.code === 'too_large' && ('maxIndexRows' in error.extra || 'maxEntryBytes' in error.extra);
}

export function keyBytesOf(operation: PutOrDelete): Buffer {
  const key = 'delete' in operation ? operation.delete : operation.put;
  return Buffer.isBuffer(key) ? key : Buffer.from(key);
}

function byNumber(lines: readonly Line[]): string {
  if (lines.length === 1) return `line ${lines[0]!.number}`;
  return `${lines.length} lines from ${lines[0]!.number} to ${lines.at(-1)!.number}`;
}
