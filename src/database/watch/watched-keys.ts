import { compareBytes, equalRanges } from '../../base/bytes.ts';
import { xxHash32 } from '../../base/hash.ts';
import { successorOfPrefix, type KeyRange } from '../../base/key-ranges.ts';
import { keyAfter } from '../reads/user-keys.ts';
import { RangeIndex, type HasRanges } from './range-index.ts';

/** Ranges that are neither a key nor a prefix are indexed in blocks, so an addition or removal sorts only one block. */
const BLOCK_WATCHES = 1000;

interface Block<T extends HasRanges> {
  readonly watches: Set<T>;
  /** The interval tree of `watches`; null until a change needs it. */
  index: RangeIndex<T> | null;
}

/** Watches by the hash of their key or prefix. Most buckets contain one watch. */
type ByHash<T> = Map<number, readonly Watched<T>[]>;

interface Watched<T> {
  readonly start: Uint8Array;
  readonly watch: T;
}

/**
 * Finds the watches of a key. Nearly all watches cover one key or a prefix. So a change costs one lookup for the key
 * and one for each distinct prefix length, regardless of the number of watches.
 */
export class WatchedKeys<T extends HasRanges> {
  readonly #keys: ByHash<T> = new Map();
  /** The watches of prefixes, by the length of the prefix. */
  readonly #prefixes = new Map<number, ByHash<T>>();
  /** The entries of `#prefixes` as an array, because iterating over a Map would allocate on each write. */
  #byLength: readonly (readonly [number, ByHash<T>])[] = [];
  /** The watches of other ranges. No block is empty. */
  readonly #blocks: Block<T>[] = [];

  add(watch: T): void {
    if (watch.ranges.every((range) => this.#mapOf(range) !== null)) {
      for (const range of watch.ranges) addTo(this.#mapOf(range)!, range.startKey, watch);
      return;
    }
    let block = this.#blocks.find(({ watches }) => watches.size < BLOCK_WATCHES);
    if (block === undefined) this.#blocks.push((block = { watches: new Set(), index: null }));
    block.watches.add(watch);
    block.index = null;
  }

  remove(watch: T): void {
    for (const [position, block] of this.#blocks.entries()) {
      if (!block.watches.delete(watch)) continue;
      block.index = null;
      if (block.watches.size === 0) this.#blocks.splice(position, 1);
      return;
    }
    for (const range of watch.ranges) {
      const byHash = this.#mapOf(range)!;
      removeFrom(byHash, range.startKey, watch);
      if (byHash.size > 0 || byHash === this.#keys) continue;
      this.#prefixes.delete(range.startKey.length);
      this.#byLength = [...this.#prefixes];
    }
  }

  /** Calls `found` for each watch of the key `bytes[start .. start + length)`. */
  find(bytes: Uint8Array, start: number, length: number, found: (watch: T) => void): void {
    if (this.#keys.size > 0) findIn(this.#keys, bytes, start, length, found);
    for (const each of this.#byLength) {
      if (each[0] <= length) findIn(each[1], bytes, start, each[0], found);
    }
    for (const block of this.#blocks) (block.index ??= new RangeIndex(block.watches)).find(bytes, start, length, found);
  }

  /** Returns the hash table for a range, or null if the range is neither a key nor a prefix. */
  #mapOf({ startKey, endKey }: KeyRange): ByHash<T> | null {
    if (endKey !== null && compareBytes(endKey, keyAfter(startKey)) === 0) return this.#keys;
    const prefixEnd = successorOfPrefix(startKey);
    const isPrefix =
      endKey === null || prefixEnd === null ? endKey === prefixEnd : compareBytes(endKey, prefixEnd) === 0;
    if (!isPrefix) return null;
    let byHash = this.#prefixes.get(startKey.length);
    if (byHash === undefined) {
      this.#prefixes.set(startKey.length, (byHash = new Map()));
      this.#byLength = [...this.#prefixes];
    }
    return byHash;
  }
}

function addTo<T>(byHash: ByHash<T>, start: Uint8Array, watch: T): void {
  const hash = xxHash32(start, 0, start.length);
  byHash.set(hash, [...(byHash.get(hash) ?? []), { start, watch }]);
}

function removeFrom<T>(byHash: ByHash<T>, start: Uint8Array, watch: T): void {
  const hash = xxHash32(start, 0, start.length);
  const others = byHash.get(hash)!.filter((each) => each.watch !== watch || compareBytes(each.start, start) !== 0);
  if (others.length > 0) byHash.set(hash, others);
  else byHash.delete(hash);
}

function findIn<T>(
  byHash: ByHash<T>,
  bytes: Uint8Array,
  start: number,
  length: number,
  found: (watch: T) => void,
): void {
  const alike = byHash.get(xxHash32(bytes, start, length));
  if (alike === undefined) return;
  for (const { start: key, watch } of alike) {
    if (key.length === length && equalRanges(bytes, start, key, 0, length)) found(watch);
  }
}
