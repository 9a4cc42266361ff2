import { ClientError, DeadlineError, UnavailableError } from '../../../client/errors.js';
import type { BatchOperation, BatchResult, CairnClient } from '../../../client/index.js';
import { messageOf } from '../../exit-code.js';

/** An operation of an input, with the number and the length of its line. */
export interface Line {
  readonly number: number;
  readonly operation: BatchOperation;
  readonly bytes: number;
}

export interface SenderOptions {
  /** Operations in one request. */
  readonly batchSize: number;
  /** Requests under way. */
  readonly parallel: number;
  /** No two lines have the same key, so they can be sent in any order. */
  readonly hasEachKeyOnce?: boolean;
  /** Names the lines that have failed with the same error. By default by their numbers. */
  readonly name?: (lines: readonly Line[]) => string;
  /** How long nodes may take no writes because they have too much to do. Default: 10 minutes. */
  readonly patienceMs?: number;
}

/** Errors of nodes that will take the same write later. */
const RETRYABLE = new Set(['overloaded', 'rate_limited']);
const TIMEOUT_MS = 600_000;
const PAUSE_MS = 500;
/** A request of this size still fits into a frame after a value of the largest size is added. */
const REQUEST_BYTES = 512 << 10;

/**
 * Sends operations in parallel requests. Requests with a common key run one after the other, so
 * that the last line of a key counts. Reports failures through `say`.
 */
export class OperationSender {
  written = 0;
  failed = 0;
  /** True after a request that no node could serve. Nothing more is sent then. */
  isStopped = false;
  /**
   * The first line that was refused or not sent because of that. Those before it need not be sent
   * again.
   */
  firstLeft = Infinity;
  readonly #client: Pick<CairnClient, 'batch'>;
  readonly #options: SenderOptions;
  readonly #say: (text: string) => void;
  /** Requests under way, and their keys. */
  readonly #running = new Map<Promise<void>, ReadonlySet<string>>();
  /** Lines of the next request, which has each key once. */
  #lines: Line[] = [];
  #keys = new Set<string>();
  #bytes = 0;
  /**
   * When a node has last taken something, or the first request began after a pause of the input.
   */
  #servedMs = performance.now();
  #hasSaidThatItWaits = false;
  /**
   * The first line of each request that waits for its turn or its answer. Several may have the same
   * number.
   */
  readonly #open = new Set<Line>();

  constructor(client: Pick<CairnClient, 'batch'>, options: SenderOptions, say: (text: string) => void) {
    this.#client = client;
    this.#options = options;
    this.#say = say;
  }

  /** All added lines before this one are answered. Infinity if every line is. */
  get firstUnanswered(): number {
    return Math.min(this.firstLeft, this.#lines[0]?.number ?? Infinity, ...[...this.#open].map(({ number }) => number));
  }

  async add(line: Line): Promise<void> {
    if (this.#options.hasEachKeyOnce !== true) {
      const key = keyBytesOf(line.operation).toString('latin1');
      if (this.#keys.has(key)) await this.#flush();
      this.#keys.add(key);
    }
    this.#lines.push(line);
    this.#bytes += line.bytes;
    if (this.#lines.length >= this.#options.batchSize || this.#bytes >= REQUEST_BYTES) await this.#flush();
  }

  /** Resolves when everything that was sent is answered. */
  async finish(): Promise<void> {
    if (this.#lines.length > 0) await this.#flush();
    await Promise.all(this.#running.keys());
  }

  async #flush(): Promise<void> {
    const [lines, keys] = [this.#lines, this.#keys];
    this.#lines = [];
    this.#keys = new Set();
    this.#bytes = 0;
    const first = lines[0]!;
    this.#open.add(first);
    while (this.#running.size >= this.#options.parallel || this.#isUnderWay(keys)) {
      await Promise.race(this.#running.keys());
    }
    if (this.isStopped) {
      this.firstLeft = Math.min(this.firstLeft, first.number);
      return;
    }
    if (this.#running.size === 0) this.#servedMs = performance.now();
    const request: Promise<void> = this.#send(lines).finally(() => {
      this.#running.delete(request);
      this.#open.delete(first);
    });
    // `#flush` or `finish` gets its error later. Until then it must not count as unhandled.
    request.catch(() => undefined);
    this.#running.set(request, keys);
  }

  #isUnderWay(keys: ReadonlySet<string>): boolean {
    return [...this.#running.values()].some((others) => [...keys].some((key) => others.has(key)));
  }

  async #send(lines: readonly Line[]): Promise<void> {
    let left = await this.#try(lines);
    while (left.length > 0) {
      if (!this.#hasSaidThatItWaits) this.#say('the nodes take no more writes for now; waiting until they do');
      this.#hasSaidThatItWaits = true;
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
      left = await this.#try(left);
    }
  }

  /** Returns the lines that the nodes refused because they have too much to do. */
  async #try(lines: readonly Line[]): Promise<readonly Line[]> {
    const results = await this.#client
      .batch(lines.map(({ operation }) => operation))
      .catch((error: unknown): BatchResult[] => {
        if (!(error instanceof ClientError)) throw error;
        return lines.map(() => ({ error }));
      });
    const { name = byNumber, patienceMs = TIMEOUT_MS } = this.#options;
    if (results.some(({ error }) => error === undefined)) this.#servedMs = performance.now();
    const mayWait = !this.isStopped && performance.now() - this.#servedMs < patienceMs;
    const failures = new Map<string, Line[]>();
    const left: Line[] = [];
    for (const [i, { error }] of results.entries()) {
      if (error === undefined) {
        this.written++;
        continue;
      }
      const line = lines[i]!;
      if (mayWait && mayPass(error)) {
        left.push(line);
        continue;
      }
      this.failed++;
      if (error instanceof UnavailableError || error instanceof DeadlineError) {
        this.isStopped = true;
        this.firstLeft = Math.min(this.firstLeft, line.number);
      }
      const message = messageOf(error);
      const failed = failures.get(message);
      if (failed === undefined) failures.set(message, [line]);
      else failed.push(line);
    }
    for (const [message, failed] of failures) this.#say(`${name(failed)}: ${message}`);
    return left;
  }
}

/**
 * Whether the nodes will take the write later. A call that waited until its deadline names the
 * reason as cause.
 */
function mayPass({ code, outcome, cause }: ClientError): boolean {
  if (outcome !== 'not_executed') return false;
  return RETRYABLE.has(code) || (code === 'unavailable' && cause instanceof ClientError && RETRYABLE.has(cause.code));
}

export function keyBytesOf(operation: BatchOperation): Buffer {
  return Buffer.from('delete' in operation ? operation.delete : operation.put);
}

function byNumber(lines: readonly Line[]): string {
  if (lines.length === 1) return `line ${lines[0]!.number}`;
  return `${lines.length} lines from ${lines[0]!.number} to ${lines.at(-1)!.number}`;
}
