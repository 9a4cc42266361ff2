import { compareRanges } from '../../../base/bytes.ts';
import { PartItems } from '../../../encoding/codec/part-items.ts';
import { countItems } from '../scan-items.ts';
import type { ItemSource, TakeItem } from '../scan.ts';
import { collectPage, NO_ITEMS, pageOf, type EncodedSource } from './encoded-pages.ts';
import { pageShare } from './page-share.ts';

export interface Share {
  readonly source: EncodedSource;
  readonly partitions: number;
}

interface Child extends Share {
  /** Stands at the first item that was not given yet. */
  items: PartItems;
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
    this.#children = shares.map(({ source, partitions }) => ({ source, partitions, items: NO_ITEMS }));
    this.#partitions = shares.reduce((sum, { partitions }) => sum + partitions, 0);
    this.#reverse = reverse;
    this.#countOnly = countOnly;
  }

  async read(limit: number, maxBytes: number, take: TakeItem): Promise<void> {
    let count = 0;
    let bytes = 0;
    while (count < limit && (count === 0 || bytes < maxBytes)) {
      if (this.#children.some(needsPage)) {
        const empty = this.#children.filter(needsPage);
        await Promise.all(empty.map((child) => this.#fill(child, limit - count, maxBytes - bytes)));
        if (this.#isClosed) return;
      }
      const item = this.#first();
      if (item === null) break;
      take(item);
      count++;
      bytes += item.keyLength + item.length;
      item.next();
    }
    this.done = this.#children.every(({ items, source }) => !items.valid && source.done);
  }

  close(): void {
    this.#isClosed = true;
    for (const { source } of this.#children) source.close();
  }

  async #fill(child: Child, limit: number, maxBytes: number): Promise<void> {
    const page = this.#countOnly
      ? pageOf(await countItems(child.source))
      : await collectPage(child.source, pageShare(limit, child.partitions / this.#partitions), maxBytes);
    child.items = new PartItems(page);
  }

  #first(): PartItems | null {
    let first: PartItems | null = null;
    for (const { items } of this.#children) {
      if (!items.valid) continue;
      if (first !== null) {
        const order = compareRanges(
          items.key,
          items.keyStart,
          items.keyLength,
          first.key,
          first.keyStart,
          first.keyLength,
        );
        if (this.#reverse ? order < 0 : order > 0) continue;
      }
      first = items;
    }
    return first;
  }
}

function needsPage({ items, source }: Child): boolean {
  return !items.valid && !source.done;
}
