import type { Arena } from './arena.js';
import { HEADER_WORDS, indexSlots, maxRows } from './layout.js';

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
  find(hash: number): number {
    const words = this.#words;
    const linkMask = this.#linkMask;
    const search = this.#arena.search;
    // A partition is a range of hashes and a node has few of them, so the hash is mixed again. Many
    // replicas may have rows with the same key, for example one for each slot of a client's
    // session.
    const mixed = Math.imul(hash ^ Math.imul(search.words[0]!, 0x85ebca6b), 0x9e3779b1);
    const tag = mixed << this.#linkBits;
    const end = HEADER_WORDS + this.#slots;
    // The tag uses the low bits, the slot the high ones.
    let slot = HEADER_WORDS + Math.floor((mixed >>> 0) * (this.#slots / 0x1_0000_0000));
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

  /** Adds the row that the last `find` did not find. */
  add(row: number): void {
    this.#words[this.#slot] = row | this.#tag;
  }
}
