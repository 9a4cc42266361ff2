// A scan on the main thread merges its partitions, so its cursor holds a block of each. With values
// of 1 MiB that is 64 MiB, and 64 queries would hold gigabytes. So only a few scans of large values
// have a cursor at a time, and they take turns. A scan learns the size of its values with its first
// read, so only a few scans open a cursor at a time, too. Scans of small values need no seat after
// that.

import type { CursorSeat } from '../reads/node-scan.js';

const SEATS = 4;
/** Values of up to this size on average make blocks of at most 1 MiB in all partitions. */
const MAX_SMALL_VALUE_BYTES = 16 << 10;
/** A new cursor reads a block of each partition again, which must not outweigh its items. */
const MIN_ITEMS_OF_TURN = 256;

export class CursorSeats {
  readonly #opening = new Semaphore();
  readonly #large = new Semaphore();

  /** The seat of one scan. */
  seat(): CursorSeat {
    return new Seat(this.#opening, this.#large);
  }
}

class Semaphore {
  #free = SEATS;
  readonly #waiting: (() => void)[] = [];

  get isWanted(): boolean {
    return this.#waiting.length > 0;
  }

  tryAcquire(): boolean {
    if (this.#free === 0) return false;
    this.#free--;
    return true;
  }

  /** Null if there is no need to wait. */
  acquire(): Promise<void> | null {
    return this.tryAcquire() ? null : new Promise((resume) => this.#waiting.push(resume));
  }

  release(): void {
    const resume = this.#waiting.shift();
    if (resume === undefined) this.#free++;
    else resume();
  }
}

class Seat implements CursorSeat {
  readonly #opening: Semaphore;
  readonly #large: Semaphore;
  #held: Semaphore | null = null;
  #hasLargeValues = false;
  #items = 0;

  constructor(opening: Semaphore, large: Semaphore) {
    this.#opening = opening;
    this.#large = large;
  }

  take(): Promise<void> | null {
    const semaphore = this.#hasLargeValues ? this.#large : this.#opening;
    const acquiring = semaphore.acquire();
    if (acquiring !== null) return acquiring.then(() => this.#hold(semaphore));
    this.#hold(semaphore);
    return null;
  }

  keeps(items: number, bytes: number): boolean {
    this.#hasLargeValues = bytes > items * MAX_SMALL_VALUE_BYTES;
    if (!this.#hasLargeValues || this.#held !== this.#large) this.leave();
    if (!this.#hasLargeValues) return true;
    if (this.#held === null) {
      if (!this.#large.tryAcquire()) return false;
      this.#hold(this.#large);
    }
    this.#items += items;
    return this.#items < MIN_ITEMS_OF_TURN || !this.#large.isWanted;
  }

  leave(): void {
    this.#held?.release();
    this.#held = null;
  }

  #hold(semaphore: Semaphore): void {
    this.#held = semaphore;
    this.#items = 0;
  }
}
