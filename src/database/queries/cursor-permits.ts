// A scan on the main thread merges its partitions, so its cursor holds a block of each. With values
// of 1 MiB that is 64 MiB, and 64 queries would hold gigabytes. So only a few scans of large values
// have a cursor at a time, and they take turns. A scan learns the size of its values with its first
// read, so only a few scans open a cursor at a time, too. Scans of small values need no seat after
// that.
//
// A scan that learns of large values and finds no seat has opened its cursor in vain. So the ranges
// that began with large values are remembered, and other scans of them wait before they open one.

import { compareBytes } from '../../base/bytes.js';
import type { KeyRange } from '../../base/key-ranges.js';
import type { CursorSeat } from '../reads/node-scan.js';

const SEATS = 4;
/** Values of up to this size on average make blocks of at most 1 MiB in all partitions. */
const MAX_SMALL_VALUE_BYTES = 16 << 10;
/** A new cursor reads a block of each partition again, which must not outweigh its items. */
const MIN_ITEMS_OF_TURN = 256;
const MAX_LARGE_RANGES = 64;

export class CursorSeats {
  readonly #opening = new Semaphore();
  readonly #large = new Semaphore();
  readonly #largeRanges = new RecentRanges();

  /** The seat of one scan. */
  seat(): CursorSeat {
    return new Seat(this.#opening, this.#large, this.#largeRanges);
  }
}

class RecentRanges {
  readonly #ranges: KeyRange[] = [];

  has(range: KeyRange): boolean {
    return this.#indexOf(range) >= 0;
  }

  set(range: KeyRange, isMember: boolean): void {
    const index = this.#indexOf(range);
    if (index >= 0) this.#ranges.splice(index, 1);
    if (isMember && this.#ranges.push(range) > MAX_LARGE_RANGES) this.#ranges.shift();
  }

  #indexOf({ startKey, endKey }: KeyRange): number {
    return this.#ranges.findIndex((range) => areEqual(range.startKey, startKey) && areEqual(range.endKey, endKey));
  }
}

function areEqual(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : compareBytes(a, b) === 0;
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
  readonly #largeRanges: RecentRanges;
  #held: Semaphore | null = null;
  /** The range of a cursor whose first read has not ended. */
  #opened: KeyRange | undefined;
  #hasLargeValues = false;
  #items = 0;

  constructor(opening: Semaphore, large: Semaphore, largeRanges: RecentRanges) {
    this.#opening = opening;
    this.#large = large;
    this.#largeRanges = largeRanges;
  }

  get isEarlyInTurn(): boolean {
    return this.#held === this.#large && this.#items < MIN_ITEMS_OF_TURN;
  }

  take(range?: KeyRange): Promise<void> | null {
    this.#opened = range;
    const semaphore = this.#neededSemaphore();
    const acquiring = semaphore.acquire();
    if (acquiring !== null) return this.#await(acquiring, semaphore);
    this.#hold(semaphore);
    return null;
  }

  keeps(items: number, bytes: number): boolean {
    this.#hasLargeValues = bytes > items * MAX_SMALL_VALUE_BYTES;
    if (this.#opened !== undefined) this.#largeRanges.set(this.#opened, this.#hasLargeValues);
    this.#opened = undefined;
    if (!this.#hasLargeValues || this.#held !== this.#large) this.leave();
    if (!this.#hasLargeValues) return true;
    if (this.#held === null) {
      if (!this.#large.tryAcquire()) return false;
      this.#hold(this.#large);
    }
    this.#items += items;
    return this.isEarlyInTurn || !this.#large.isWanted;
  }

  leave(): void {
    this.#held?.release();
    this.#held = null;
  }

  #neededSemaphore(): Semaphore {
    this.#hasLargeValues ||= this.#opened !== undefined && this.#largeRanges.has(this.#opened);
    return this.#hasLargeValues ? this.#large : this.#opening;
  }

  /** Another scan may learn the size of the values meanwhile. */
  async #await(acquiring: Promise<void>, semaphore: Semaphore): Promise<void> {
    await acquiring;
    if (semaphore === this.#neededSemaphore()) return this.#hold(semaphore);
    semaphore.release();
    await this.take(this.#opened);
  }

  #hold(semaphore: Semaphore): void {
    this.#held = semaphore;
    this.#items = 0;
  }
}
