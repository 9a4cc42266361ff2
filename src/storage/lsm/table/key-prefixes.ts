// Keys are hashed to partitions, so a range over `order:123:` would read a block in every partition of every level,
// although only a few of these blocks have such a key. A table's Bloom filter therefore also contains the prefixes of
// user keys that end with `:` or `/`, and a scan within such a prefix skips the tables that lack the prefix.
//
// The *depth* of a prefix is its number of separators: `order:` has depth 1, and `order:123:` has depth 2. Each table
// states the depth up to which its filter has all prefixes. Tombstones and expired versions add their prefixes too, so
// a skipped table has no entry in the range at all (rule prefix-filters-hide-nothing).

import { xxHash32 } from '../../../base/hash.ts';
import { namespaceOf, readSpace, SPACE_BYTES, USER_DATA } from '../row-key.ts';
import { mayContain, rowHash } from './bloom-filter.ts';
import type { TableProperties } from './properties.ts';
import type { RowHashes } from './row-hashes.ts';

const COLON = 0x3a;
const SLASH = 0x2f;
export const MAX_PREFIX_DEPTH = 8;
/** Bounds the size of a filter. A table that exceeds this average lowers its depth, but never below this number. */
const MAX_PREFIXES_PER_ROW = 3;
/** The first rows of a table may exceed the average by this many prefixes. */
const SPARE_PREFIXES = 256;

/** The part of a table's metadata that tells which prefixes the table may have. */
export interface PrefixFilter {
  readonly filter: Uint8Array;
  readonly properties: Pick<TableProperties, 'keyPrefixDepth'>;
}

function isSeparator(byte: number): boolean {
  return byte === COLON || byte === SLASH;
}

/** Adds the prefixes of a table's user keys to the hashes for its filter. */
export class KeyPrefixes {
  hashCount = 0;
  /** All prefixes up to this depth have been added. The depth only decreases. */
  depth = MAX_PREFIX_DEPTH;
  readonly #hashes: RowHashes;
  #maxHashCount = SPARE_PREFIXES;

  constructor(hashes: RowHashes) {
    this.#hashes = hashes;
  }

  /** The row key has `sharedBytes` in common with the previous row key, which has added the prefixes in these bytes. */
  add(rowKey: Uint8Array, keyStart: number, keyLength: number, sharedBytes: number): void {
    const space = readSpace(rowKey, keyStart);
    this.#maxHashCount += MAX_PREFIXES_PER_ROW;
    let depth = 0;
    for (let at = SPACE_BYTES; at < keyLength && depth < this.depth; at++) {
      if (!isSeparator(rowKey[keyStart + at]!)) continue;
      depth++;
      if (at < sharedBytes) continue;
      if (this.hashCount === this.#maxHashCount) {
        this.depth = depth - 1;
        return;
      }
      this.#hashes.add(rowHash(xxHash32(rowKey, keyStart + SPACE_BYTES, at + 1 - SPACE_BYTES), space));
      this.hashCount++;
    }
  }
}

/** The prefixes that all keys of a range have in common. */
export class RangePrefix {
  /** The hash of each prefix, from depth 1 on. */
  readonly #hashes: readonly number[];

  private constructor(hashes: readonly number[]) {
    this.#hashes = hashes;
  }

  /** Returns null unless all keys in [startKey, endKey) share a prefix that ends with a separator. */
  static of(startKey: Uint8Array, endKey: Uint8Array | null): RangePrefix | null {
    if (endKey === null) return null;
    const hashes: number[] = [];
    const length = Math.min(startKey.length, endKey.length);
    for (let at = 0; at < length && hashes.length < MAX_PREFIX_DEPTH; at++) {
      const byte = startKey[at]!;
      // The range of `order:` ends at `order;`, which is the first key without the prefix.
      const isEndOfPrefix = at === endKey.length - 1 && endKey[at] === byte + 1;
      if (endKey[at] !== byte && !isEndOfPrefix) break;
      if (isSeparator(byte)) hashes.push(xxHash32(startKey, 0, at + 1));
    }
    return hashes.length === 0 ? null : new RangePrefix(hashes);
  }

  /** False only if the table has no entry of the range in this space. */
  mayBeIn({ filter, properties }: PrefixFilter, space: number): boolean {
    const depth = Math.min(this.#hashes.length, properties.keyPrefixDepth);
    if (depth === 0 || namespaceOf(space) !== USER_DATA) return true;
    return mayContain(filter, rowHash(this.#hashes[depth - 1]!, space));
  }
}
