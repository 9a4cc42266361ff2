import { assert } from '../../../base/assert.ts';
import { compareBytes, copyBytes } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../cursor.ts';
import { LoadBatch } from '../load-batch.ts';
import type { Block } from '../table/block.ts';
import { BlockCursor } from '../table/block-cursor.ts';
import type { TableReader } from '../table/table-reader.ts';

/** The readahead grows with the blocks that a cursor has passed, so that a short range reads no block in vain. */
const MAX_READAHEAD_BLOCKS = 16;

/** A list of pinned blocks. */
interface HeldBlock {
  readonly index: number;
  readonly block: Block;
  readonly next: HeldBlock | null;
}

/** A seek that found no entry in the block of its target, and waits for the block with this index. */
interface CrossingSeek {
  readonly index: number;
  readonly rowKey: Uint8Array;
  readonly revision: Revision;
}

/** A position in one table. Must be closed, because it pins blocks. */
export class TableCursor implements Cursor {
  readonly table: TableReader;
  #current = new BlockCursor();
  /** A second cursor for seeks, so that the current position is preserved if a block is missing. */
  #spare: BlockCursor | null = null;
  #blockIndex = -1;
  /** The block that the last call lacked. */
  #wanted = -1;
  /** Keeps the blocks loaded for an unfinished call. Otherwise evictions could make the call retry forever. */
  #held: HeldBlock | null = null;
  #crossing: CrossingSeek | null = null;
  /** How many times in a row the cursor has moved to an adjacent block. */
  #sequentialBlocks = 0;

  constructor(table: TableReader) {
    this.table = table;
  }

  get valid(): boolean {
    return this.#current.valid;
  }
  get key(): Uint8Array {
    return this.#current.key;
  }
  get keyStart(): number {
    return this.#current.keyStart;
  }
  get keyLength(): number {
    return this.#current.keyLength;
  }
  get revision(): Revision {
    return this.#current.revision;
  }
  get value(): Uint8Array {
    return this.#current.value;
  }
  get valueStart(): number {
    return this.#current.valueStart;
  }
  get valueLength(): number {
    return this.#current.valueLength;
  }

  get isFirst(): boolean {
    return this.#blockIndex === 0 && this.#current.isFirst;
  }

  get isLast(): boolean {
    return this.#blockIndex === this.table.blockCount - 1 && this.#current.isLast;
  }

  seek(rowKey: Uint8Array, revision: Revision): boolean {
    const index = this.table.meta.index.find(rowKey, 0, rowKey.length, revision);
    if (index < 0) return this.seekToFirst();
    if (this.#resumesCrossing(index + 1, rowKey, revision)) return this.#moveToFirstOf(index + 1);
    const block = this.#block(index);
    if (block === undefined) return false;
    const cursor = this.#cursorOn(index, block);
    cursor.seek(rowKey, 0, rowKey.length, revision);
    if (cursor.valid) return this.#take(index, cursor);
    if (index + 1 === this.table.blockCount) return this.#leave();
    return this.#moveToFirstOf(index + 1) || this.#suspendCrossing(cursor, rowKey, revision);
  }

  seekBefore(rowKey: Uint8Array, revision: Revision): boolean {
    const index = this.table.meta.index.find(rowKey, 0, rowKey.length, revision);
    if (index < 0) return this.#leave();
    if (this.#resumesCrossing(index - 1, rowKey, revision)) return this.#moveToLastOf(index - 1);
    const block = this.#block(index);
    if (block === undefined) return false;
    const cursor = this.#cursorOn(index, block);
    cursor.seekBefore(rowKey, 0, rowKey.length, revision);
    if (cursor.valid) return this.#take(index, cursor);
    if (index === 0) return this.#leave();
    return this.#moveToLastOf(index - 1) || this.#suspendCrossing(cursor, rowKey, revision);
  }

  seekToFirst(): boolean {
    return this.#moveToFirstOf(0);
  }

  seekToLast(): boolean {
    return this.#moveToLastOf(this.table.blockCount - 1);
  }

  next(): boolean {
    assert(this.#current.valid, 'next of a cursor without a position');
    if (this.#current.next()) return true;
    const index = this.#blockIndex + 1;
    return index < this.table.blockCount ? this.#moveToFirstOf(index) : this.#leave();
  }

  previous(): boolean {
    assert(this.#current.valid, 'previous of a cursor without a position');
    if (this.#current.previous()) return true;
    const index = this.#blockIndex - 1;
    return index >= 0 ? this.#moveToLastOf(index) : this.#leave();
  }

  load(): Promise<void> {
    return LoadBatch.run((batch) => this.loadIn(batch));
  }

  loadIn(batch: LoadBatch): void {
    const { table } = this;
    const wanted = this.#wanted;
    if (wanted < 0) return;
    const step = wanted - this.#blockIndex;
    const isSeeking = this.#blockIndex < 0 || Math.abs(step) !== 1;
    batch.begin();
    table.source.load(table, wanted, 'scan', {
      isSeeking,
      blockLoaded: (index, block) => {
        // The cursor may have moved or closed meanwhile.
        if (index === this.#wanted) {
          block.pin();
          this.#held = { index, block, next: this.#held };
        }
        batch.end();
      },
      loadFailed: batch.fail,
    });
    const ahead = Math.min(MAX_READAHEAD_BLOCKS, this.#sequentialBlocks - 1);
    if (ahead > 0 && !isSeeking) table.source.prefetch?.(table, wanted, step * ahead);
  }

  close(): void {
    this.unpin();
  }

  unpin(): void {
    this.#leave();
    this.#current.reset(undefined);
    this.#spare?.reset(undefined);
  }

  /**
   * Gives up the block that `searched` is on. A large value fills a block, so most seeks among such values cross into
   * the adjacent block, and a scan would otherwise hold two values for each of its hundreds of cursors.
   */
  #suspendCrossing(searched: BlockCursor, rowKey: Uint8Array, revision: Revision): false {
    const index = this.#wanted;
    searched.reset(undefined);
    this.#release();
    this.#wanted = index;
    this.#crossing = { index, rowKey: copyBytes(rowKey), revision };
    return false;
  }

  #resumesCrossing(index: number, rowKey: Uint8Array, revision: Revision): boolean {
    const crossing = this.#crossing;
    return crossing?.index === index && crossing.revision === revision && compareBytes(crossing.rowKey, rowKey) === 0;
  }

  #block(index: number): Block | undefined {
    if (index === this.#blockIndex && this.#current.block !== undefined) return this.#current.block;
    for (let held = this.#held; held !== null; held = held.next) if (held.index === index) return held.block;
    const block = this.table.source.getCached(this.table, index, 'scan');
    if (block === undefined) this.#wanted = index;
    return block;
  }

  #moveToFirstOf(index: number): boolean {
    const block = this.#block(index);
    if (block === undefined) return false;
    this.#current.reset(block);
    this.#current.seekToFirst();
    return this.#take(index, this.#current);
  }

  #moveToLastOf(index: number): boolean {
    const block = this.#block(index);
    if (block === undefined) return false;
    this.#current.reset(block);
    this.#current.seekToLast();
    return this.#take(index, this.#current);
  }

  /** The cursor for a seek, which may still need a missing block. */
  #cursorOn(index: number, block: Block): BlockCursor {
    if (this.#current.valid) {
      this.#spare ??= new BlockCursor();
      this.#spare.reset(block);
      return this.#spare;
    }
    this.#blockIndex = index;
    this.#current.reset(block);
    return this.#current;
  }

  #take(index: number, cursor: BlockCursor): boolean {
    if (cursor !== this.#current) {
      const old = this.#current;
      this.#current = cursor;
      this.#spare = old;
      old.reset(undefined);
    }
    const distance = Math.abs(index - this.#blockIndex);
    this.#sequentialBlocks = distance > 1 ? 0 : this.#sequentialBlocks + distance;
    this.#blockIndex = index;
    this.#release();
    return true;
  }

  #leave(): boolean {
    this.#current.valid = false;
    this.#release();
    return true;
  }

  #release(): void {
    this.#wanted = -1;
    this.#crossing = null;
    for (let held = this.#held; held !== null; held = held.next) held.block.unpin();
    this.#held = null;
  }
}
