/** A slot takes 4 bytes, so this is 1 MiB. */
const MAX_SLOTS = 1 << 18;
const MIN_SLOTS = 64;

/**
 * Remembers blocks that were missed a short time ago, as a table of hashes. A new hash replaces the
 * old one in its slot, so old misses are forgotten. The table may forget a miss early, or take one
 * block for another (1 in 2^32).
 */
export class RecentMisses {
  readonly #fingerprints: Int32Array;

  /** `window`: about how many misses are remembered. */
  constructor(window: number) {
    let slots = MIN_SLOTS;
    while (slots < window && slots < MAX_SLOTS) slots *= 2;
    this.#fingerprints = new Int32Array(slots);
  }

  /** Remembers a miss. True when the block was missed a short time ago. */
  add(fileNumber: number, block: number): boolean {
    const high = Math.floor(block / 0x1_0000_0000);
    let hash = Math.imul(fileNumber ^ Math.imul(high + 1, 0x85ebca6b), 0x9e3779b1) ^ Math.imul(block | 0, 0xc2b2ae35);
    hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
    hash ^= hash >>> 13;
    const fingerprints = this.#fingerprints;
    const slot = hash & (fingerprints.length - 1);
    if (fingerprints[slot] === hash) return true;
    fingerprints[slot] = hash;
    return false;
  }
}
