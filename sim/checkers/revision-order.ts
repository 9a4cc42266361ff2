import { META_GROUP } from '../../src/replication/groups/group-ids.ts';

/** An entry that a replica applied. */
export interface AppliedEntry {
  readonly index: number;
  readonly term: number;
  /** Of everything that the entry changes. */
  readonly hash: number;
  readonly revision: number;
  /** The keys that it writes. */
  readonly keys: readonly string[];
}

/**
 * Rule revisions-only-rise: revisions never repeat and never go back. Blind writes to different
 * keys of one group may share one.
 */
export class RevisionOrder {
  readonly #lastOfGroup = new Map<number, number>();
  readonly #lastOfKey = new Map<string, number>();
  readonly #owners = new Map<number, number>();

  /** The group begins anew. */
  forget(group: number): void {
    this.#lastOfGroup.delete(group);
  }

  /** The group is a child of a split, and gives no revision below this one. */
  begin(group: number, revision: number): void {
    this.#lastOfGroup.set(group, revision);
  }

  /** Takes the group's next entry. Returns what is wrong with its revision, or null. */
  give(group: number, { revision, keys, index }: AppliedEntry): string | null {
    const last = this.#lastOfGroup.get(group) ?? 0;
    if (revision < last) return `revision ${revision} at ${index} after ${last}`;
    this.#lastOfGroup.set(group, revision);
    // Users see no revision of the cluster map, so those need not be unique.
    if (group !== META_GROUP) {
      const owner = this.#owners.get(revision);
      if (owner !== undefined && owner !== group) return `revision ${revision} at ${index}, group ${owner} gave it too`;
      this.#owners.set(revision, group);
    }
    for (const key of keys) {
      const before = this.#lastOfKey.get(key) ?? 0;
      if (revision <= before) return `revision ${revision} of ${key} at ${index} after ${before}`;
      this.#lastOfKey.set(key, revision);
    }
    return null;
  }
}
