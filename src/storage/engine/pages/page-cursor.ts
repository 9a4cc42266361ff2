import { assert } from '../../../base/assert.js';
import { compareBytes, copyBytes } from '../../../base/bytes.js';
import { keyBehind } from '../../../base/key-ranges.js';
import type { Revision } from '../../../base/times.js';
import type { Cursor } from '../../lsm/cursor.js';
import { LATEST } from '../../lsm/row-key.js';
import { compareBounds, RowBatch } from '../key-order/row-batch.js';
import type { PageHint, ScanRange } from '../range-cursors.js';
import type { Page, PageRequest } from './page-protocol.js';

const EMPTY = new Uint8Array(0);
/** Each page seeks in all partitions again. A longer scan continues with cursors, which seek once and read ahead. */
const MAX_PAGES = 3;
const PAGE_GROWTH = 4;
/** A scan looks at up to two rows beyond its last item, and tombstones in memtables may hide further rows. */
const SPARE_ROWS = 4;

/**
 * Shows the rows of the tables in a range, in the order of user keys. For each key, it shows at least the version that
 * the range reads. The rows come from pages, and from the cursor of `openTables` once there are no more pages.
 */
export class PageCursor implements Cursor {
  valid = false;
  key: Uint8Array = EMPTY;
  keyStart = 0;
  keyLength = 0;
  revision: Revision = 0;
  value: Uint8Array = EMPTY;
  valueStart = 0;
  valueLength = 0;

  readonly #range: ScanRange;
  readonly #readPage: (request: PageRequest) => Promise<Page | null>;
  readonly #openTables: () => Cursor;
  /** Bounds the memory that a slow reader holds. Twice the caller's limit leaves room for spare rows. */
  readonly #fullBytes: number;
  #pageRows: number;
  #pagesRead = 0;
  #lastRead: RowBatch | null = null;
  /** The page that the last move lacked. */
  #wanted: PageRequest | null = null;
  /** The page of the position. Null if `#tables` has the position. */
  #page: RowBatch | null = null;
  #row = 0;
  #tables: Cursor | null = null;

  constructor(
    range: ScanRange,
    { rows, maxBytes = Infinity }: PageHint,
    readPage: (request: PageRequest) => Promise<Page | null>,
    openTables: () => Cursor,
  ) {
    this.#range = range;
    this.#pageRows = rows + SPARE_ROWS;
    this.#fullBytes = 2 * maxBytes;
    this.#readPage = readPage;
    this.#openTables = openTables;
  }

  seek(key: Uint8Array, revision: Revision): boolean {
    if (this.#tables !== null) return this.#mirror(this.#tables.seek(key, revision));
    const { startKey, endKey } = this.#range;
    let bound: Uint8Array | null = compareBytes(key, startKey) < 0 ? startKey : key;
    while (bound !== null && compareBounds(bound, endKey) < 0) {
      const page = this.#lastRead;
      if (page === null || !page.has(bound)) return this.#want(bound, endKey, true);
      const row = page.countBefore(key, revision);
      if (row < page.count) return this.#show(page, row);
      bound = page.high;
    }
    this.valid = false;
    return true;
  }

  seekBefore(key: Uint8Array, revision: Revision): boolean {
    if (this.#tables !== null) return this.#mirror(this.#tables.seekBefore(key, revision));
    if (compareBounds(key, this.#range.endKey) >= 0) return this.seekToLast();
    // The key's own version is before the target if it is newer than `revision`.
    return this.#seekBack(revision === LATEST ? key : keyBehind(key), (page) => page.countBefore(key, revision));
  }

  seekToFirst(): boolean {
    return this.seek(this.#range.startKey, LATEST);
  }

  seekToLast(): boolean {
    if (this.#tables !== null) return this.#mirror(this.#tables.seekToLast());
    return this.#seekBack(this.#range.endKey, (page) => page.count);
  }

  next(): boolean {
    assert(this.valid, 'next of a cursor without a position');
    const page = this.#page;
    if (page === null) return this.#mirror(this.#tables!.next());
    if (this.#row + 1 < page.count) return this.#show(page, this.#row + 1);
    return this.seek(keyBehind(page.keyAt(this.#row)), LATEST);
  }

  previous(): boolean {
    assert(this.valid, 'previous of a cursor without a position');
    const page = this.#page;
    if (page === null) return this.#mirror(this.#tables!.previous());
    return this.#row > 0 ? this.#show(page, this.#row - 1) : this.seekBefore(page.keyAt(0), LATEST);
  }

  async load(): Promise<void> {
    const request = this.#wanted;
    if (request === null) return this.#tables?.load();
    const page = this.#pagesRead++ < MAX_PAGES ? await this.#readPage(request) : null;
    // The cursor may have been closed meanwhile.
    if (this.#wanted !== request) return;
    this.#wanted = null;
    this.#pageRows *= PAGE_GROWTH;
    this.#lastRead = page === null ? null : batchOf(request, page);
    if (page === null) this.#tables = this.#openTables();
  }

  close(): void {
    this.#tables?.close();
    this.#wanted = null;
    this.valid = false;
  }

  /** Moves to the last row before a target. No key from `from` on is before that target. */
  #seekBack(from: Uint8Array | null, countBefore: (page: RowBatch) => number): boolean {
    const { startKey } = this.#range;
    let bound = from;
    while (compareBounds(startKey, bound) < 0) {
      const page = this.#lastRead;
      if (page === null || !page.hasKeysBefore(bound)) return this.#want(startKey, bound, false);
      const rows = countBefore(page);
      if (rows > 0) return this.#show(page, rows - 1);
      bound = page.low;
    }
    this.valid = false;
    return true;
  }

  /** Copies the keys, because a message would include the whole buffer of a view. */
  #want(low: Uint8Array, high: Uint8Array | null, isForward: boolean): boolean {
    const { spaces, at } = this.#range;
    const endKey = high === null ? null : copyBytes(high);
    this.#wanted = {
      spaces,
      startKey: copyBytes(low),
      endKey,
      at,
      isForward,
      rows: this.#pageRows,
      fullBytes: this.#fullBytes,
    };
    return false;
  }

  #show(page: RowBatch, row: number): boolean {
    const { bytes, offsets, revisions } = page;
    this.#page = page;
    this.#row = row;
    this.valid = true;
    this.key = bytes;
    this.value = bytes;
    this.keyStart = offsets[2 * row]!;
    this.valueStart = offsets[2 * row + 1]!;
    this.keyLength = this.valueStart - this.keyStart;
    this.valueLength = offsets[2 * row + 2]! - this.valueStart;
    this.revision = revisions[row]!;
    return true;
  }

  /** The position stays in its page until the first seek of `#tables` has succeeded. */
  #mirror(hasMoved: boolean): boolean {
    if (!hasMoved && this.#page !== null) return false;
    const tables = this.#tables!;
    this.#page = null;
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
}

/** Adds the bounds within which the page has all rows. */
function batchOf({ startKey, endKey, isForward }: PageRequest, { buffer, count, isLast }: Page): RowBatch {
  const whole = new RowBatch(startKey, endKey, count, buffer);
  if (isLast) return whole;
  if (isForward) return new RowBatch(startKey, keyBehind(whole.keyAt(count - 1)), count, buffer);
  return new RowBatch(whole.keyAt(0), endKey, count, buffer);
}
