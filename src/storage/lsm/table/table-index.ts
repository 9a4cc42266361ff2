import { AssertionFailure } from '../../../base/assert.ts';
import { compareRanges } from '../../../base/bytes.ts';
import { CorruptionError } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import { VarintReader, writeVarint, MAX_VARINT_BYTES } from '../../../encoding/codec/varint.ts';
import { LATEST, MAX_ROW_KEY_BYTES } from '../row-key.ts';
import { BLOCK_TRAILER_BYTES, type BlockHandle } from './format.ts';
import {
  countNotAfter,
  groupsBytes,
  groupSeparators,
  type SeparatorGroups,
  type Separators,
} from './separator-groups.ts';

/**
 * One separator per data block. It is at or before every entry of the block and after every entry
 * of the block before: the shortest such prefix of the block's first row key, with LATEST as its
 * revision. Where a row spans blocks, it is the first entry itself. The blocks lie one after the
 * other from offset 0, so only their sizes are stored.
 */
export class TableIndexBuilder {
  #bytes = new Uint8Array(4096);
  #size = 0;
  #count = 0;
  #key: Uint8Array = new Uint8Array(0);

  get sizeBytes(): number {
    return this.#size;
  }

  get count(): number {
    return this.#count;
  }

  /** `separator` is a row key prefix, and must not change afterwards; the block takes `storedBytes` of the file. */
  add(separator: Uint8Array, revision: Revision, storedBytes: number): void {
    let shared = 0;
    const most = Math.min(separator.length, this.#key.length);
    while (shared < most && separator[shared] === this.#key[shared]) shared++;
    this.#reserve(4 * MAX_VARINT_BYTES + separator.length);
    let at = writeVarint(this.#bytes, this.#size, shared);
    at = writeVarint(this.#bytes, at, separator.length - shared);
    for (let i = shared; i < separator.length; i++) this.#bytes[at++] = separator[i]!;
    at = writeVarint(this.#bytes, at, LATEST - revision);
    this.#size = writeVarint(this.#bytes, at, storedBytes);
    this.#count++;
    this.#key = separator;
  }

  finish(): Uint8Array {
    return this.#bytes.subarray(0, this.#size);
  }

  #reserve(bytes: number): void {
    if (this.#size + bytes <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(this.#size + bytes, this.#bytes.length * 2));
    grown.set(this.#bytes.subarray(0, this.#size));
    this.#bytes = grown;
  }
}

/** The arrays of an index, in shared memory: other threads use them as they are. */
export interface IndexArrays {
  readonly separators: Separators;
  readonly groups: SeparatorGroups;
  /** Where each block begins, and where the last one ends. 8 bytes a block; an object took 40. */
  readonly offsets: Float64Array;
}

/** The index in memory: flat arrays. */
export class TableIndex {
  readonly count: number;
  /** End of the last data block. */
  readonly dataBytes: number;
  readonly arrays: IndexArrays;
  readonly #keys: Uint8Array;
  readonly #keyEnds: Uint32Array;
  readonly #offsets: Float64Array;

  constructor(arrays: IndexArrays) {
    const { offsets } = arrays;
    const { keys, keyEnds } = arrays.separators;
    this.count = keyEnds.length;
    this.dataBytes = offsets[this.count]!;
    this.arrays = arrays;
    this.#keys = keys;
    this.#keyEnds = keyEnds;
    this.#offsets = offsets;
  }

  static decode(encoded: Uint8Array, count: number, where: string): TableIndex {
    const reader = new VarintReader(encoded, 0, encoded.length, where);
    const keyEnds = new Uint32Array(new SharedArrayBuffer(4 * count));
    const revisions = new Float64Array(new SharedArrayBuffer(8 * count));
    const offsets = new Float64Array(new SharedArrayBuffer(8 * (count + 1)));
    const key = new Uint8Array(MAX_ROW_KEY_BYTES);
    let keyLength = 0;
    let keys = new Uint8Array(Math.max(64, encoded.length));
    let keysEnd = 0;
    let offset = 0;
    for (let i = 0; i < count; i++) {
      const shared = reader.varint();
      const unshared = reader.varint();
      if (shared > keyLength || shared + unshared > MAX_ROW_KEY_BYTES) {
        throw new CorruptionError(where, 'consistent separator keys', `${shared} + ${unshared} after ${keyLength}`);
      }
      const from = reader.skip(unshared);
      key.set(encoded.subarray(from, from + unshared), shared);
      keyLength = shared + unshared;
      const age = reader.varint();
      const sizeBytes = reader.varint();
      if (sizeBytes <= BLOCK_TRAILER_BYTES) {
        throw new CorruptionError(where, `blocks above ${BLOCK_TRAILER_BYTES} bytes`, `${sizeBytes}`);
      }
      if (keysEnd + keyLength > keys.length) {
        const grown = new Uint8Array((keysEnd + keyLength) * 2);
        grown.set(keys);
        keys = grown;
      }
      keys.set(key.subarray(0, keyLength), keysEnd);
      keysEnd += keyLength;
      keyEnds[i] = keysEnd;
      revisions[i] = LATEST - age;
      offset += sizeBytes;
      offsets[i + 1] = offset;
    }
    if (count === 0 || reader.at !== encoded.length) {
      throw new CorruptionError(where, `${count} separators`, `${encoded.length - reader.at} bytes left`);
    }
    const kept = new Uint8Array(new SharedArrayBuffer(keysEnd));
    kept.set(keys.subarray(0, keysEnd));
    return TableIndex.of({ keys: kept, keyEnds, revisions }, offsets);
  }

  static of(separators: Separators, offsets: Float64Array): TableIndex {
    return new TableIndex({ separators, groups: groupSeparators(separators), offsets });
  }

  /** An index of only the blocks in [start, end). */
  slice(start: number, end: number): TableIndex {
    const keysStart = start === 0 ? 0 : this.#keyEnds[start - 1]!;
    const separators = {
      keys: this.#keys.subarray(keysStart, this.#keyEnds[end - 1]),
      keyEnds: this.#keyEnds.subarray(start, end).map((keyEnd) => keyEnd - keysStart),
      revisions: this.arrays.separators.revisions.subarray(start, end),
    };
    return TableIndex.of(separators, this.#offsets.subarray(start, end + 1));
  }

  /** The approximate memory use. */
  get memoryBytes(): number {
    return this.#keys.length + this.count * 20 + groupsBytes(this.arrays.groups);
  }

  handle(block: number): BlockHandle {
    if (!(block >= 0 && block < this.count)) throw new AssertionFailure(`block ${block} of ${this.count}`);
    const offset = this.#offsets[block]!;
    return { offset, sizeBytes: this.#offsets[block + 1]! - offset };
  }

  /** A view of the row key, or of its first bytes, at which the block begins. */
  separator(block: number): Uint8Array {
    return this.#keys.subarray(block === 0 ? 0 : this.#keyEnds[block - 1], this.#keyEnds[block]);
  }

  /**
   * The only block that can have the target: the last one whose separator is not after it, or -1.
   */
  find(key: Uint8Array, keyStart: number, keyLength: number, revision: Revision): number {
    const { separators, groups } = this.arrays;
    return countNotAfter(separators, groups, key, keyStart, keyLength, revision) - 1;
  }

  /**
   * Whether `block` starts with exactly this row key: only then may a row go on from the block
   * before.
   */
  startsWithRow(block: number, key: Uint8Array, keyStart: number, keyLength: number): boolean {
    const start = block === 0 ? 0 : this.#keyEnds[block - 1]!;
    return compareRanges(this.#keys, start, this.#keyEnds[block]! - start, key, keyStart, keyLength) === 0;
  }
}
