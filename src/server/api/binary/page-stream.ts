import { CairnError } from '../../../base/errors.ts';
import type { AdmittedRequest } from '../admission.ts';
import type { WriterPool } from '../writer-pool.ts';

/** A page that writes its frame into memory of the connection. */
export interface PageFrame {
  readonly maxBytes: number;
  /** Returns the offset after the frame. */
  readonly write: (target: Uint8Array, offset: number) => number;
}

/** The connection, as a stream sees it. */
export interface StreamOwner {
  readonly writers: WriterPool;
  /** False while too much output waits for the peer. `resume` is called when that ends. */
  readonly acceptsPages: boolean;
  /** The stream has ended with its last page, or with this error. */
  streamEnded(id: number, error: CairnError | null): void;
  /** Logs an unexpected error and returns the one to answer with. */
  unexpected(error: unknown, id: number): CairnError;
}

/** The kinds of work that need a permit. */
export type Workload = 'scan' | 'query';

/** Limits how many streams work at the same time (connection-streams.ts). */
export interface StreamScheduler {
  /** Takes a permit. Returns null if the stream need not wait. `bytes` is the memory of the waiting stream. */
  acquire(stream: ServerPageStream, workload: Workload, bytes: number): Promise<void> | null;
  release(workload: Workload): void;
  /** The stream keeps a scan open, and waits for credits. */
  paused(stream: ServerPageStream): void;
}

/** A request with a paged response and credit-based flow control. Each page needs a credit and `acceptsPages`. */
export abstract class ServerPageStream<Owner extends StreamOwner = StreamOwner> {
  readonly id: number;
  /** The call of a stream that was counted when it began. Undefined for a stream that is counted at its end. */
  countedCall: AdmittedRequest | undefined;
  protected readonly owner: Owner;
  protected isStopped = false;
  #scheduler: StreamScheduler | null = null;
  #bytes = 0;
  #permit: Workload | null = null;
  #credits: number;
  #isOpen = false;
  #running = true;
  #hasSentPage = false;
  /** When the wait for credits or for the peer began; 0 while a page is being read. */
  #waitingSinceMs = 0;

  constructor(id: number, credits: number, owner: Owner) {
    this.id = id;
    this.owner = owner;
    this.#credits = Math.max(1, credits);
  }

  /** The permit that the next page needs. Null for a stream that mostly waits for changes. */
  get workload(): Workload | null {
    return null;
  }

  /** True until the first page of a range or a query is sent, unless the page waits for the client to read. */
  get isExecuting(): boolean {
    return !this.#hasSentPage && this.workload !== null && this.owner.acceptsPages;
  }

  /** False until the client has something that it can use. A client that stops the stream earlier has given up. */
  get hasResult(): boolean {
    return this.#hasSentPage;
  }

  /** True if the stream waits for a leader without a time limit. */
  get isStalled(): boolean {
    return false;
  }

  /** Ends the stream with an error after which its client requests the rest. */
  interrupt(reason: CairnError): void {
    this.end(reason);
  }

  scheduleBy(scheduler: StreamScheduler, bytes: number): void {
    this.#scheduler = scheduler;
    this.#bytes = bytes;
  }

  /** Sends a page, unless `isStopped` by then. Returns whether it was the last one. */
  protected abstract sendPage(): Promise<boolean>;

  /** Gives back what `open` took. May be called several times. */
  protected abstract close(): void;

  /** `open` prepares the first page. */
  protected begin(open?: () => Promise<void>): void {
    const acquired = this.#acquirePermit();
    // `open` is called here, so that the stream does not keep it with the request.
    if (open === undefined) void this.#sendPages(acquired ?? Promise.resolve());
    else void this.#sendPages(acquired?.then(() => (this.isStopped ? undefined : open())) ?? open());
  }

  /** Whether an extra message may be sent now. One credit is reserved for the page that is being read. */
  protected get mayAdd(): boolean {
    return this.#credits > 1 && this.owner.acceptsPages && !this.isStopped;
  }

  /** Takes the credit for an extra message. A page that is split calls this for each message except the last. */
  protected takeCredit(): void {
    this.#credits--;
  }

  more(credits: number): void {
    this.#credits = Math.min(this.#credits + credits, Number.MAX_SAFE_INTEGER);
    this.resume();
  }

  resume(): void {
    if (this.#running || this.isStopped || !this.#isOpen || !this.#mayRead()) return;
    this.#running = true;
    void this.#sendPages(this.#acquirePermit());
  }

  /** Whether the stream ends when the client closes its sending side, after which no credits can arrive. */
  get endsWithInput(): boolean {
    return !this.#running && this.#credits <= 0;
  }

  /** Ends the stream without an answer. */
  stop(): void {
    if (this.isStopped) return;
    this.isStopped = true;
    // A page being read finds `isStopped`, and the stream is closed after that.
    if (!this.#running) this.#settle();
  }

  /** True when the stream has waited longer than `timeoutMs`. */
  isAbandoned(nowMs: number, timeoutMs: number): boolean {
    if (this.#running || this.isStopped) {
      this.#waitingSinceMs = 0;
      return false;
    }
    if (this.#waitingSinceMs === 0) this.#waitingSinceMs = nowMs;
    return nowMs - this.#waitingSinceMs > timeoutMs;
  }

  /** Returns null if the stream need not wait for its permit. */
  #acquirePermit(): Promise<void> | null {
    const { workload } = this;
    if (workload === null || this.#permit !== null) return null;
    this.#permit = workload;
    return this.#scheduler?.acquire(this, workload, this.#bytes) ?? null;
  }

  #releasePermit(): void {
    if (this.#permit !== null) this.#scheduler?.release(this.#permit);
    this.#permit = null;
  }

  /** Frees what a stream does not need between pages. A full output keeps the permit, so that no more scans open. */
  #settle(): void {
    if (this.isStopped) {
      this.#releasePermit();
      this.close();
    } else if (this.#credits <= 0 && this.#permit !== null) {
      this.#releasePermit();
      this.#scheduler?.paused(this);
    }
  }

  #mayRead(): boolean {
    return this.#credits > 0 && this.owner.acceptsPages;
  }

  /** Sends pages after `ready`, as long as the client accepts them. An error ends the stream. */
  async #sendPages(ready: Promise<void> | null): Promise<void> {
    try {
      if (ready !== null) await ready;
      this.#isOpen = true;
      while (!this.isStopped && this.#mayRead()) {
        this.#waitingSinceMs = 0;
        const isLast = await this.sendPage();
        this.#hasSentPage = true;
        this.#credits--;
        if (this.workload === null) this.#releasePermit();
        if (isLast && !this.isStopped) this.end(null);
      }
    } catch (error) {
      if (!this.isStopped) this.end(error instanceof CairnError ? error : this.owner.unexpected(error, this.id));
    } finally {
      this.#running = false;
      this.#settle();
    }
  }

  /** Ends the stream after its last page, or with an error for the client. */
  end(error: CairnError | null): void {
    this.stop();
    this.owner.streamEnded(this.id, error);
  }
}
