import { xxHash32 } from '../../../../base/hash.ts';
import { crc32c } from '../../../../encoding/codec/crc32c.ts';

export const MAX_SEEN_KEYS = 3_000_000;
/** Two hashes and a line. Line 0 marks a free slot. */
const SLOT_WORDS = 3;

/**
 * Finds a key that comes twice in a fixed 48 MiB: an open-addressed table of 64-bit fingerprints. A
 * full table takes no more keys, and still finds those that it has.
 */
export class SeenKeys {
  readonly #slots: Uint32Array;
  readonly #mask: number;
  #room: number;

  constructor(maxKeys = MAX_SEEN_KEYS) {
    const slots = 2 ** Math.ceil(Math.log2(maxKeys * 1.3));
    this.#slots = new Uint32Array(slots * SLOT_WORDS);
    this.#mask = slots - 1;
    this.#room = maxKeys;
  }

  get isFull(): boolean {
    return this.#room === 0;
  }

  has(key: Uint8Array): boolean {
    return this.#find(key, 0) !== null;
  }

  /** Returns the line that had the key before, or null. */
  add(key: Uint8Array, line: number): number | null {
    return this.#find(key, this.isFull ? 0 : line);
  }

  /** A missing key is added with `newLine`, unless that is 0. */
  #find(key: Uint8Array, newLine: number): number | null {
    const slots = this.#slots;
    const first = xxHash32(key, 0, key.length) >>> 0;
    const second = crc32c(key) >>> 0;
    let slot = first & this.#mask;
    for (; slots[slot * SLOT_WORDS + 2] !== 0; slot = (slot + 1) & this.#mask) {
      const at = slot * SLOT_WORDS;
      if (slots[at] === first && slots[at + 1] === second) return slots[at + 2]!;
    }
    if (newLine === 0) return null;
    const at = slot * SLOT_WORDS;
    slots[at] = first;
    slots[at + 1] = second;
    slots[at + 2] = newLine;
    this.#room--;
    return null;
  }
}
