import { say, warn, type Terminal } from '../terminal/output.js';

/** A node tells its progress every second, and a lost connection is replaced within two. */
const TIMEOUT_MS = 4000;
const POLL_INTERVAL_MS = 1000;

/** Reports on stderr when a watch stalls, and when it continues. */
export class Standstill {
  /** Slow output, as into a pager, is not a stall. */
  isPrinting = false;
  readonly #terminal: Terminal;
  readonly #timer: NodeJS.Timeout;
  #advancedMs = performance.now();
  #isTold = false;

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
    this.#timer = setInterval(() => this.#check(), POLL_INTERVAL_MS);
  }

  advanced(): void {
    this.#advancedMs = performance.now();
    if (this.#isTold) say(this.#terminal, 'The watch goes on. Nothing was missed.');
    this.#isTold = false;
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #check(): void {
    if (this.isPrinting || this.#isTold || performance.now() - this.#advancedMs < TIMEOUT_MS) return;
    this.#isTold = true;
    warn(this.#terminal, 'the watch stands still: no node answers, or a partition has no leader');
  }
}
