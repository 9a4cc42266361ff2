import { compareBytes, compareRanges, copyBytes } from '../../../base/bytes.js';
import type { Revision } from '../../../base/times.js';
import type { Cursor } from '../../lsm/cursor.js';
import { MAX_USER_KEY_BYTES } from '../../lsm/row-key.js';

/** Limits how many unneeded rows a range copies. */
export const MAX_BATCH_ROWS = 64;
/** A batch ends with the first row that makes it exceed this size. */
export const FULL_BATCH_BYTES: number = 32 * 1024;
/** About the size of the objects of a batch. */
const OVERHEAD_BYTES = 768;

/** A copy of the newest version of each key in [low, high), from the tables of some spaces. */
export class RowBatch {
  readonly low: Uint8Array;
  /** Null: to the end. */
  readonly high: Uint8Array | null;
  readonly count: number;
  /** Contains `revisions`, `offsets` and `bytes`. */
  readonly buffer: ArrayBuffer;
  readonly bytes: Uint8Array;
  /** Row i has its key from `offsets[2i]` on, and its record from `offsets[2i + 1]` to the next. */
  readonly offsets: Int32Array;
  readonly revisions: Float64Array;
  /** Set by a hit, cleared when an eviction spares the batch. */
  used = false;

  constructor(low: Uint8Array, high: Uint8Array | null, count: number, buffer: ArrayBuffer) {
    this.buffer = buffer;
    this.low = low;
    this.high = high;
    this.count = count;
    this.revisions = new Float64Array(buffer, 0, count);
    this.offsets = new Int32Array(buffer, 8 * count, 2 * count + 1);
    this.bytes = new Uint8Array(buffer, 16 * count + 4);
  }

  get sizeBytes(): number {
    return OVERHEAD_BYTES + this.low.length + (this.high?.length ?? 0) + 16 * this.count + this.bytes.length;
  }

  has(key: Uint8Array): boolean {
    return compareBytes(this.low, key) <= 0 && (this.high === null || compareBytes(key, this.high) < 0);
  }

  /** Whether the batch has the keys just before `bound`. Null is the end. */
  hasKeysBefore(bound: Uint8Array | null): boolean {
    return compareBounds(this.low, bound) < 0 && compareBounds(bound, this.high) <= 0;
  }

  keyAt(row: number): Uint8Array {
    return this.bytes.subarray(this.offsets[2 * row], this.offsets[2 * row + 1]);
  }

  /** The number of rows before (key, revision). */
  countBefore(key: Uint8Array, revision: Revision): number {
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
}

type Row = Pick<Cursor, 'key' | 'keyStart' | 'keyLength' | 'revision' | 'value' | 'valueStart' | 'valueLength'>;

/** Collects the rows of a batch. Records stay in their blocks until `finish`, which copies them. */
export class RowBatchBuilder {
  #count = 0;
  #rowBytes = 0;
  readonly #fullBytes: number;
  readonly #keys: Uint8Array;
  /** Key i ends where key i + 1 begins. */
  readonly #keyStarts: Int32Array;
  readonly #revisions: Float64Array;
  readonly #records: Uint8Array[] = [];

  constructor(maxRows: number = MAX_BATCH_ROWS, fullBytes: number = FULL_BATCH_BYTES) {
    this.#fullBytes = fullBytes;
    this.#keys = new Uint8Array(fullBytes + MAX_USER_KEY_BYTES);
    this.#keyStarts = new Int32Array(maxRows + 1);
    this.#revisions = new Float64Array(maxRows);
  }

  get rowBytes(): number {
    return this.#rowBytes;
  }

  clear(): void {
    this.#count = 0;
    this.#rowBytes = 0;
    this.#records.length = 0;
  }

  isFull(maxRows: number): boolean {
    return this.#count >= maxRows || this.#rowBytes >= this.#fullBytes;
  }

  add({ key, keyStart, keyLength, revision, value, valueStart, valueLength }: Row): void {
    const keys = this.#keys;
    const at = this.#keyStarts[this.#count]!;
    for (let i = 0; i < keyLength; i++) keys[at + i] = key[keyStart + i]!;
    this.#revisions[this.#count] = revision;
    this.#records.push(value.subarray(valueStart, valueStart + valueLength));
    this.#keyStarts[++this.#count] = at + keyLength;
    this.#rowBytes += keyLength + valueLength;
  }

  removeLast(): void {
    const last = --this.#count;
    this.#rowBytes -= this.#keyStarts[last + 1]! - this.#keyStarts[last]! + this.#records.pop()!.length;
  }

  /** Whether this key was added last. */
  endsWith(key: Uint8Array, keyStart: number, keyLength: number): boolean {
    if (this.#count === 0) return false;
    const start = this.#keyStarts[this.#count - 1]!;
    return compareRanges(this.#keys, start, this.#keyStarts[this.#count]! - start, key, keyStart, keyLength) === 0;
  }

  /** A copy of the key that was added last. */
  lastKey(): Uint8Array {
    const start = this.#keyStarts[this.#count - 1]!;
    return copyBytes(this.#keys, start, this.#keyStarts[this.#count]! - start);
  }

  /** `isForward`: whether the rows were added in ascending order. */
  finish(low: Uint8Array, high: Uint8Array | null, isForward: boolean): RowBatch {
    const count = this.#count;
    const batch = new RowBatch(low, high, count, new ArrayBuffer(16 * count + 4 + this.#rowBytes));
    const { bytes, offsets, revisions } = batch;
    const keys = this.#keys;
    let at = 0;
    for (let row = 0; row < count; row++) {
      const added = isForward ? row : count - 1 - row;
      const keyEnd = this.#keyStarts[added + 1]!;
      for (let i = this.#keyStarts[added]!; i < keyEnd; i++) bytes[at++] = keys[i]!;
      offsets[2 * row + 1] = at;
      const record = this.#records[added]!;
      bytes.set(record, at);
      at += record.length;
      offsets[2 * row + 2] = at;
      revisions[row] = this.#revisions[added]!;
    }
    this.clear();
    return batch;
  }
}

/** Compares two keys. Null sorts after every key. */
export function compareBounds(a: Uint8Array | null, b: Uint8Array | null): number {
  if (a === null) return b === null ? 0 : 1;
  return b === null ? -1 : compareBytes(a, b);
}
