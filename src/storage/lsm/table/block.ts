import { assert } from '../../../base/assert.ts';
import { readUint32 } from '../../../base/bytes.ts';
import { CorruptionError } from '../../../base/errors.ts';
import { RESTART_BYTES } from './format.ts';

/**
 * The offset and *head* of each entry in a block. The head is the four key bytes after the block's common prefix. A
 * search compares heads, because reading the entries themselves would cause a CPU cache miss for each entry. The
 * directory is one flat array, to avoid a further miss. It contains the entry count, the prefix length, the prefix
 * (four bytes per word), and then a head and an offset for each entry.
 */
export type BlockDirectory = Int32Array;

/** The block cache protects the blocks of point reads from scans. */
export type ReadKind = 'point' | 'scan';

/** A larger block always has memory of its own, which is never overwritten. */
export const MAX_REUSED_BLOCK_BYTES: number = 64 * 1024;

/**
 * The decoded contents of one data block (FORMAT.md "Data block"). The block cache reuses the memory of its blocks. So
 * the bytes are valid only while the block is pinned, and for the rest of the synchronous step in which the block was
 * obtained or unpinned (rule blocks-in-use-stay-intact).
 */
export class Block {
  readonly bytes: Uint8Array;
  /** Entries are `bytes[0 .. entriesEnd)`, restart offsets follow. */
  readonly entriesEnd: number;
  readonly restartCount: number;
  readonly where: string;
  /** Makes searches faster. Cached blocks with many entries have one. */
  directory: BlockDirectory | null = null;
  #pins = 0;

  constructor(bytes: Uint8Array, where: string) {
    const restartCount = bytes.length < 2 * RESTART_BYTES ? 0 : readUint32(bytes, bytes.length - RESTART_BYTES);
    const entriesEnd = bytes.length - (restartCount + 1) * RESTART_BYTES;
    if (restartCount === 0 || entriesEnd <= 0) {
      throw new CorruptionError(
        where,
        'entries and restart offsets',
        `${bytes.length} bytes, ${restartCount} restarts`,
      );
    }
    this.bytes = bytes;
    this.entriesEnd = entriesEnd;
    this.restartCount = restartCount;
    this.where = where;
  }

  get isPinned(): boolean {
    return this.#pins > 0;
  }

  pin(): void {
    this.#pins++;
  }

  unpin(): void {
    assert(this.#pins > 0, 'a block is unpinned more often than it was pinned');
    this.#pins--;
  }

  /** Offset of the first entry of run `index`; its key is stored whole. */
  restart(index: number): number {
    const offset = readUint32(this.bytes, this.entriesEnd + index * RESTART_BYTES);
    if (offset >= this.entriesEnd) {
      throw new CorruptionError(this.where, `restart ${index} below ${this.entriesEnd}`, `${offset}`);
    }
    return offset;
  }
}
