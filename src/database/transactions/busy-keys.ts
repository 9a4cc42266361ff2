import type { Key } from '../commands/key.ts';

/** A power of two. */
const SLOTS = 4096;
const HALF_LIFE_MS = 1000;
/** A key reaches this count when about eleven transactions a second name it. */
const BUSY_COUNT = 16;
/** A key is also busy when this many transactions in progress name it. */
const BUSY_IN_PROGRESS = 3;

/**
 * Detects hot keys. An intent locks its keys for two commits, but the primary partition locks nothing, so
 * the partition of the hottest key should be the primary.
 *
 * Each slot counts one key, by its hash, and the count fades with time. Another key of the slot decrements
 * the count, and takes over the slot at 0. So rare keys do not push a busy one out. Where commits are slow,
 * the queue for a lock keeps that count low. So a slot also counts the transactions in progress. A wrong
 * guess costs only speed.
 */
export class BusyKeys {
  readonly #hashes = new Uint32Array(SLOTS);
  readonly #counts = new Float32Array(SLOTS);
  readonly #countedMs = new Float64Array(SLOTS);
  readonly #inProgress = new Uint32Array(SLOTS);
  /**
   * For how many more transactions the key stays busy. Those that commit together end together, so
   * the first of the next wave find few in progress.
   */
  readonly #credits = new Uint8Array(SLOTS);
  /** The last call that has counted the slot's key. A transaction may name a key several times. */
  readonly #countedBy = new Float64Array(SLOTS);
  readonly #busyCount: number;
  #calls = 0;

  /** With the `busyCount` Infinity, only transactions that are in progress together make a key busy. */
  constructor(busyCount = BUSY_COUNT) {
    this.#busyCount = busyCount;
  }

  /**
   * Counts the keys of a transaction that begins. Returns the partition of the busiest one, or null
   * if none is busy.
   */
  began(keys: readonly Key[], nowMs: number): number | null {
    this.#calls++;
    let highest = 0;
    for (const key of keys) {
      this.#add(key, nowMs);
      highest = Math.max(highest, this.#weightOf(key));
    }
    if (highest < 1) return null;
    // Among keys that are about equally busy, all nodes choose the same key. Transactions that lock each
    // other's primary partition would abort each other.
    let lowest = Infinity;
    for (const key of keys) if (2 * this.#weightOf(key) >= highest) lowest = Math.min(lowest, key.partition);
    return lowest === Infinity ? null : lowest;
  }

  /** Takes the keys that `began` got. */
  ended(keys: readonly Key[]): void {
    this.#calls++;
    for (const { hash } of keys) {
      const slot = hash & (SLOTS - 1);
      if (this.#hashes[slot] !== hash >>> 0 || this.#countedBy[slot] === this.#calls) continue;
      this.#countedBy[slot] = this.#calls;
      // The key may have got its slot after the transaction began.
      if (this.#inProgress[slot]! > 0) this.#inProgress[slot]!--;
    }
  }

  #add({ hash }: Key, nowMs: number): void {
    const slot = hash & (SLOTS - 1);
    const hasSlot = this.#hashes[slot] === hash >>> 0;
    if (hasSlot && this.#countedBy[slot] === this.#calls) return;
    let count = this.#counts[slot]! * 2 ** ((this.#countedMs[slot]! - nowMs) / HALF_LIFE_MS);
    this.#countedMs[slot] = nowMs;
    if (!hasSlot) {
      if (count > 1 || this.#inProgress[slot]! > 1) {
        this.#counts[slot] = Math.max(0, count - 1);
        return;
      }
      this.#hashes[slot] = hash;
      this.#inProgress[slot] = 0;
      this.#credits[slot] = 0;
      count = 0;
    }
    this.#counts[slot] = count + 1;
    if (++this.#inProgress[slot]! >= BUSY_IN_PROGRESS) this.#credits[slot] = BUSY_IN_PROGRESS;
    else if (this.#credits[slot]! > 0) this.#credits[slot]!--;
    this.#countedBy[slot] = this.#calls;
  }

  /** A busy key has at least 1. */
  #weightOf({ hash }: Key): number {
    const slot = hash & (SLOTS - 1);
    if (this.#hashes[slot] !== hash >>> 0) return 0;
    const least = this.#credits[slot]! > 0 ? 1 : 0;
    return Math.max(least, this.#counts[slot]! / this.#busyCount, this.#inProgress[slot]! / BUSY_IN_PROGRESS);
  }
}
