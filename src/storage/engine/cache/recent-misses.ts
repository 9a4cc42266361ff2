/** A slot takes 4 bytes, so this is 1 MiB. */
const MAX_PLACES = 1 << 18;
const FEWEST_PLACES = 64;

/**
 * Remembers blocks that were missed a short time ago, as a table of hashes. A new hash replaces the
 * old one in its slot, so old misses are forgotten. The table may forget a miss early, or take one
 * block for another (1 in 2^32).
 */
export class RecentMisses {
  readonly #fingerprints: Int32Array;

  /** `window`: about how many misses are remembered. */
  constructor(window: number) {
    let places = FEWEST_PLACES;
    while (places < window && places < MAX_PLACES) places *= 2;
    this.#fingerprints = new Int32Array(places);
  }

  /** Remembers a miss. True when the block was missed a short time ago. */
  add(fileNumber: number, block: number): boolean {
    const high = Math.floor(block / 0x1_0000_0000);
    let hash = Math.imul(fileNumber ^ Math.imul(high + 1, 0x85ebca6b), 0x9e3779b1) ^ Math.imul(block | 0, 0xc2b2ae35);
    hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
    hash ^= hash >>> 13;
    const fingerprints = this.#fingerprints;
    const place = hash & (fingerprints.length - 1);
    if (fingerprints[place] === hash) return true;
    fingerprints[place] = hash;
    return false;
  }
}
