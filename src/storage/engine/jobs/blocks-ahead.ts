import { readUint32 } from '../../../base/bytes.ts';
import { CorruptionError } from '../../../base/errors.ts';
import { lz4DecompressAll } from '../../../encoding/codec/lz4.ts';
import { compressionOf, verifiedPayload } from '../../lsm/table/block-codec.ts';
import { COMPRESSION_LZ4 } from '../../lsm/table/format.ts';
import type { TableMeta } from '../../lsm/table/table-meta.ts';

/** A run ends after this many decoded bytes, so that they stay in the processor's cache. */
const RUN_BYTES = 60 * 1024;
/** A larger block is worth a call of its own. */
const MAX_JOINED_BLOCK_BYTES = 12 * 1024;

/**
 * The stored blocks of one table that a scan has read ahead. Decompressing a run of them together takes a third of the
 * time that `Lz4Decoder` takes.
 */
export class BlocksAhead {
  readonly #meta: TableMeta;
  readonly #stored = new Map<number, Uint8Array>();
  readonly #decoded = new Map<number, Uint8Array>();

  constructor(meta: TableMeta) {
    this.#meta = meta;
  }

  add(index: number, stored: Uint8Array): void {
    this.#stored.set(index, stored);
  }

  stored(index: number): Uint8Array | undefined {
    return this.#stored.get(index);
  }

  /** The contents of a block, in memory that is never reused. Undefined if the caller must decode the block. */
  takeDecoded(index: number): Uint8Array | undefined {
    if (!this.#decoded.has(index)) this.#decodeRun(index);
    const contents = this.#decoded.get(index);
    this.#decoded.delete(index);
    return contents;
  }

  #decodeRun(first: number): void {
    const payloads: Uint8Array[] = [];
    const { offsets } = this.#meta.index.arrays;
    try {
      for (let index = first, runBytes = 0; runBytes < RUN_BYTES; index++) {
        const stored = this.#stored.get(index);
        if (!stored || stored.length > MAX_JOINED_BLOCK_BYTES || compressionOf(stored) !== COMPRESSION_LZ4) break;
        const payload = verifiedPayload(this.#meta, offsets[index]!, stored);
        const decodedBytes = readUint32(payload, 0);
        if (decodedBytes > MAX_JOINED_BLOCK_BYTES) break;
        runBytes += decodedBytes;
        payloads.push(payload);
      }
    } catch (error) {
      // The run ends before a damaged block. The damage is reported only if the scan reaches that block.
      if (!(error instanceof CorruptionError)) throw error;
    }
    if (payloads.length === 0) return;
    lz4DecompressAll(payloads)?.forEach((contents, i) => this.#decoded.set(first + i, contents));
  }
}
