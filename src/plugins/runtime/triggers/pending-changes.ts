import type { RawChange } from './handler-calls.js';

/** As much as a transaction may write. A larger value comes alone. */
const MAX_LIST_BYTES = 4 << 20;

/** The changes that have arrived and are in no list yet: at most one list and one more change. */
export class PendingChanges {
  readonly #changes: RawChange[] = [];
  readonly #maxChanges: number;
  #bytes = 0;

  constructor(maxChanges: number) {
    this.#maxChanges = maxChanges;
  }

  get first(): RawChange | undefined {
    return this.#changes[0];
  }

  /** True if they are too many for one list. */
  get overflows(): boolean {
    const { length } = this.#changes;
    return length > this.#maxChanges || (length > 1 && this.#bytes > MAX_LIST_BYTES);
  }

  add(change: RawChange): void {
    this.#changes.push(change);
    this.#bytes += bytesOf(change);
  }

  /** Takes a list while they overflow. It ends between two revisions if it has more than one. */
  takeWholeRevisions(): RawChange[] {
    const { revision } = this.#changes.at(-1)!;
    const list = this.takeUpTo(revision - 1);
    return list.length > 0 ? list : this.takeAllButLast();
  }

  takeAllButLast(): RawChange[] {
    return this.#take(this.#changes.length - 1);
  }

  takeUpTo(revision: number): RawChange[] {
    const later = this.#changes.findIndex((change) => change.revision > revision);
    return this.#take(later === -1 ? this.#changes.length : later);
  }

  #take(count: number): RawChange[] {
    const list = this.#changes.splice(0, count);
    for (const change of list) this.#bytes -= bytesOf(change);
    return list;
  }
}

function bytesOf({ keyBytes, entry }: RawChange): number {
  return keyBytes.length + (entry?.bytes.length ?? 0);
}
