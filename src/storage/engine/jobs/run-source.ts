// A merge reads each of its sorted runs once, from front to back. So the blocks of a run can be read many at a time, and
// each block can take the memory of the block before. A block then costs neither a system call nor a copy.

import { allocateUnfilled } from '../../../base/allocate-unfilled.ts';
import { NO_BYTES } from '../../../base/bytes.ts';
import { CorruptionError } from '../../../base/errors.ts';
import { Lz4Decoder } from '../../../encoding/codec/lz4-decoder.ts';
import { Block, type ReadKind } from '../../lsm/table/block.ts';
import { decodeBlock } from '../../lsm/table/block-codec.ts';
import type { BlockReceiver, BlockSource, TableReader } from '../../lsm/table/table-reader.ts';
import { largeBlocks, MAX_DECODED_BYTES, type SyncBlockSource } from './sync-block-source.ts';

const READ_AHEAD_BYTES = 64 * 1024;
/** The window gets this much room for a large block, so that slightly larger blocks fit too. */
const GROWTH = 1.25;

/** Supplies the blocks of one cursor that only moves forward. A block is valid until the cursor asks for the next. */
export class RunSource implements BlockSource {
  readonly #files: SyncBlockSource;
  readonly #expandsValues: boolean;
  readonly #decoder = new Lz4Decoder(MAX_DECODED_BYTES);
  /** Holds the bytes [#start, #end) of the file of `#table`. */
  #window: Uint8Array = NO_BYTES;
  #table: TableReader | null = null;
  #start = 0;
  #end = 0;
  #path = '';

  /** Without `expandsValues`, the blocks keep their compressed values, which only a `TableBuilder` understands. */
  constructor(files: SyncBlockSource, expandsValues: boolean) {
    this.#files = files;
    this.#expandsValues = expandsValues;
  }

  getCached(table: TableReader, index: number): Block {
    const { offsets } = table.meta.index.arrays;
    const start = offsets[index]!;
    const end = offsets[index + 1]!;
    try {
      if (table !== this.#table || start < this.#start || end > this.#end) this.#readAhead(table, start, end);
      const stored = this.#window.subarray(start - this.#start, end - this.#start);
      const contents = decodeBlock(table.meta, start, stored, this.#decoder, this.#expandsValues);
      if (contents.length > MAX_DECODED_BYTES && contents.buffer !== stored.buffer) largeBlocks.onRead(contents.length);
      return new Block(contents, this.#path);
    } catch (error) {
      throw this.#files.noteDamage(error, table, index);
    }
  }

  load(table: TableReader, index: number, _kind: ReadKind, receiver: BlockReceiver): void {
    receiver.blockLoaded(index, this.getCached(table, index));
  }

  #readAhead(table: TableReader, start: number, blockEnd: number): void {
    // A large block is read alone, because most of the next large block would not fit.
    const isLarge = 2 * (blockEnd - start) > READ_AHEAD_BYTES;
    const end = isLarge ? blockEnd : Math.min(start + READ_AHEAD_BYTES, table.meta.index.dataBytes);
    try {
      this.#read(table, start, end);
    } catch (error) {
      // The damage may be in a later block, which the merge does not need.
      if (!(error instanceof CorruptionError) || end === blockEnd) throw error;
      this.#read(table, start, blockEnd);
    }
  }

  #read(table: TableReader, start: number, end: number): void {
    const bytes = end - start;
    if (bytes > this.#window.length)
      this.#window = allocateUnfilled(Math.max(READ_AHEAD_BYTES, Math.ceil(GROWTH * bytes)));
    this.#table = null;
    this.#path = this.#files.readAt(table.fileNumber, this.#window.subarray(0, bytes), start);
    this.#table = table;
    this.#start = start;
    this.#end = end;
  }
}
