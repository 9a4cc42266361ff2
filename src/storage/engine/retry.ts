import { CairnError } from '../../base/errors.ts';
import { SILENT_LOGGER, type Logger } from '../../base/logger.ts';
import type { Clock } from '../../ports/clock.ts';
import { isOutOfSpace, DiskError } from '../../ports/disk.ts';
import type { DiskSpace } from '../space/disk-space.ts';

const FIRST_DELAY_MS = 50;
const LONGEST_DELAY_MS = 5_000;
const SPACE_CHECK_MS = 500;

/** A worker died, or no file descriptor was left: the same work may succeed later. */
export function isTransient(error: unknown): boolean {
  if (error instanceof DiskError) return error.code === 'EMFILE' || error.code === 'ENFILE';
  return error instanceof CairnError && error.code === 'unavailable';
}

/** Rejects waiting work when the engine closes. */
export class EngineClosing extends CairnError {
  constructor() {
    super('shutting_down', 'the storage engine is shutting down');
  }
}

/**
 * Whether to retry work that failed on a full disk. Free space must have grown by an eighth, because each attempt fills
 * the disk again, and other programs cause small fluctuations.
 */
export function isMoreSpace(freeBytes: number, tooFewBytes: number): boolean {
  return freeBytes > tooFewBytes * (9 / 8);
}

export interface RetryOptions {
  readonly clock: Clock;
  readonly space: DiskSpace;
  readonly log?: Logger;
}

/**
 * Repeats background work until it succeeds. On a full disk it first asks for reserved space to be
 * freed, then it waits. When a worker died, another one does the work. Any other failure, above all
 * EIO, is passed on and ends the process (rule failed-sync-ends-process).
 */
export class Retry {
  readonly #clock: Clock;
  readonly #space: DiskSpace;
  readonly #log: Logger;
  /** The number of tasks that hit a full disk and have not succeeded since. */
  #short = 0;
  /** The names of those tasks that wait because there was no reserved space to free. */
  readonly #waiting: string[] = [];
  #closing = false;
  readonly #wakers = new Set<() => void>();
  readonly #onFull = new Set<() => void>();

  constructor({ clock, space, log = SILENT_LOGGER }: RetryOptions) {
    this.#clock = clock;
    this.#space = space;
    this.#log = log;
  }

  /** Some work found too little disk space. It may still get reserved space. */
  get needsSpace(): boolean {
    return this.#short > 0;
  }

  /** Some work waits for disk space, and there is no reserved space left to free. */
  get diskFull(): boolean {
    return this.#waiting.length > 0;
  }

  waitsForSpace(what: string): boolean {
    return this.#waiting.includes(what);
  }

  get closing(): boolean {
    return this.#closing;
  }

  /**
   * Rejects with EngineClosing when `close` comes before success. With `whenFull` 'fail' it rejects
   * with the disk's error instead of waiting for free space.
   */
  async run<T>(what: string, work: () => Promise<T>, whenFull: 'wait' | 'fail' = 'wait'): Promise<T> {
    let delayMs = FIRST_DELAY_MS;
    let isShort = false;
    let isWaiting = false;
    try {
      for (;;) {
        if (this.#closing) throw new EngineClosing();
        try {
          return await work();
        } catch (error) {
          if (!isOutOfSpace(error) && !isTransient(error)) throw error;
          if (isOutOfSpace(error)) {
            if (!isShort) this.#short++;
            isShort = true;
            if (await this.#space.release(whenFull === 'wait')) continue;
            if (whenFull === 'fail') throw error;
            if (!isWaiting) this.#waiting.push(what);
            isWaiting = true;
            for (const notify of this.#onFull) notify();
          }
          this.#log.warn(
            { work: what, delayMs, error: String(error) },
            'a storage task has failed, and will be retried',
          );
        }
        await (isWaiting ? this.#moreSpace(delayMs) : this.sleep(delayMs));
        delayMs = Math.min(delayMs * 2, LONGEST_DELAY_MS);
      }
    } finally {
      if (isShort) this.#short--;
      if (isWaiting) this.#waiting.splice(this.#waiting.indexOf(what), 1);
    }
  }

  /** Settles like `work`, but rejects with `disk_full` as soon as any task waits for space. Begun work continues. */
  unlessFull(work: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      const notify = (): void =>
        reject(new CairnError('disk_full', 'not enough disk space to write a table; free some space and retry'));
      if (this.diskFull) return notify();
      this.#onFull.add(notify);
      void work()
        .then(resolve, reject)
        .finally(() => this.#onFull.delete(notify));
    });
  }

  /** Waiting work is rejected; running work is not interrupted. */
  close(): void {
    this.#closing = true;
    for (const wake of this.#wakers) wake();
  }

  async #moreSpace(longestMs: number): Promise<void> {
    const tooFewBytes = await this.#space.freeBytes();
    for (let leftMs = longestMs; leftMs > 0 && !this.#closing; leftMs -= SPACE_CHECK_MS) {
      await this.sleep(Math.min(leftMs, SPACE_CHECK_MS));
      if (isMoreSpace(await this.#space.freeBytes(), tooFewBytes)) return;
    }
  }

  /** Ends early when the engine closes. */
  sleep(delayMs: number): Promise<void> {
    if (this.#closing) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel();
        this.#wakers.delete(wake);
        resolve();
      };
      const timer = this.#clock.setTimer(delayMs, wake);
      this.#wakers.add(wake);
    });
  }
}
