import { assert } from '../../../base/assert.js';
import { compareBytes, copyBytes } from '../../../base/bytes.js';
import { keyBehind } from '../../../base/key-ranges.js';
import type { Revision } from '../../../base/times.js';
import type { Cursor } from '../../lsm/cursor.js';
import { VisibleCursor } from '../../lsm/cursors/visible-cursor.js';
import { LATEST } from '../../lsm/row-key.js';
import { compareBounds, FULL_BATCH_BYTES, MAX_BATCH_ROWS, RowBatchBuilder, type RowBatch } from './row-batch.js';
import type { RowCache } from './row-cache.js';
import type { RowBatchList } from './row-batch-list.js';

const EMPTY = new Uint8Array(0);
/**
 * A scan may need only one key, so its first batch is short. Each following batch is longer by a constant factor, so that
 * three batches cover a page of 100 rows.
 */
const FIRST_BATCH_ROWS = 8;
const BATCH_GROWTH = 4;
/** A scan caches only its first batches, so that a long scan does not evict everything else. */
const MAX_BATCHES_CACHED_BY_A_SCAN = 32;
/** Seeks are a small part of the cost of large rows, so these are not cached twice. */
const MAX_CACHED_BATCH_BYTES = 2 * FULL_BATCH_BYTES;

/** Scratch, used within one call. */
const builder = new RowBatchBuilder();

export interface RowBatchCursorOptions {
  readonly cache: RowCache;
  readonly list: RowBatchList;
  readonly startKey: Uint8Array;
  readonly endKey: Uint8Array | null;
  /** Opens a cursor over all versions in [startKey, endKey). Called at the first miss. */
  readonly openTables: () => Cursor;
  /** Whether the block cache is evicting blocks. */
  readonly isCacheFull?: boolean;
  /** A fixed length for batches, at most MAX_BATCH_ROWS. */
  readonly batchRows?: number;
  /** Default: MAX_BATCHES_CACHED_BY_A_SCAN. */
  readonly maxCachedBatches?: number;
}

/**
 * Returns the newest version of each key in [startKey, endKey), including tombstones. Reads cached batches, and builds
 * missing batches from the tables. After a batch that is not worth caching, the cursor stops copying rows and reads the
 * tables directly.
 */
export class RowBatchCursor implements Cursor {
  valid = false;
  key: Uint8Array = EMPTY;
  keyStart = 0;
  keyLength = 0;
  revision: Revision = 0;
  value: Uint8Array = EMPTY;
  valueStart = 0;
  valueLength = 0;

  readonly #options: RowBatchCursorOptions;
  #batch: RowBatch | null = null;
  #row = 0;
  /** The rows of `#batch` that are within the bounds. */
  #firstRow = 0;
  #endRow = 0;
  #tables: Cursor | null = null;
  /** The batch that was read last. A repeated call finds it even if the cache does not have it. */
  #lastRead: RowBatch | null = null;
  /** The direction in which a step of `#tables` gives the row next to `#lastRead`. */
  #tablesGoOn: 'forward' | 'backward' | null = null;
  #batchesRead = 0;
  /** Set to `#tables` once the cursor has stopped using batches. */
  #direct: Cursor | null = null;
  #batchRows = FIRST_BATCH_ROWS;

  constructor(options: RowBatchCursorOptions) {
    this.#options = options;
  }

  seek(key: Uint8Array, revision: Revision): boolean {
    if (this.#direct !== null) return this.#mirror(this.#direct, this.#direct.seek(key, revision));
    const { startKey, endKey } = this.#options;
    if (compareBytes(key, startKey) < 0) return this.seekToFirst();
    let bound: Uint8Array | null = key;
    while (bound !== null && compareBounds(bound, endKey) < 0) {
      const batch = this.#batchFrom(bound);
      if (batch === null) return false;
      const row = revision === LATEST && compareBytes(key, batch.low) <= 0 ? 0 : batch.countBefore(key, revision);
      if (row < batch.count) return this.#enter(batch, row);
      bound = batch.high;
    }
    return this.#leave();
  }

  seekBefore(key: Uint8Array, revision: Revision): boolean {
    if (this.#direct !== null) return this.#mirror(this.#direct, this.#direct.seekBefore(key, revision));
    if (compareBounds(key, this.#options.endKey) >= 0) return this.seekToLast();
    // The key's own version is before the target if it is newer than `revision`.
    return this.#seekBack(revision === LATEST ? key : keyBehind(key), key, revision);
  }

  seekToFirst(): boolean {
    return this.seek(this.#options.startKey, LATEST);
  }

  seekToLast(): boolean {
    if (this.#direct !== null) return this.#mirror(this.#direct, this.#direct.seekToLast());
    const { endKey } = this.#options;
    return this.#seekBack(endKey, endKey, LATEST);
  }

  next(): boolean {
    assert(this.valid, 'next of a cursor without a position');
    if (this.#direct !== null) return this.#mirror(this.#direct, this.#direct.next());
    const batch = this.#batch!;
    if (this.#row + 1 < this.#endRow) return this.#show(batch, this.#row + 1);
    if (this.#leaveBatches(batch, 'forward')) return this.next();
    this.#readFurtherAhead();
    return batch.high === null ? this.#leave() : this.seek(batch.high, LATEST);
  }

  previous(): boolean {
    assert(this.valid, 'previous of a cursor without a position');
    if (this.#direct !== null) return this.#mirror(this.#direct, this.#direct.previous());
    const batch = this.#batch!;
    if (this.#row > this.#firstRow) return this.#show(batch, this.#row - 1);
    if (this.#leaveBatches(batch, 'backward')) return this.previous();
    this.#readFurtherAhead();
    return this.seekBefore(batch.low, LATEST);
  }

  load(): Promise<void> {
    return this.#tables?.load() ?? Promise.resolve();
  }

  close(): void {
    this.#tables?.close();
    this.#leave();
  }

  /** Switches to reading the tables directly. Their cursor is already at the last row of a newly built batch. */
  #leaveBatches(batch: RowBatch, direction: 'forward' | 'backward'): boolean {
    if (batch !== this.#lastRead || this.#tablesGoOn !== direction || this.#isWorthCaching(batch)) return false;
    this.#direct = this.#tables;
    return true;
  }

  /** `batch` is the one that was read last. */
  #isWorthCaching(batch: RowBatch): boolean {
    const { maxCachedBatches = MAX_BATCHES_CACHED_BY_A_SCAN } = this.#options;
    return this.#batchesRead <= maxCachedBatches && batch.bytes.length <= MAX_CACHED_BATCH_BYTES;
  }

  #readFurtherAhead(): void {
    this.#batchRows = Math.min(MAX_BATCH_ROWS, BATCH_GROWTH * this.#batchRows);
  }

  /** Moves to the last row before (key, revision), which is before `from`. Null is the end. */
  #seekBack(from: Uint8Array | null, key: Uint8Array | null, revision: Revision): boolean {
    let bound = from;
    while (compareBounds(this.#options.startKey, bound) < 0) {
      const batch = this.#batchBefore(bound);
      if (batch === null) return false;
      const rows = key === null ? batch.count : batch.countBefore(key, revision);
      if (rows > 0) return this.#enter(batch, rows - 1);
      bound = batch.low;
    }
    return this.#leave();
  }

  /** A batch that has `key`. Null if the tables lack a block. */
  #batchFrom(key: Uint8Array): RowBatch | null {
    const cached = this.#options.list.from(key);
    if (cached !== undefined) return markUsed(cached);
    const last = this.#lastRead;
    if (last?.has(key) === true) return last;
    const tables = this.#openTables();
    if (this.#tablesGoOn !== 'forward' || compareBounds(last!.high, key) !== 0) this.#tablesGoOn = null;
    if (!(this.#tablesGoOn === null ? tables.seek(key, LATEST) : tables.next())) return this.#blocked();
    this.#collect(tables, true);
    const high = tables.valid ? keyBehind(builder.lastKey()) : copyBound(this.#options.endKey);
    return this.#keep(builder.finish(copyBytes(key), high, true), tables.valid ? 'forward' : null);
  }

  /** A batch that has the keys just before `bound`. Null if the tables lack a block. */
  #batchBefore(bound: Uint8Array | null): RowBatch | null {
    const cached = this.#options.list.before(bound);
    if (cached !== undefined) return markUsed(cached);
    const last = this.#lastRead;
    if (last?.hasKeysBefore(bound) === true) return last;
    const tables = this.#openTables();
    if (this.#tablesGoOn !== 'backward' || compareBounds(last!.low, bound) !== 0) this.#tablesGoOn = null;
    if (this.#tablesGoOn !== null) {
      if (!tables.previous()) return null;
    } else if (!(bound === null ? tables.seekToLast() : tables.seekBefore(bound, LATEST))) return this.#blocked();
    this.#collect(tables, false);
    const low = tables.valid ? builder.lastKey() : copyBytes(this.#options.startKey);
    return this.#keep(builder.finish(low, copyBound(bound), false), tables.valid ? 'backward' : null);
  }

  /**
   * If a scan begins with a miss in a full block cache, its range has not been read recently. Batches of that range would
   * probably be evicted unused, so the scan builds none. A repeated scan finds the blocks, and builds the batches.
   */
  #blocked(): null {
    if (this.#options.isCacheFull === true && !this.valid && this.#batchesRead === 0) this.#direct = this.#tables;
    return null;
  }

  #openTables(): Cursor {
    return (this.#tables ??= new VisibleCursor(this.#options.openTables(), { atRevision: LATEST, showsAbsent: true }));
  }

  /** A missing block ends the batch, so that no scan waits for rows that it may not need. */
  #collect(tables: Cursor, isForward: boolean): void {
    const batchRows = this.#options.batchRows ?? this.#batchRows;
    builder.clear();
    while (tables.valid) {
      builder.add(tables);
      if (builder.isFull(batchRows) || !(isForward ? tables.next() : tables.previous())) return;
    }
  }

  #keep(batch: RowBatch, tablesGoOn: 'forward' | 'backward' | null): RowBatch {
    const { cache, list } = this.#options;
    this.#lastRead = batch;
    this.#tablesGoOn = tablesGoOn;
    this.#batchesRead++;
    if (this.#isWorthCaching(batch)) cache.add(list, batch);
    return batch;
  }

  #enter(batch: RowBatch, row: number): boolean {
    const { startKey, endKey } = this.#options;
    this.#firstRow = compareBytes(batch.low, startKey) >= 0 ? 0 : batch.countBefore(startKey, LATEST);
    this.#endRow = compareBounds(batch.high, endKey) <= 0 ? batch.count : batch.countBefore(endKey!, LATEST);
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

  /** Also after a blocked move, because the record of the position may have been copied. */
  #mirror(tables: Cursor, hasMoved: boolean): boolean {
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

function markUsed(batch: RowBatch): RowBatch {
  batch.used = true;
  return batch;
}

function copyBound(bound: Uint8Array | null): Uint8Array | null {
  return bound === null ? null : copyBytes(bound);
}
