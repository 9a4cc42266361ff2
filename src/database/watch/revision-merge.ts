import { binarySearch } from '../../base/binary-search.ts';
import type { Revision } from '../../base/times.ts';

/** A k-way merge of sorted lists of revisions. Among equal revisions, the earlier list comes first. */
export class RevisionMerge {
  /** The current revision, `lists[list][index]`. It is Infinity when all lists are exhausted. */
  revision: Revision = Infinity;
  list = 0;
  index = 0;
  readonly #lists: readonly ArrayLike<Revision>[];
  /** For each list: the index of its next revision, and that revision. */
  readonly #nexts: number[];
  readonly #heads: Revision[];
  /** The lists as a binary heap, by their heads. There are up to 256 partitions, each with several runs. */
  readonly #heap: number[];

  /** Begins at the first revision above `after`. */
  constructor(lists: readonly ArrayLike<Revision>[], after: Revision) {
    this.#lists = lists;
    this.#nexts = lists.map((revisions) => firstAbove(revisions, after));
    this.#heads = lists.map((revisions, i) => revisionAt(revisions, this.#nexts[i]!));
    this.#heap = lists.map((_, i) => i);
    for (let at = (lists.length >> 1) - 1; at >= 0; at--) this.#sink(at);
    if (lists.length > 0) this.#toLowest();
  }

  next(): void {
    const index = ++this.index;
    const head = revisionAt(this.#lists[this.list]!, index);
    if (head === this.revision) return;
    this.#nexts[this.list] = index;
    this.#heads[this.list] = head;
    this.#sink(0);
    this.#toLowest();
  }

  #toLowest(): void {
    const list = this.#heap[0]!;
    this.revision = this.#heads[list]!;
    this.list = list;
    this.index = this.#nexts[list]!;
  }

  #sink(from: number): void {
    const heap = this.#heap;
    const list = heap[from]!;
    let at = from;
    for (let child = 2 * at + 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && this.#isBefore(heap[child + 1]!, heap[child]!)) child++;
      if (!this.#isBefore(heap[child]!, list)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = list;
  }

  #isBefore(a: number, b: number): boolean {
    const heads = this.#heads;
    return heads[a]! < heads[b]! || (heads[a] === heads[b] && a < b);
  }
}

function revisionAt(revisions: ArrayLike<Revision>, index: number): Revision {
  return index < revisions.length ? revisions[index]! : Infinity;
}

/** The index of the first of the sorted revisions that is above `revision`. */
export function firstAbove(revisions: ArrayLike<Revision>, revision: Revision): number {
  return binarySearch(revisions.length, (i) => revisions[i]! <= revision);
}
