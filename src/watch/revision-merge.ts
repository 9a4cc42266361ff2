import type { Revision } from '../base/times.js';

/**
 * Goes through several sorted lists of revisions in one order. Of equal ones, those of an earlier
 * list come first.
 */
export class RevisionMerge {
  /** Where the merge stands: `lists[list][index]`. The revision is Infinity at the end. */
  revision: Revision = Infinity;
  list = 0;
  index = 0;
  readonly #lists: readonly ArrayLike<Revision>[];
  /** For each list: the index of its next revision, and that revision. */
  readonly #nexts: number[];
  readonly #heads: Revision[];

  /** Begins at the first revision above `after`. */
  constructor(lists: readonly ArrayLike<Revision>[], after: Revision) {
    this.#lists = lists;
    this.#nexts = lists.map((revisions) => firstAbove(revisions, after));
    this.#heads = lists.map((revisions, i) => revisions[this.#nexts[i]!] ?? Infinity);
    if (lists.length > 0) this.#toLowest();
  }

  next(): void {
    const revisions = this.#lists[this.list]!;
    const index = ++this.index;
    const head = index < revisions.length ? revisions[index]! : Infinity;
    if (head === this.revision) return;
    this.#nexts[this.list] = index;
    this.#heads[this.list] = head;
    this.#toLowest();
  }

  #toLowest(): void {
    const heads = this.#heads;
    let list = 0;
    let lowest = heads[0]!;
    for (let i = 1; i < heads.length; i++) {
      if (heads[i]! >= lowest) continue;
      lowest = heads[i]!;
      list = i;
    }
    this.revision = lowest;
    this.list = list;
    this.index = this.#nexts[list]!;
  }
}

/** The index of the first of the sorted revisions that is above `revision`. */
export function firstAbove(revisions: ArrayLike<Revision>, revision: Revision): number {
  let low = 0;
  let high = revisions.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (revisions[middle]! <= revision) low = middle + 1;
    else high = middle;
  }
  return low;
}
