// A scan on the main thread merges its partitions, so its cursor holds a block of each. With values
// of 1 MiB that is 64 MiB, and 64 queries would hold gigabytes. So only a few scans of large values
// have a cursor at a time, and they pass their permits on (round robin). A scan learns the size of its
// values from its first read, so opening a cursor needs a permit too. After that read, a scan of small
// values needs no permit.
//
// A scan that finds large values and gets no permit has opened its cursor in vain. So the ranges that
// began with large values are remembered, and other scans of these ranges wait before they open a cursor.

import { compareBytes } from '../../base/bytes.js';
import type { KeyRange } from '../../base/key-ranges.js';
import { Semaphore } from '../../base/semaphore.js';
import type { CursorPermit } from '../reads/node-scan.js';

const PERMITS = 4;
/** Values of up to this size on average make blocks of at most 1 MiB in all partitions. */
const MAX_SMALL_VALUE_BYTES = 16 << 10;
/** A new cursor reads a block of each partition again, which must not outweigh its items. */
const MIN_ITEMS_PER_CURSOR = 256;
const MAX_LARGE_RANGES = 64;

export class CursorPermits {
  readonly opening = new Semaphore(PERMITS);
  readonly large = new Semaphore(PERMITS);
  readonly largeRanges = new RecentRanges();

  /** The permit of one scan. */
  forScan(): CursorPermit {
    return new Permit(this);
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

class Permit implements CursorPermit {
  readonly #pool: CursorPermits;
  #held: Semaphore | null = null;
  /** The range of a cursor whose first read has not ended. */
  #opened: KeyRange | undefined;
  #hasLargeValues = false;
  #items = 0;

  constructor(pool: CursorPermits) {
    this.#pool = pool;
  }

  get isCursorNew(): boolean {
    return this.#held === this.#pool.large && this.#items < MIN_ITEMS_PER_CURSOR;
  }

  acquire(range?: KeyRange): Promise<void> | null {
    this.#opened = range;
    const semaphore = this.#neededSemaphore();
    const acquiring = semaphore.acquire();
    if (acquiring !== null) return this.#await(acquiring, semaphore);
    this.#hold(semaphore);
    return null;
  }

  renew(items: number, bytes: number): boolean {
    this.#hasLargeValues = bytes > items * MAX_SMALL_VALUE_BYTES;
    if (this.#opened !== undefined) this.#pool.largeRanges.set(this.#opened, this.#hasLargeValues);
    this.#opened = undefined;
    if (!this.#hasLargeValues || this.#held !== this.#pool.large) this.release();
    if (!this.#hasLargeValues) return true;
    if (this.#held === null) {
      if (!this.#pool.large.tryAcquire()) return false;
      this.#hold(this.#pool.large);
    }
    this.#items += items;
    return this.isCursorNew || !this.#pool.large.hasWaiters;
  }

  release(): void {
    this.#held?.release();
    this.#held = null;
  }

  #neededSemaphore(): Semaphore {
    this.#hasLargeValues ||= this.#opened !== undefined && this.#pool.largeRanges.has(this.#opened);
    return this.#hasLargeValues ? this.#pool.large : this.#pool.opening;
  }

  /** Another scan may learn the size of the values meanwhile. */
  async #await(acquiring: Promise<void>, semaphore: Semaphore): Promise<void> {
    await acquiring;
    if (semaphore === this.#neededSemaphore()) return this.#hold(semaphore);
    semaphore.release();
    await this.acquire(this.#opened);
  }

  #hold(semaphore: Semaphore): void {
    this.#held = semaphore;
    this.#items = 0;
  }
}
