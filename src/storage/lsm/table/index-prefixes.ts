// An index row ends with the user's key, so a query for a value knows only a prefix of the rows that it wants. Any
// partition may have such rows. A table's Bloom filter therefore also contains some prefixes of its index rows (a
// prefix Bloom filter), and the query seeks only in the partitions that may have its prefix.
//
// database/commands/index-rows.ts describes the rows. These prefixes are in the filter:
//
//   regular row     the header with the first field, and the header with all fields
//   displaced row   the header, and the header with the first field
//   any other row   the header: the index id and the kind of row

import { xxHash32 } from '../../../base/hash.ts';
import { orderKeyEnd } from '../../../encoding/json/filter/order-key.ts';
import { readSpace, replicaOf, SPACE_BYTES } from '../row-key.ts';
import { mayContain, rowHash } from './bloom-filter.ts';
import type { RowHashes } from './row-hashes.ts';

/** The header of an index row is the index id as u32, and one of these kinds. */
export const INDEX_HEADER_BYTES = 5;
export const IRREGULAR_ROW = 0;
export const REGULAR_ROW = 1;
export const DISPLACED_ROW = 2;
export const SPELLED_ROW = 3;

/** False only if the filter's table has no live row with the prefix in this space. `hash` is the prefix's xxHash32. */
export function mayContainPrefix(filter: Uint8Array, space: number, hash: number): boolean {
  return mayContain(filter, sharedHash(hash, space)) && mayContain(filter, rowHash(hash, space));
}

/**
 * A query probes every partition in every level, so one hash for each prefix would give too many false positives. Eight
 * adjacent replica ids share this second hash. It is probed first, so that most probes hit the CPU cache.
 */
function sharedHash(hash: number, space: number): number {
  return rowHash(hash, ~(replicaOf(space) >>> 3));
}

/** Adds the prefixes of a table's index rows to the hashes for its filter. */
export class IndexPrefixes {
  hashCount = 0;
  readonly #hashes: RowHashes;
  /** The space and the prefix hashes of the previous row. Rows are sorted, so equal prefixes are adjacent. */
  #space = -1;
  #shortHash = 0;
  #longHash = 0;

  constructor(hashes: RowHashes) {
    this.#hashes = hashes;
  }

  /** The record must not be a tombstone, because only the payload tells where the fields end. */
  add(rowKey: Uint8Array, keyStart: number, keyLength: number, record: Uint8Array, recordEnd: number): void {
    const space = readSpace(rowKey, keyStart);
    const start = keyStart + SPACE_BYTES;
    const fieldsStart = start + INDEX_HEADER_BYTES;
    let shortEnd = fieldsStart;
    let longEnd = fieldsStart;
    if (rowKey[fieldsStart - 1] === REGULAR_ROW) {
      const userKeyLength = (record[recordEnd - 2]! << 8) | record[recordEnd - 1]!;
      shortEnd = orderKeyEnd(rowKey, fieldsStart);
      longEnd = keyStart + keyLength - userKeyLength;
    } else if (rowKey[fieldsStart - 1] === DISPLACED_ROW) longEnd = orderKeyEnd(rowKey, fieldsStart);
    const shortHash = xxHash32(rowKey, start, shortEnd - start);
    const longHash = longEnd > shortEnd ? xxHash32(rowKey, start, longEnd - start) : shortHash;
    const isNewSpace = space !== this.#space;
    if (isNewSpace || shortHash !== this.#shortHash) this.#addPrefix(space, shortHash);
    if (longHash !== shortHash && (isNewSpace || longHash !== this.#longHash)) this.#addPrefix(space, longHash);
    this.#space = space;
    this.#shortHash = shortHash;
    this.#longHash = longHash;
  }

  #addPrefix(space: number, hash: number): void {
    this.#hashes.add(rowHash(hash, space));
    this.#hashes.add(sharedHash(hash, space));
    this.hashCount += 2;
  }
}
