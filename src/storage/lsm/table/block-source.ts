import type { Block } from './block.js';
import type { TableReader } from './table-reader.js';

/**
 * Supplies decoded blocks: on the main thread from a block cache over asynchronous reads, in a
 * worker from synchronous reads, which always answer `getCached`.
 *
 * Cursors keep views of blocks, so a source must never write into a block's bytes again.
 */
export interface BlockSource {
  getCached(table: TableReader, block: number): Block | undefined;
  /** Reads and verifies the block (`readBlock`). Rejects with CorruptionError or DiskError. */
  load(table: TableReader, block: number): Promise<Block>;
}
