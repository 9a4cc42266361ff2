import { compareBytes, compareRanges } from '../../../base/bytes.ts';
import { immediateSuccessor } from '../../../base/key-ranges.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../../lsm/cursor.ts';
import { isAbsentAt } from '../../lsm/record.ts';
import { LATEST, MAX_USER_KEY_BYTES } from '../../lsm/row-key.ts';

/** A scan looks at up to two rows beyond its last item, and tombstones in memtables may hide further rows. */
export const SPARE_ROWS = 4;
/** Ends a batch early among tombstones, because the scan may know where they end (tombstone-runs/). */
const MAX_ROWS_PER_LIVE_ROW = 4;
/** About the size of the objects of a batch. */
const OVERHEAD_BYTES = 768;

/** A batch has the first rows in [startKey, endKey), or the last rows. */
export interface BatchBounds {
  readonly startKey: Uint8Array;
  readonly endKey: Uint8Array | null;
  readonly isForward: boolean;
}

export interface BatchLimits {
  readonly isForward: boolean;
  /** A batch ends after this many rows that are live at the revision `at`. */
  readonly rows: number;
  readonly at: Revision;
  /** A batch also ends with the first row that makes it exceed this size. */
  readonly fullBytes: number;
}

/** The rows of a batch in ascending order, in a form that can move between threads. */
export interface PackedRows {
  readonly buffer: ArrayBuffer;
  readonly count: number;
  /** True if the bounds have no further rows. Otherwise there is at least one row. */
  readonly isLast: boolean;
}

export const NO_PACKED_ROWS: PackedRows = {
  buffer: new ArrayBuffer(Int32Array.BYTES_PER_ELEMENT),
  count: 0,
  isLast: true,
};

/** A copy of one version of each key in [low, high), from the tables of some spaces. Includes tombstones. */
export class RowBatch {
  readonly low: Uint8Array;
  /** Null: to the end. */
  readonly high: Uint8Array | null;
  readonly count: number;
  readonly bytes: Uint8Array;
  /** Row i has its key from `offsets[2i]` on, and its record from `offsets[2i + 1]` to the next. */
  readonly offsets: Int32Array;
  readonly revisions: Float64Array;
  /** Set by a hit, cleared when an eviction spares the batch. */
  used = false;

  constructor({ startKey, endKey, isForward }: BatchBounds, { buffer, count, isLast }: PackedRows) {
    [this.revisions, this.offsets, this.bytes] = viewsOf(buffer, count);
    this.count = count;
    this.low = isLast || isForward ? startKey : this.#keyAt(0);
    this.high = isLast || !isForward ? endKey : immediateSuccessor(this.#keyAt(count - 1));
  }

  get sizeBytes(): number {
    return OVERHEAD_BYTES + this.low.length + (this.high?.length ?? 0) + 16 * this.count + this.bytes.length;
  }

  /** Whether the batch has the keys from `bound` on, or those just before `bound`. Null is the end. */
  covers(bound: Uint8Array | null, isForward: boolean): boolean {
    if (isForward) return compareBounds(this.low, bound) <= 0 && compareBounds(bound, this.high) < 0;
    return compareBounds(this.low, bound) < 0 && compareBounds(bound, this.high) <= 0;
  }

  /** The number of rows before (key, revision). Null is the end. */
  countBefore(key: Uint8Array | null, revision: Revision): number {
    if (key !== null && revision === LATEST && compareBytes(key, this.low) <= 0) return 0;
    if (key === null || compareBounds(key, this.high) >= 0) return this.count;
    const { bytes, offsets } = this;
    let low = 0;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const start = offsets[2 * middle]!;
      const order = compareRanges(bytes, start, offsets[2 * middle + 1]! - start, key, 0, key.length);
      if (order < 0 || (order === 0 && this.revisions[middle]! > revision)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #keyAt(row: number): Uint8Array {
    return this.bytes.subarray(this.offsets[2 * row], this.offsets[2 * row + 1]);
  }
}

type Position = Omit<Cursor, `seek${string}` | 'next' | 'previous' | 'load' | 'close'>;

/** Copies rows into batches. Records stay in their blocks until the size of their batch is known. */
export class RowBatchBuilder {
  readonly #fullBytes: number;
  readonly #keys: Uint8Array;
  /** Key i ends where key i + 1 begins. */
  readonly #keyStarts: Int32Array;
  readonly #revisions: Float64Array;

  constructor(maxRows: number, fullBytes: number) {
    this.#fullBytes = fullBytes;
    this.#keys = new Uint8Array(fullBytes + MAX_USER_KEY_BYTES);
    this.#keyStarts = new Int32Array(maxRows + 1);
    this.#revisions = new Float64Array(maxRows);
  }

  /** `step` moves the cursor to the next key. A missing block ends the batch, as the scan may not need further rows. */
  copy(cursor: Position, step: () => boolean, { isForward, rows, at, fullBytes }: BatchLimits): PackedRows {
    const maxRows = Math.min(this.#revisions.length, MAX_ROWS_PER_LIVE_ROW * rows);
    const maxBytes = Math.min(this.#fullBytes, fullBytes);
    const keys = this.#keys;
    const records: Uint8Array[] = [];
    let liveRows = 0;
    let rowBytes = 0;
    while (cursor.valid) {
      const { key, keyStart, keyLength, value, valueStart, valueLength } = cursor;
      const start = this.#keyStarts[records.length]!;
      for (let i = 0; i < keyLength; i++) keys[start + i] = key[keyStart + i]!;
      this.#revisions[records.length] = cursor.revision;
      records.push(value.subarray(valueStart, valueStart + valueLength));
      this.#keyStarts[records.length] = start + keyLength;
      rowBytes += keyLength + valueLength;
      if (!isAbsentAt(value, valueStart, at)) liveRows++;
      if (liveRows >= rows || records.length >= maxRows || rowBytes > maxBytes || !step()) break;
    }
    return { buffer: this.#pack(records, rowBytes, isForward), count: records.length, isLast: !cursor.valid };
  }

  #pack(records: readonly Uint8Array[], rowBytes: number, isForward: boolean): ArrayBuffer {
    const count = records.length;
    const buffer = new ArrayBuffer(16 * count + 4 + rowBytes);
    const [revisions, offsets, bytes] = viewsOf(buffer, count);
    const keys = this.#keys;
    let at = 0;
    for (let row = 0; row < count; row++) {
      const added = isForward ? row : count - 1 - row;
      const keyEnd = this.#keyStarts[added + 1]!;
      for (let i = this.#keyStarts[added]!; i < keyEnd; i++) bytes[at++] = keys[i]!;
      offsets[2 * row + 1] = at;
      const record = records[added]!;
      bytes.set(record, at);
      at += record.length;
      offsets[2 * row + 2] = at;
      revisions[row] = this.#revisions[added]!;
    }
    return buffer;
  }
}

/** The revisions, offsets and bytes of packed rows. */
function viewsOf(buffer: ArrayBuffer, count: number): [Float64Array, Int32Array, Uint8Array] {
  const offsets = new Int32Array(buffer, 8 * count, 2 * count + 1);
  return [new Float64Array(buffer, 0, count), offsets, new Uint8Array(buffer, 16 * count + 4)];
}

/** Compares two keys. Null sorts after every key. */
export function compareBounds(a: Uint8Array | null, b: Uint8Array | null): number {
  if (a === null) return b === null ? 0 : 1;
  return b === null ? -1 : compareBytes(a, b);
}
