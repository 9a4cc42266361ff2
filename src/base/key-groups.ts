import { compareBytes, copyBytes } from './bytes.ts';

/**
 * Groups keys by their first `delimiter` behind `from` bytes, as folders do with files: with `/`
 * and 0, the keys `a/1` and `a/b/2` are in the group `a/`, and `c` is in none.
 */
export interface KeyGroups {
  readonly from: number;
  /** At least one byte. */
  readonly delimiter: Uint8Array;
}

/** Returns the prefix of the key's group, as a view of the key. Null if the key is in no group. */
export function groupOf(key: Uint8Array, { from, delimiter }: KeyGroups): Uint8Array | null {
  const at = Buffer.from(key.buffer, key.byteOffset, key.length).indexOf(delimiter, from);
  return at === -1 ? null : key.subarray(0, at + delimiter.length);
}

/** Finds the groups of keys that come in their order, forward or backward. */
export class GroupedKeys {
  readonly #groups: KeyGroups;
  #last: Uint8Array | null = null;

  constructor(groups: KeyGroups) {
    this.#groups = groups;
  }

  /**
   * The group of the next key, null if it is in none, 'again' if the key before was in the same
   * one.
   */
  next(key: Uint8Array): Uint8Array | null | 'again' {
    const group = groupOf(key, this.#groups);
    if (group !== null && this.#last !== null && compareBytes(group, this.#last) === 0) return 'again';
    this.#last = group === null ? null : copyBytes(group);
    return this.#last;
  }
}
