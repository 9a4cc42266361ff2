// A scan of the tables walks over row batches. It looks for each batch in the row cache. On a miss, a page thread reads
// the batch, or the cursor copies the batch from the tables and caches it. When batches do not pay, the cursor shows
// the rows of the tables *directly* for the rest of the scan.

import { assert } from '../../../base/assert.ts';
import { compareBytes, copyBytes, NO_BYTES } from '../../../base/bytes.ts';
import { immediateSuccessor } from '../../../base/key-ranges.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../../lsm/cursor.ts';
import { LATEST } from '../../lsm/row-key.ts';
import type { ScanRange } from '../range-cursors.ts';
import { compareBounds, NO_PACKED_ROWS, RowBatch, RowBatchBuilder, SPARE_ROWS, type BatchBounds } from './row-batch.ts';
import type { RowBatchList } from './row-batch-list.ts';
import type { RowCache } from './row-cache.ts';

/** A scan without a page size, or a scan that jumps, may need only one key. Its batches grow while it steps on. */
const MIN_BATCH_ROWS = 8;
const BATCH_GROWTH = 4;
/** Limits how many unneeded rows a scan copies. */
const MAX_BATCH_ROWS = 128;
const FULL_BATCH_BYTES = 32 * 1024;
/** A scan caches only its first batches, so that a long scan does not evict everything else. */
const MAX_CACHED_BATCHES = 32;
/** Seeks are a small part of the cost of large rows, so these are not cached twice. */
const MAX_CACHED_BATCH_BYTES = 2 * FULL_BATCH_BYTES;

/** Scratch, used within one call. */
const builder = new RowBatchBuilder(MAX_BATCH_ROWS, FULL_BATCH_BYTES);

/** Reads a batch on another thread. Resolves with null if the scan must read the tables directly. */
export type ReadRowBatch = (bounds: BatchBounds) => Promise<RowBatch | null>;

export interface RowBatchCursorOptions {
  readonly range: ScanRange;
  readonly cache: RowCache;
  readonly list: RowBatchList;
  /** Opens a cursor over the range, at most once. Without a thread, it must show only the newest version of each key. */
  readonly openTables: () => Cursor;
  readonly readOnThread: ReadRowBatch | null;
  readonly isBlockCacheFull: boolean;
  /** Tests lower these limits. */
  readonly maxBatchRows?: number;
  readonly maxCachedBatches?: number;
}

/** Shows at least the version that the range reads of each key in the tables, including tombstones. */
export class RowBatchCursor implements Cursor {
  valid = false;
  key: Uint8Array = NO_BYTES;
  keyStart = 0;
  keyLength = 0;
  revision: Revision = 0;
  value: Uint8Array = NO_BYTES;
  valueStart = 0;
  valueLength = 0;

  readonly #options: RowBatchCursorOptions;
  /** The batch of the position. Null if `#tables` has the position. */
  #batch: RowBatch | null = null;
  #row = 0;
  /** The rows of `#batch` that are within the range. */
  #firstRow = 0;
  #endRow = 0;
  /** A repeated call finds this batch even if the cache does not have it. */
  #lastRead: RowBatch | null = null;
  /** The batch that the last move lacked, and that `load` requests from a thread. */
  #wanted: BatchBounds | null = null;
  #tables: Cursor | null = null;
  /** The bound of `#lastRead` that `#tables` crosses with one step, which saves a seek in every partition. */
  #adjacentBound: Uint8Array | null = null;
  #isDirect = false;
  #batchRows: number;
  #copiedBatches = 0;

  constructor(options: RowBatchCursorOptions) {
    const { firstPage } = options.range;
    this.#options = options;
    this.#batchRows = firstPage === undefined ? MIN_BATCH_ROWS : firstPage.rows + SPARE_ROWS;
  }

  seek(key: Uint8Array, revision: Revision): boolean {
    if (this.valid) this.#batchRows = MIN_BATCH_ROWS;
    return compareBytes(key, this.#options.range.startKey) < 0 ? this.seekToFirst() : this.#move(key, revision, true);
  }

  seekBefore(key: Uint8Array, revision: Revision): boolean {
    if (this.valid) this.#batchRows = MIN_BATCH_ROWS;
    return compareBounds(key, this.#options.range.endKey) >= 0 ? this.seekToLast() : this.#move(key, revision, false);
  }

  seekToFirst(): boolean {
    return this.#move(this.#options.range.startKey, LATEST, true);
  }

  seekToLast(): boolean {
    return this.#move(this.#options.range.endKey, LATEST, false);
  }

  next(): boolean {
    assert(this.valid, 'next of a cursor without a position');
    const batch = this.#batch;
    if (batch === null) return this.#mirror(this.#tables!.next());
    if (this.#row + 1 < this.#endRow) return this.#show(batch, this.#row + 1);
    this.#batchRows *= BATCH_GROWTH;
    return this.#move(batch.high, LATEST, true);
  }

  previous(): boolean {
    assert(this.valid, 'previous of a cursor without a position');
    const batch = this.#batch;
    if (batch === null) return this.#mirror(this.#tables!.previous());
    if (this.#row > this.#firstRow) return this.#show(batch, this.#row - 1);
    this.#batchRows *= BATCH_GROWTH;
    return this.#move(batch.low, LATEST, false);
  }

  async load(): Promise<void> {
    const wanted = this.#wanted;
    if (wanted === null) return this.#tables?.load();
    const batch = await this.#options.readOnThread!(wanted);
    // The cursor may have been closed meanwhile, or may want another batch.
    if (this.#wanted !== wanted) return;
    this.#wanted = null;
    this.#lastRead = batch;
    this.#isDirect = batch === null;
  }

  close(): void {
    this.#tables?.close();
    this.#wanted = null;
    this.#leave();
  }

  /** Moves to the first row at or after (key, revision), or to the last row before that target. Null is the end. */
  #move(key: Uint8Array | null, revision: Revision, isForward: boolean): boolean {
    const { startKey, endKey } = this.#options.range;
    // The key's own version is before the target if it is newer than `revision`.
    let bound = isForward || revision === LATEST ? key : immediateSuccessor(key!);
    let gap: RowBatch | null = null;
    while (isForward ? compareBounds(bound, endKey) < 0 : compareBounds(startKey, bound) < 0) {
      if (this.#isDirect) return this.#mirror(this.#moveTables(key, revision, isForward));
      const batch = this.#find(bound, isForward) ?? this.#read(bound, isForward);
      if (batch === null) return false;
      const row = batch.countBefore(key, revision) - (isForward ? 0 : 1);
      if (row >= 0 && row < batch.count) return this.#enter(batch, row);
      gap = batch.count === 0 && batch !== this.#lastRead ? this.#joined(gap, batch, isForward) : null;
      bound = isForward ? batch.high : batch.low;
    }
    return this.#leave();
  }

  /** Each scan of an empty range leaves an empty batch. Neighbours are joined, or a wide scan would visit them all. */
  #joined(gap: RowBatch | null, next: RowBatch, isForward: boolean): RowBatch {
    if (gap === null) return next;
    const [startKey, endKey] = isForward ? [gap.low, next.high] : [next.low, gap.high];
    const batch = new RowBatch({ startKey, endKey, isForward }, NO_PACKED_ROWS);
    this.#options.cache.add(this.#options.list, batch);
    return batch;
  }

  /** A batch that has the keys from `bound` on, or those just before `bound`. */
  #find(bound: Uint8Array | null, isForward: boolean): RowBatch | null {
    const { list } = this.#options;
    const cached = isForward ? list.from(bound!) : list.before(bound);
    if (cached !== undefined) cached.used = true;
    return cached ?? (this.#lastRead?.covers(bound, isForward) === true ? this.#lastRead : null);
  }

  /** Reads the batch that `#find` lacks. Null if the caller must `load` first. */
  #read(bound: Uint8Array | null, isForward: boolean): RowBatch | null {
    const { range, readOnThread, isBlockCacheFull } = this.#options;
    // A batch outlives the caller's keys, and a message would include the whole buffer of a view.
    const [low, high] = isForward ? [bound!, range.endKey] : [range.startKey, bound];
    const bounds = { startKey: copyBytes(low), endKey: high === null ? null : copyBytes(high), isForward };
    if (readOnThread !== null) this.#wanted = bounds;
    else if (this.#moveTables(bound, LATEST, isForward)) return this.#copy(bounds);
    // If a scan begins with a miss in a full block cache, its range has not been read recently, and its batches would
    // probably be evicted unused. A repeated scan finds the blocks, and builds the batches.
    else this.#isDirect = isBlockCacheFull && !this.valid && this.#lastRead === null;
    return null;
  }

  /** Copies a batch from the position of `#tables`, and caches the batch or turns to direct reading. */
  #copy(bounds: BatchBounds): RowBatch {
    const { cache, list, range, maxBatchRows = MAX_BATCH_ROWS, maxCachedBatches = MAX_CACHED_BATCHES } = this.#options;
    const { isForward } = bounds;
    const tables = this.#tables!;
    const limits = { isForward, at: range.at, rows: Math.min(maxBatchRows, this.#batchRows), fullBytes: Infinity };
    const packed = builder.copy(tables, () => (isForward ? tables.next() : tables.previous()), limits);
    const batch = new RowBatch(bounds, packed);
    this.#lastRead = batch;
    this.#adjacentBound = isForward ? batch.high : batch.low;
    this.#isDirect = ++this.#copiedBatches > maxCachedBatches || batch.bytes.length > MAX_CACHED_BATCH_BYTES;
    if (!this.#isDirect) cache.add(list, batch);
    return batch;
  }

  #moveTables(key: Uint8Array | null, revision: Revision, isForward: boolean): boolean {
    const tables = (this.#tables ??= this.#options.openTables());
    if (key !== null && key === this.#adjacentBound) return isForward ? tables.next() : tables.previous();
    this.#adjacentBound = null;
    if (key === null) return tables.seekToLast();
    return isForward ? tables.seek(key, revision) : tables.seekBefore(key, revision);
  }

  #enter(batch: RowBatch, row: number): boolean {
    const { startKey, endKey } = this.#options.range;
    this.#firstRow = batch.countBefore(startKey, LATEST);
    this.#endRow = batch.countBefore(endKey, LATEST);
    if (row < this.#firstRow || row >= this.#endRow) return this.#leave();
    this.#batch = batch;
    this.key = batch.bytes;
    this.value = batch.bytes;
    this.valid = true;
    return this.#show(batch, row);
  }

  #show({ offsets, revisions }: RowBatch, row: number): boolean {
    this.#row = row;
    this.keyStart = offsets[2 * row]!;
    this.valueStart = offsets[2 * row + 1]!;
    this.keyLength = this.valueStart - this.keyStart;
    this.valueLength = offsets[2 * row + 2]! - this.valueStart;
    this.revision = revisions[row]!;
    return true;
  }

  /** A blocked move keeps the position. If `#tables` has that position, it may have copied the record elsewhere. */
  #mirror(hasMoved: boolean): boolean {
    if (!hasMoved && (this.#batch !== null || !this.valid)) return false;
    const tables = this.#tables!;
    this.#batch = null;
    this.valid = tables.valid;
    this.key = tables.key;
    this.keyStart = tables.keyStart;
    this.keyLength = tables.keyLength;
    this.revision = tables.revision;
    this.value = tables.value;
    this.valueStart = tables.valueStart;
    this.valueLength = tables.valueLength;
    return hasMoved;
  }

  #leave(): boolean {
    this.valid = false;
    return true;
  }
}
