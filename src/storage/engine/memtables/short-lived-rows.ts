import { assert } from '../../../base/assert.ts';
import { equalRanges } from '../../../base/bytes.ts';
import { PayloadSlabs } from '../../../base/payload-slabs.ts';
import type { Revision } from '../../../base/times.ts';
import { isTombstone } from '../../lsm/record.ts';
import { LATEST } from '../../lsm/row-key.ts';
import { ABSENT, type FindResult } from '../../lsm/table/table-reader.ts';
import type { Lookup } from '../lookup.ts';
import type { MemtableSet } from './memtable-set.ts';

/** Rows beyond these limits go into the memtable at once. */
const MAX_ROWS = 1024;
const LARGEST_ROW_BYTES = 2048;
const SLAB_BYTES = 32 << 10;

/** The only version of a row. Its key and its record are stored consecutively. */
interface ShortLivedRow {
  readonly space: number;
  readonly hash: number;
  readonly revision: Revision;
  readonly bytes: Uint8Array;
  readonly keyStart: number;
  readonly keyLength: number;
  readonly recordLength: number;
}

/** Finds older versions of a row, as `Engine.lookup` does. */
interface Tree {
  lookup(space: number, key: Uint8Array, keyStart: number, keyLength: number, hash: number, at: Revision): FindResult;
}

/**
 * Buffers new rows that will probably be deleted within milliseconds, such as transaction intents. If a row is deleted
 * while it is buffered, neither the row nor its tombstone reaches the memtable, which saves flush and compaction work.
 * The engine moves all buffered rows to the memtable before a flush, a snapshot or a scan.
 */
export class ShortLivedRows {
  /** The size of all keys and records. The memtable must keep room for them. */
  bytes = 0;
  readonly #rows = new Map<number, ShortLivedRow>();
  readonly #slabs = new PayloadSlabs(SLAB_BYTES);
  readonly #memtables: MemtableSet;
  readonly #tree: Tree;

  constructor(memtables: MemtableSet, tree: Tree) {
    this.#memtables = memtables;
    this.#tree = tree;
  }

  get count(): number {
    return this.#rows.size;
  }

  /** Points `hit` at the row if it waits here and is not newer than `at`. */
  lookup(
    space: number,
    key: Uint8Array,
    keyStart: number,
    keyLength: number,
    hash: number,
    at: Revision,
    hit: Lookup,
  ): boolean {
    const row = this.#find(space, key, keyStart, keyLength, hash);
    if (row === null || row.revision > at) return false;
    hit.setFound(row.bytes, row.keyStart + keyLength, row.recordLength, row.revision);
    return true;
  }

  #find(space: number, key: Uint8Array, keyStart: number, keyLength: number, hash: number): ShortLivedRow | null {
    const row = this.#rows.get(slotOf(space, hash));
    if (row === undefined || row.space !== space || row.keyLength !== keyLength) return null;
    return equalRanges(row.bytes, row.keyStart, key, keyStart, keyLength) ? row : null;
  }

  /** Buffers a new row, or cancels a buffered row for a tombstone. False if the memtable must store the version. */
  take(
    space: number,
    key: Uint8Array,
    keyStart: number,
    keyLength: number,
    hash: number,
    revision: Revision,
    record: Uint8Array,
    recordStart: number,
    recordLength: number,
  ): boolean {
    const isDelete = isTombstone(record, recordStart);
    const waiting = this.#find(space, key, keyStart, keyLength, hash);
    if (waiting !== null) {
      if (isDelete) this.#remove(waiting);
      else this.moveToMemtable();
      return isDelete;
    }
    // Buffer only rows without an older version, which would reappear if the row were cancelled without a tombstone.
    if (isDelete || this.#tree.lookup(space, key, keyStart, keyLength, hash, LATEST) !== ABSENT) return false;
    const length = keyLength + recordLength;
    const slot = slotOf(space, hash);
    if (length > LARGEST_ROW_BYTES || this.#rows.size >= MAX_ROWS || this.#rows.has(slot)) return false;
    const start = this.#slabs.reserve(length);
    const { bytes } = this.#slabs;
    this.#slabs.take(length);
    for (let i = 0; i < keyLength; i++) bytes[start + i] = key[keyStart + i]!;
    for (let i = 0, at = start + keyLength; i < recordLength; i++) bytes[at + i] = record[recordStart + i]!;
    this.#rows.set(slot, { space, hash, revision, bytes, keyStart: start, keyLength, recordLength });
    this.bytes += length;
    return true;
  }

  #remove({ space, hash, keyLength, recordLength }: ShortLivedRow): void {
    this.#rows.delete(slotOf(space, hash));
    this.bytes -= keyLength + recordLength;
  }

  moveToMemtable(): void {
    const { memtable } = this.#memtables.active;
    for (const { space, hash, revision, bytes, keyStart, keyLength, recordLength } of this.#rows.values()) {
      const recordStart = keyStart + keyLength;
      const fits = memtable.insert(space, bytes, keyStart, keyLength, hash, revision, bytes, recordStart, recordLength);
      assert(fits, 'the memtable has kept room for short-lived rows');
    }
    this.#rows.clear();
    this.bytes = 0;
  }
}

/** A small integer, which a Map finds fastest. */
function slotOf(space: number, hash: number): number {
  return (hash ^ space) & 0x3fff_ffff;
}
