import { type ResponseFields, encodeRequestFrame, errorFromWire } from '../encoding/codec/client-protocol.ts';
import type { Clock, Timer } from '../ports/clock.ts';
import { onAbort } from './abort-listeners.ts';
import type { Call, Channel } from './connection/channel.ts';
import { type ClientError, DeadlineError, unavailable, clientError } from './errors.ts';
import type { CallLimits } from './unary-call.ts';

/** How long the part of a watch may be delayed by the parts of other watches. */
const MAX_BACKLOG_MS = 30_000;

/**
 * Limits the time for one page with all its retries, and ends the wait when the signal aborts. The
 * time that the reader takes does not count.
 */
export class PageLimit {
  /** Why there is no page yet. */
  lastError: ClientError | null = null;
  hasPassed = false;
  readonly #limits: CallLimits;
  readonly #clock: Clock;
  /** When the wait for this page began. */
  startedMs = 0;
  /** If set, the time counts from the last part that any watch has received on this channel. */
  sharedChannel: Channel | null = null;
  /** Extends the limit while a watch has asked its node for rare progress events. */
  quietMs = 0;

  constructor(limits: CallLimits, clock: Clock) {
    this.#limits = limits;
    this.#clock = clock;
    this.startAgain();
  }

  startAgain(): void {
    this.startedMs = this.#clock.monotonicMs();
    this.lastError = null;
  }

  async waitFor<T>(work: Promise<T>): Promise<T> {
    const { signal } = this.#limits;
    // If the signal has aborted, nobody waits for `work`. Its failure must not end the process.
    work.catch(() => undefined);
    signal?.throwIfAborted();
    let timer: Timer | undefined;
    let stopListening: (() => void) | undefined;
    const end = new Promise<never>((_, reject) => {
      const waitUntil = (endMs: number): void => {
        const leftMs = Math.max(0, endMs - this.#clock.monotonicMs());
        timer = this.#clock.setTimer(leftMs, () =>
          this.#endMs > endMs ? waitUntil(this.#endMs) : reject(this.#late()),
        );
      };
      waitUntil(this.#endMs);
      if (signal) stopListening = onAbort(signal, () => reject(signal.reason as Error));
    });
    try {
      return await Promise.race([work, end]);
    } finally {
      timer?.cancel();
      stopListening?.();
    }
  }

  get #endMs(): number {
    const heardMs = Math.min(this.sharedChannel?.lastWatchPartMs ?? -Infinity, this.startedMs + MAX_BACKLOG_MS);
    return Math.max(this.startedMs, heardMs) + this.#limits.deadlineMs + this.quietMs;
  }

  #late(): ClientError {
    this.hasPassed = true;
    const passed = `the deadline of ${this.#limits.deadlineMs + this.quietMs} ms passed without a page of results`;
    const cause = this.lastError;
    if (cause === null) return new DeadlineError('deadline_exceeded', passed, 'not_executed');
    return unavailable(`${passed}: ${cause.message}`, cause);
  }
}

/** A request that is answered by several pages. */
export interface PagedRequest<Page> {
  /** Throws a ClientError if this node can't take the request. */
  check?(channel: Channel): void;
  encode(id: number): Uint8Array;
  pageOf(response: ResponseFields): Page | null | undefined;
  isLast(page: Page): boolean;
}

/** A paged request on one channel. It queues the responses as pages. */
export class PageStream<Page> implements Call {
  /** Gets a page for which the reader is waiting. If it returns true, the page is dropped and the reader sleeps on. */
  absorb: ((page: Page) => boolean) | null = null;
  isWatch = false;
  /** See `Call`. False also while the stream reads a snapshot, which only its node is sure to have. */
  isRepeatable = true;
  /** See `Call`. By default the reader resumes on a new connection. */
  prefersWaiting: (channel: Channel) => boolean = () => false;
  readonly #request: PagedRequest<Page>;
  readonly #pages: Page[] = [];
  #channel: Channel | null = null;
  #id = 0;
  #ended = false;
  #consumed = 0;
  #error: unknown = null;
  #wake: (() => void) | null = null;

  constructor(request: PagedRequest<Page>) {
    this.#request = request;
  }

  get isPaused(): boolean {
    return this.#wake === null;
  }

  /** True while further pages are queued, or may arrive. */
  get isOpen(): boolean {
    return this.#channel !== null || this.#pages.length > 0;
  }

  start(channel: Channel): void {
    this.#request.check?.(channel);
    this.#id = channel.send(this);
    this.#channel = channel;
  }

  encode(id: number): Uint8Array {
    return this.#request.encode(id);
  }

  answered(response: ResponseFields): void {
    const page = this.#request.pageOf(response);
    if (page && this.#wake !== null && this.#pages.length === 0 && this.absorb?.(page) === true) return;
    if (page) this.#pages.push(page);
    if (response.error) this.#error = clientError(errorFromWire(response.error));
    if (response.error || (page && this.#request.isLast(page))) this.#release();
    this.#wake?.();
  }

  lost(_executed: 'no' | 'unknown', cause: Error): void {
    this.#ended = true;
    this.#channel = null;
    this.move(cause);
  }

  /** Lets `next` fail, so that the reader tries another connection. The stream stays open until `stop`. */
  move(cause: Error): void {
    this.#error = unavailable(`the connection was lost: ${cause.message}`, cause);
    this.#wake?.();
  }

  /** Takes back a `move` of an open stream, because no other node has its snapshot. */
  stay(): void {
    this.isRepeatable = false;
    if (!this.#ended) this.#error = null;
  }

  /** Waits for the next page within `limit`. Throws the error that ended the stream. */
  async next(limit: PageLimit): Promise<Page> {
    while (this.#pages.length === 0) {
      if (this.#ended || this.#error !== null) throw this.#error;
      await limit.waitFor(new Promise<void>((resolve) => (this.#wake = resolve)));
    }
    this.#wake = null;
    return this.#pages.shift()!;
  }

  /** Grants the server a credit for one more page. Credits are sent in groups of `atOnce`. */
  consumed(atOnce = 1): void {
    if (this.#ended || ++this.#consumed < atOnce) return;
    this.#consumed = 0;
    this.#channel?.tell(encodeRequestFrame({ id: this.#id, rangeMore: { rangeId: this.#id, credits: atOnce } }));
  }

  expectSilence(): void {
    this.#channel?.expectSilence(this.#id);
  }

  /** `isLate` tells the node that the deadline has passed. */
  stop(isLate = false): void {
    if (this.#ended) return;
    this.#channel?.tell(
      encodeRequestFrame({ id: this.#id, rangeStop: { rangeId: this.#id, ...(isLate && { isLate }) } }),
    );
    this.#release();
  }

  #release(): void {
    this.#ended = true;
    this.#channel?.forget(this.#id);
    this.#channel = null;
  }
}
