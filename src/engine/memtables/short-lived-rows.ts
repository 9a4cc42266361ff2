import { assert } from '../../base/assert.js';
import { equalRanges } from '../../base/bytes.js';
import { PayloadSlabs } from '../../base/payload-slabs.js';
import type { Memtable } from '../../lsm/memtable/memtable.js';
import type { Revision } from '../../lsm/row-key.js';

/** Others go into the memtable at once. */
const MAX_ROWS = 1024;
const LARGEST_ROW_BYTES = 2048;
const SLAB_BYTES = 32 << 10;

/** The only version of a row. Its key and its record lie one behind the other. */
export interface ShortLivedRow {
  readonly space: number;
  readonly hash: number;
  readonly revision: Revision;
  readonly bytes: Uint8Array;
  readonly keyStart: number;
  readonly keyLength: number;
  readonly recordLength: number;
}

/**
 * New rows that will probably be deleted within milliseconds, as the locks of transactions are. They wait here in
 * front of the active memtable. If one is deleted in time, the memtable gets neither the row nor its tombstone, and no
 * flush or compaction has work with them. The engine moves all rows into the memtable before it reads that in order:
 * for a flush, a snapshot or a scan.
 */
export class ShortLivedRows {
  /** Of all keys and records. The memtable must keep room for them. */
  bytes = 0;
  readonly #rows = new Map<number, ShortLivedRow>();
  readonly #slabs = new PayloadSlabs(SLAB_BYTES);

  get count(): number {
    return this.#rows.size;
  }

  find(space: number, key: Uint8Array, keyStart: number, keyLength: number, hash: number): ShortLivedRow | null {
    const row = this.#rows.get(placeOf(space, hash));
    if (row === undefined || row.space !== space || row.keyLength !== keyLength) return null;
    return equalRanges(row.bytes, row.keyStart, key, keyStart, keyLength) ? row : null;
  }

  /** Copies the row, which must have no other version. False if it can't wait here. */
  add(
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
    const length = keyLength + recordLength;
    const place = placeOf(space, hash);
    if (length > LARGEST_ROW_BYTES || this.#rows.size >= MAX_ROWS || this.#rows.has(place)) return false;
    const start = this.#slabs.reserve(length);
    const { bytes } = this.#slabs;
    this.#slabs.take(length);
    for (let i = 0; i < keyLength; i++) bytes[start + i] = key[keyStart + i]!;
    for (let i = 0, at = start + keyLength; i < recordLength; i++) bytes[at + i] = record[recordStart + i]!;
    this.#rows.set(place, { space, hash, revision, bytes, keyStart: start, keyLength, recordLength });
    this.bytes += length;
    return true;
  }

  remove({ space, hash, keyLength, recordLength }: ShortLivedRow): void {
    this.#rows.delete(placeOf(space, hash));
    this.bytes -= keyLength + recordLength;
  }

  moveAllTo(memtable: Memtable): void {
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
function placeOf(space: number, hash: number): number {
  return (hash ^ space) & 0x3fff_ffff;
}
