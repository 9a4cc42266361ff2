import type { Arena } from './arena.ts';
import { HEADER_WORDS, indexSlots, maxRows } from './layout.ts';

/** The cache lines of this many keys stay in the CPU's second-level cache. */
const MAX_PREFETCHED = 256;

/**
 * A hash table of rows, with open addressing and linear probing. A slot holds a row's word number.
 * The bits that this leaves free (7 with 100 MB) hold a tag from the hash, so that a probe seldom
 * reads a wrong row. An empty slot is 0.
 */
export class HashIndex {
  readonly capacity: number;
  readonly #arena: Arena;
  readonly #words: Int32Array;
  readonly #slots: number;
  readonly #linkBits: number;
  readonly #linkMask: number;
  /** After `find`: the slot that holds the row, or the empty one where it goes. */
  #slot = 0;
  #tag = 0;

  constructor(arena: Arena) {
    this.#arena = arena;
    this.#words = arena.words;
    this.#slots = indexSlots(arena.words.length);
    this.capacity = maxRows(this.#slots);
    this.#linkBits = 32 - Math.clz32(arena.words.length - 1);
    this.#linkMask = 2 ** this.#linkBits - 1;
  }

  /** The row whose key is in the arena's search key, or 0. */
  find(space: number, hash: number): number {
    const words = this.#words;
    const linkMask = this.#linkMask;
    const search = this.#arena.search;
    const mixed = mixedHash(space, hash);
    const tag = mixed << this.#linkBits;
    const end = HEADER_WORDS + this.#slots;
    let slot = this.#firstSlot(mixed);
    for (;;) {
      const held = words[slot]!;
      if (held === 0) break;
      if ((held & ~linkMask) === tag) {
        const row = held & linkMask;
        if (search.equals(words, row)) return row;
      }
      if (++slot === end) slot = HEADER_WORDS;
    }
    this.#slot = slot;
    this.#tag = tag;
    return 0;
  }

  /** False for most absent rows. Unlike `find`, this needs no search key. */
  mayHave(space: number, hash: number): boolean {
    return this.#words[this.#firstSlot(mixedHash(space, hash))] !== 0;
  }

  /** Adds the row that the last `find` did not find. */
  add(row: number): void {
    this.#words[this.#slot] = row | this.#tag;
  }

  /**
   * Prefetches the slots, rows and newest versions of the keys, and empties the list. An insert would have three
   * dependent CPU cache misses. The loads within each loop here are independent, so their misses overlap.
   */
  prefetch(list: PrefetchList): void {
    const words = this.#words;
    const linkMask = this.#linkMask;
    const { hashes, loaded, count } = list;
    for (let i = 0; i < count; i++) loaded[i] = words[this.#firstSlot(hashes[i]!)]!;
    let rows = 0;
    for (let i = 0; i < count; i++) {
      const held = loaded[i]!;
      if (held !== 0 && (held & ~linkMask) === hashes[i]! << this.#linkBits) loaded[rows++] = held & linkMask;
    }
    for (let i = 0; i < rows; i++) loaded[i] = words[loaded[i]!]!;
    for (let i = 0; i < rows; i++) loaded[i] = words[loaded[i]! + 1]!;
    list.count = 0;
  }

  /** The tag uses the low bits of a mixed hash, the slot the high ones. */
  #firstSlot(mixed: number): number {
    return HEADER_WORDS + Math.floor((mixed >>> 0) * (this.#slots / 0x1_0000_0000));
  }
}

/** The keys of the next inserts, for `HashIndex.prefetch`. */
export class PrefetchList {
  count = 0;
  readonly hashes = new Int32Array(MAX_PREFETCHED);
  /** What was loaded is stored here, or the compiler would drop the loads. */
  readonly loaded = new Int32Array(MAX_PREFETCHED);

  get isFull(): boolean {
    return this.count === MAX_PREFETCHED;
  }

  add(space: number, hash: number): void {
    if (!this.isFull) this.hashes[this.count++] = mixedHash(space, hash);
  }
}

/**
 * A partition is a range of hashes and a node has few of them, so the hash is mixed again. Many
 * replicas may have rows with the same key, for example one for each slot of a client's session.
 */
function mixedHash(space: number, hash: number): number {
  return Math.imul(hash ^ Math.imul(space, 0x85ebca6b), 0x9e3779b1);
}
