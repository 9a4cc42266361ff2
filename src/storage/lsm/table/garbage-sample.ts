import type { Revision } from '../../../base/times.ts';
import { LATEST } from '../row-key.ts';

/** With 128 to 256 samples, the estimate is accurate to about 4 percentage points. */
const MAX_SAMPLES = 256;
/** Jitters the samples within their strides, to avoid aliasing with entries of equal size. */
const GOLDEN_RATIO = 0.618_033_988_75;

/**
 * Estimates the history floor at which a quarter of a table's bytes becomes garbage. Entry counts are not enough,
 * because one deleted value can be larger than all other entries together. Sampling bytes at even intervals keeps the
 * memory use constant.
 */
export class GarbageSample {
  #revisions: Revision[] = [];
  #strideBytes = 1;
  #bytes = 0;
  #nextAt = 0;

  /** An entry of this size can be dropped from the floor `garbageFrom` on. LATEST: never. */
  add(bytes: number, garbageFrom: Revision): void {
    this.#bytes += bytes;
    while (this.#nextAt < this.#bytes) {
      this.#revisions.push(garbageFrom);
      if (this.#revisions.length === MAX_SAMPLES) {
        this.#revisions = this.#revisions.filter((_, i) => i % 2 === 0);
        this.#strideBytes *= 2;
      }
      const count = this.#revisions.length;
      this.#nextAt = Math.floor((count + ((count * GOLDEN_RATIO) % 1)) * this.#strideBytes);
    }
  }

  /**
   * LATEST if that much will never be garbage. Otherwise at least one entry can be dropped at this
   * floor.
   */
  get quarterRevision(): Revision {
    return this.#revisions.toSorted((a, b) => a - b)[this.#revisions.length >>> 2] ?? LATEST;
  }
}
