/**
 * A node must serve whatever happens to its log: the reader of the pipe stalls or leaves, somebody
 * presses Ctrl-S in the terminal, or the disk of the file is full. Yet the last line before a crash
 * is the most useful one, and a line that waits for the event loop or for a thread would be lost
 * with the process.
 *
 * So each line is written at once, to a descriptor that never blocks. What a slow reader does not
 * take waits in a bounded queue. When that is full its oldest lines are dropped, and counted.
 */
import { writeSync } from 'node:fs';

const MAX_WAITING_BYTES = 256 << 10;
const RETRY_MS = 20;
/**
 * This pause applies when the reader has taken nothing for TIMEOUT_MS, so that an idle node stays
 * asleep.
 */
const SLOW_RETRY_MS = 500;
/** How long an exit waits for the reader. */
const TIMEOUT_MS = 1000;

export interface LineOutputOptions {
  /** Returns how many bytes were taken. Throws EAGAIN instead of waiting. */
  readonly write: (bytes: Uint8Array) => number;
  /** The output takes lines again, after so many were dropped. It may write a line. */
  readonly onResumed: (lostLines: number) => void;
}

export class LineOutput {
  lostLines = 0;
  readonly #options: LineOutputOptions;
  readonly #waiting: Buffer[] = [];
  #waitingBytes = 0;
  /**
   * The rest of a line that was written in part. It is never dropped, or the next line would
   * continue it.
   */
  #begun: Buffer | null = null;
  #reportedLines = 0;
  /** Since when the reader has taken nothing although lines wait; null while none does. */
  #stalledMs: number | null = null;
  #isRetryDue = false;

  constructor(options: LineOutputOptions) {
    this.#options = options;
  }

  /** `line` has its line end. Never waits and never throws. */
  write(line: string): void {
    const bytes = Buffer.from(line);
    this.#waiting.push(bytes);
    this.#waitingBytes += bytes.length;
    this.#writeWaiting();
    while (this.#waitingBytes > MAX_WAITING_BYTES && this.#waiting.length > 1) {
      this.#waitingBytes -= this.#waiting.shift()!.length;
      this.lostLines++;
    }
  }

  /** Blocks at the end of the process until all lines are written, but at most for TIMEOUT_MS. */
  drain(): void {
    const untilMs = performance.now() + TIMEOUT_MS;
    const sleeper = new Int32Array(new SharedArrayBuffer(4));
    this.#writeWaiting();
    while (this.#stalledMs !== null && !this.#isGivenUp() && performance.now() < untilMs) {
      Atomics.wait(sleeper, 0, 0, 1);
      this.#writeWaiting();
    }
  }

  #writeWaiting(): void {
    try {
      while (this.#writeSome()) this.#stalledMs = null;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EAGAIN') this.#retryLater();
      else this.#dropWaiting();
      return;
    }
    const lostLines = this.lostLines - this.#reportedLines;
    if (lostLines > 0) this.#report(lostLines);
  }

  /** False if nothing waits. */
  #writeSome(): boolean {
    const bytes = this.#begun ?? this.#waiting[0];
    if (bytes === undefined) return false;
    const written = this.#options.write(bytes);
    if (this.#begun === null) this.#waitingBytes -= this.#waiting.shift()!.length;
    this.#begun = written < bytes.length ? bytes.subarray(written) : null;
    return true;
  }

  #report(lostLines: number): void {
    const before = this.lostLines;
    this.#reportedLines = before;
    this.#options.onResumed(lostLines);
    // If the report is lost too, the next one has these lines.
    if (this.lostLines > before) this.#reportedLines -= lostLines;
  }

  /** A full disk or a closed pipe. The next line tries again. */
  #dropWaiting(): void {
    this.lostLines += this.#waiting.splice(0).length;
    this.#waitingBytes = 0;
    this.#stalledMs = null;
  }

  #isGivenUp(): boolean {
    return this.#stalledMs !== null && performance.now() - this.#stalledMs > TIMEOUT_MS;
  }

  #retryLater(): void {
    this.#stalledMs ??= performance.now();
    if (this.#isRetryDue) return;
    this.#isRetryDue = true;
    const retry = (): void => {
      this.#isRetryDue = false;
      if (this.#stalledMs !== null) this.#writeWaiting();
    };
    setTimeout(retry, this.#isGivenUp() ? SLOW_RETRY_MS : RETRY_MS).unref();
  }
}

type StandardStream = NodeJS.WritableStream & { readonly fd: number };

/** Lines for standard output or standard error. An exit of the process drains them. */
export function openLineOutput(stream: StandardStream, onResumed: (lostLines: number) => void): LineOutput {
  const write = (bytes: Uint8Array): number => {
    // Each time, as processes that share the pipe share this mode, and may set it back.
    neverBlock(stream);
    return writeSync(stream.fd, bytes);
  };
  const output = new LineOutput({ write, onResumed });
  process.on('exit', () => output.drain());
  return output;
}

/**
 * Makes writes to a pipe, socket or terminal return instead of waiting. Node has no public call for
 * this, and makes terminals blocking. The stream of a file has no handle.
 */
export function neverBlock(stream: NodeJS.WritableStream): void {
  (stream as { _handle?: { setBlocking?(isBlocking: boolean): number } | null })._handle?.setBlocking?.(false);
}
