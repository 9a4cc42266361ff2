// All reads of a transaction show one snapshot. A read timestamp of all partitions would make every transaction depend
// on every partition, so the first read chooses a timestamp only for the partitions of its keys. Further reads within
// the same hash tag can use that timestamp. Any other read chooses a timestamp of all partitions, at which the
// transaction then verifies its earlier reads.

import type { KeyRange } from '../../base/key-ranges.ts';
import { HASH_SPACE, partitionOfRange, placementHash } from '../../base/placement.ts';

/** The hash of the hash tag that all keys of a read have, or `NO_TAG`. */
export type Tag = number;
export const NO_TAG: Tag = -1;

export function tagOfKeys(keys: readonly Uint8Array[]): Tag {
  const [first = NO_TAG, ...others] = keys.map((key) => placementHash(key, 0, key.length, NO_TAG));
  return others.every((tag) => tag === first) ? first : NO_TAG;
}

export function tagOfRange({ startKey, endKey }: KeyRange): Tag {
  return partitionOfRange(startKey, endKey, HASH_SPACE);
}

/** While one read chooses the timestamp, the other reads wait. */
export class TransactionTimestamp {
  /** 0 until a timestamp is chosen that further reads can use. */
  revision = 0;
  /** `NO_TAG` if the timestamp is valid for all partitions. */
  #tag = NO_TAG;
  #choosing: Promise<void> | null = null;
  #chosen: () => void = () => undefined;

  /** Resolves with the revision to read at. After 0, the caller must call `endChoice`, even if its read fails. */
  async take(tag: Tag): Promise<number> {
    while (this.#choosing !== null) await this.#choosing;
    if (this.revision !== 0 && (this.#tag === NO_TAG || this.#tag === tag)) return this.revision;
    this.#choosing = new Promise((resolve) => (this.#chosen = resolve));
    return 0;
  }

  /** Whether the function may still get what was read at this revision. */
  isCurrent(revision: number): boolean {
    return this.#choosing === null && revision === this.revision;
  }

  /** Without a choice, the earlier timestamp stays. */
  endChoice(choice?: { readonly revision: number; readonly tag: Tag }): void {
    if (choice !== undefined) [this.revision, this.#tag] = [choice.revision, choice.tag];
    this.#choosing = null;
    this.#chosen();
  }
}
