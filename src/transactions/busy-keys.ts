import type { Key } from '../commands/key.js';

/** A power of two. */
const SLOTS = 4096;
const HALF_LIFE_MS = 1000;
/** A key reaches this count when transactions name it about eleven times a second. */
const BUSY_COUNT = 16;

/**
 * Finds the keys that many transactions name. An intent closes its keys for two commits, but the
 * primary partition locks nothing, so it should be the one of the busiest key.
 *
 * Each slot counts one key, by its hash, and the count fades with time. Another key of the slot
 * takes one off, and gets the slot when nothing is left. So rare keys do not push a busy one out.
 * A wrong guess costs only speed.
 */
export class BusyKeys {
  readonly #hashes = new Uint32Array(SLOTS);
  readonly #counts = new Float32Array(SLOTS);
  readonly #countedMs = new Float64Array(SLOTS);

  /**
   * Counts the keys of a transaction. Returns the partition of the busiest one, or null if none is
   * busy.
   */
  count(keys: readonly Key[], nowMs: number): number | null {
    let highest = 0;
    for (const key of keys) highest = Math.max(highest, this.#add(key, nowMs));
    if (highest < BUSY_COUNT) return null;
    // Of keys that are about as busy, all nodes take the same one. Transactions that lock each
    // other's primary partition would abort each other.
    let lowest = Infinity;
    for (const key of keys) if (2 * this.#countOf(key) >= highest) lowest = Math.min(lowest, key.partition);
    return lowest === Infinity ? null : lowest;
  }

  #add(key: Key, nowMs: number): number {
    const slot = key.hash & (SLOTS - 1);
    const count = this.#counts[slot]! * 2 ** ((this.#countedMs[slot]! - nowMs) / HALF_LIFE_MS);
    this.#countedMs[slot] = nowMs;
    if (this.#hashes[slot] === key.hash >>> 0) this.#counts[slot] = count + 1;
    else if (count > 1) this.#counts[slot] = count - 1;
    else {
      this.#hashes[slot] = key.hash;
      this.#counts[slot] = 1;
    }
    return this.#countOf(key);
  }

  #countOf({ hash }: Key): number {
    const slot = hash & (SLOTS - 1);
    return this.#hashes[slot] === hash >>> 0 ? this.#counts[slot]! : 0;
  }
}
