/** One more block is skipped for every run of this many consecutive incompressible blocks. */
const MISSES_PER_SKIP = 4;
const MAX_SKIPPED_BLOCKS = 15;

/** Saving less than an eighth does not pay for decompressing at every read. */
export function isWorthCompressing(rawBytes: number, compressedBytes: number): boolean {
  return compressedBytes <= rawBytes - (rawBytes >>> 3);
}

/**
 * Decides which blocks of a table are worth an attempt at compression. For images, encrypted values
 * and much text, LZ4 takes half of the time of a flush and its result is thrown away. So after a
 * run of such blocks only one in sixteen is tried, until one shrinks.
 */
export class CompressionBackoff {
  readonly #blockSizeBytes: number;
  #misses = 0;
  /** Counts bytes, so that the block of one large value is always tried. */
  #skippedBytesLeft = 0;

  constructor(blockSizeBytes: number) {
    this.#blockSizeBytes = blockSizeBytes;
  }

  /** After true, the caller must call `tried`. */
  shouldTry(rawBytes: number): boolean {
    this.#skippedBytesLeft -= rawBytes;
    return this.#skippedBytesLeft < 0;
  }

  tried(hasShrunk: boolean): void {
    this.#misses = hasShrunk ? 0 : this.#misses + 1;
    const skips = Math.min(Math.floor(this.#misses / MISSES_PER_SKIP), MAX_SKIPPED_BLOCKS);
    this.#skippedBytesLeft = skips * this.#blockSizeBytes;
  }
}
