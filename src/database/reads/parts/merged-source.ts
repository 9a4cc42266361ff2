import { compareBytes } from '../../../base/bytes.js';
import { collectItems, countItems, giveItem } from '../scan-items.js';
import type { StoredItem } from '../../../encoding/codec/versions.js';
import type { ItemSource, TakeItem } from '../scan.js';

export interface Share {
  readonly source: ItemSource;
  readonly partitions: number;
}

interface Child extends Share {
  items: readonly StoredItem[];
  /** The position of the first item that was not given yet. */
  at: number;
}

/**
 * Merges sources of different partitions, which have no key in common. Holds at most one page of
 * each.
 */
export class MergedSource implements ItemSource {
  done = false;
  readonly #children: readonly Child[];
  readonly #partitions: number;
  readonly #reverse: boolean;
  readonly #countOnly: boolean;
  #isClosed = false;

  /** With `countOnly` an item may stand for many keys. */
  constructor(shares: readonly Share[], reverse: boolean, countOnly = false) {
    this.#children = shares.map((share) => ({ ...share, items: [], at: 0 }));
    this.#partitions = shares.reduce((sum, { partitions }) => sum + partitions, 0);
    this.#reverse = reverse;
    this.#countOnly = countOnly;
  }

  async read(limit: number, maxBytes: number, take: TakeItem): Promise<void> {
    let count = 0;
    let bytes = 0;
    while (count < limit && (count === 0 || bytes < maxBytes)) {
      const empty = this.#children.filter((child) => child.at === child.items.length && !child.source.done);
      if (empty.length > 0) {
        await Promise.all(empty.map((child) => this.#fill(child, limit - count, maxBytes - bytes)));
        if (this.#isClosed) return;
      }
      const child = this.#first();
      if (child === null) break;
      const item = child.items[child.at++]!;
      giveItem(item, take);
      count++;
      bytes += item.key.length + item.value.length;
    }
    this.done = this.#children.every((child) => child.at === child.items.length && child.source.done);
  }

  close(): void {
    this.#isClosed = true;
    for (const { source } of this.#children) source.close();
  }

  /**
   * Keys are spread evenly over the partitions. So this source has its share of the next `limit`
   * items, give or take three standard deviations.
   */
  async #fill(child: Child, limit: number, maxBytes: number): Promise<void> {
    const expected = (limit * child.partitions) / this.#partitions;
    const enough = Math.ceil(expected + 3 * Math.sqrt(expected) + 1);
    child.items = await (this.#countOnly
      ? countItems(child.source)
      : collectItems(child.source, Math.min(limit, enough), maxBytes));
    child.at = 0;
  }

  #first(): Child | null {
    let first: Child | null = null;
    for (const child of this.#children) {
      if (child.at === child.items.length) continue;
      if (first !== null) {
        const order = compareBytes(child.items[child.at]!.key, first.items[first.at]!.key);
        if (this.#reverse ? order < 0 : order > 0) continue;
      }
      first = child;
    }
    return first;
  }
}
