// A data block is compressed either as a whole, or value by value (compressed-values.ts). The second form makes later
// merges cheap, but cannot exploit what neighbouring values have in common. So the encoder compresses a sample of the
// blocks both ways, and uses the second form only while it is not much larger.

import { lz4Compress } from '../../../encoding/codec/lz4.ts';
import type { BlockEncoder } from './block-codec.ts';
import {
  compressValues,
  expandedLength,
  expandValues,
  isCompressedRecord,
  MIN_COMPRESSED_RECORD_BYTES,
} from './compressed-values.ts';
import { CompressionBackoff } from './compression-backoff.ts';
import { COMPRESSION_LZ4, COMPRESSION_NONE, COMPRESSION_VALUES, type Compression } from './format.ts';

/** Compressed values may take this much more space than compressed blocks. */
const MAX_SIZE_RATIO = 1.13;
const BLOCKS_PER_SAMPLE = 32;
/** The weight that the earlier samples keep. */
const SAMPLE_DECAY = 3 / 4;
/** The buffers get this much room, so that slightly larger values fit too. */
const GROWTH = 1.25;

interface CompressionOptions {
  readonly blockSizeBytes: number;
  readonly compress: boolean;
  readonly compressValues: boolean;
}

/** Chooses the compression of each data block of one new table. */
export class DataBlockEncoder {
  /** By how many bytes the records of the open block would grow if they were expanded. */
  savedBytes = 0;
  readonly #encoder: BlockEncoder;
  readonly #options: CompressionOptions;
  readonly #backoff: CompressionBackoff;
  /** Holds a block in its stored form. All blocks share it, so that they leave no garbage. */
  #stored = new Uint8Array(0);
  #hasLargePlainValue = false;
  #hasInternalRow = false;
  #blocksUntilSample = 0;
  #sampledValueBytes = 0;
  #sampledBlockBytes = 0;

  constructor(encoder: BlockEncoder, options: CompressionOptions) {
    this.#encoder = encoder;
    this.#options = options;
    this.#backoff = new CompressionBackoff(options.blockSizeBytes);
  }

  /** Takes note of a record of the open block. The builder reads internal rows, so these are never compressed alone. */
  added(record: Uint8Array, start: number, length: number, isUserRow: boolean): void {
    if (!isUserRow) this.#hasInternalRow = true;
    if (isCompressedRecord(record, start)) this.savedBytes += expandedLength(record, start) - length;
    else if (length >= MIN_COMPRESSED_RECORD_BYTES) this.#hasLargePlainValue = true;
  }

  /** Returns the stored form of the open block, which is valid until the next call. */
  encode(offset: number, contents: Uint8Array, entryCount: number): Uint8Array {
    const { compress, compressValues: mayCompressValues } = this.#options;
    const hasCompressedValue = this.savedBytes > 0;
    const plainBytes = contents.length + this.savedBytes + this.#encoder.overheadBytes;
    if (plainBytes > this.#stored.length) this.#stored = new Uint8Array(Math.ceil(GROWTH * plainBytes));
    const tries = compress && (hasCompressedValue || this.#backoff.shouldTry(contents.length));
    const isCandidate = mayCompressValues && !this.#hasInternalRow && (hasCompressedValue || this.#hasLargePlainValue);
    const stored =
      tries && isCandidate && (entryCount === 1 || this.#prefersValues(contents))
        ? this.#encodeValues(offset, contents)
        : this.#encoder.encode(
            offset,
            this.#expanded(contents),
            tries ? COMPRESSION_LZ4 : COMPRESSION_NONE,
            this.#stored,
          );
    if (tries) this.#backoff.tried(stored.length < plainBytes);
    this.savedBytes = 0;
    this.#hasLargePlainValue = this.#hasInternalRow = false;
    return stored;
  }

  #encodeValues(offset: number, contents: Uint8Array): Uint8Array {
    const compressed = this.#compressed(contents);
    const hasCompressedValue = this.savedBytes > 0 || compressed.length < contents.length;
    const compression: Compression = hasCompressedValue ? COMPRESSION_VALUES : COMPRESSION_NONE;
    return this.#encoder.encode(offset, compressed, compression, this.#stored);
  }

  #prefersValues(contents: Uint8Array): boolean {
    if (this.#blocksUntilSample-- === 0) {
      this.#blocksUntilSample = BLOCKS_PER_SAMPLE - 1;
      this.#sampledValueBytes = SAMPLE_DECAY * this.#sampledValueBytes + this.#compressed(contents).length;
      this.#sampledBlockBytes = SAMPLE_DECAY * this.#sampledBlockBytes + lz4Compress(this.#expanded(contents)).length;
    }
    return this.#sampledValueBytes <= MAX_SIZE_RATIO * this.#sampledBlockBytes;
  }

  #compressed(contents: Uint8Array): Uint8Array {
    return this.#hasLargePlainValue ? compressValues(contents, this.#stored) : contents;
  }

  #expanded(contents: Uint8Array): Uint8Array {
    return this.savedBytes === 0 ? contents : expandValues(contents, 'a new block');
  }
}
