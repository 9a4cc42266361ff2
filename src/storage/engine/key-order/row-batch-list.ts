import { binarySearch } from '../../../base/binary-search.ts';
import { compareBytes } from '../../../base/bytes.ts';
import { compareBounds, type RowBatch } from './row-batch.ts';

/** Adding or removing a batch shifts the later batches of its page. */
const MAX_PAGE_BATCHES = 128;

/**
 * The cached batches of one set of spaces. They may overlap, but none contains another. So their
 * lower and their upper bounds are in the same order.
 */
export class RowBatchList {
  /** The batches in order. No page is empty. */
  readonly #pages: RowBatch[][] = [];
  /** The position of the last search. After `from`, a scan usually needs the batch at this position next. */
  #page = 0;
  #index = 0;

  /** A batch that has `key`. */
  from(key: Uint8Array): RowBatch | undefined {
    if (this.#current()?.covers(key, true) === true) this.#index++;
    else this.#seek(beginsBy, key);
    const batch = this.#index === 0 ? undefined : this.#pages[this.#page]![this.#index - 1];
    return batch !== undefined && compareBounds(key, batch.high) < 0 ? batch : undefined;
  }

  /** The batch that has the keys just before `bound` and goes back furthest. Null is the end. */
  before(bound: Uint8Array | null): RowBatch | undefined {
    this.#seek(endsBefore, bound);
    const batch = this.#current();
    return batch !== undefined && compareBounds(batch.low, bound) < 0 ? batch : undefined;
  }

  /** Adds a batch that no other contains. Returns those that it contains, which it replaces. */
  add(batch: RowBatch): RowBatch[] {
    const replaced: RowBatch[] = [];
    for (;;) {
      this.#seek(beginsBefore, batch.low);
      const next = this.#current();
      if (next === undefined || compareBounds(next.high, batch.high) > 0) break;
      replaced.push(next);
      this.remove(next);
    }
    const page = (this.#pages[this.#page] ??= []);
    page.splice(this.#index, 0, batch);
    if (page.length > MAX_PAGE_BATCHES) this.#pages.splice(this.#page + 1, 0, page.splice(MAX_PAGE_BATCHES / 2));
    return replaced;
  }

  remove(batch: RowBatch): void {
    this.#seek(beginsBy, batch.low);
    const page = this.#pages[this.#page]!;
    page.splice(this.#index - 1, 1);
    if (page.length === 0) this.#pages.splice(this.#page, 1);
  }

  /** The batch at the position. From the end of a page, the position moves on to the next page. */
  #current(): RowBatch | undefined {
    if (this.#page + 1 < this.#pages.length && this.#index >= this.#pages[this.#page]!.length) {
      this.#page++;
      this.#index = 0;
    }
    return this.#pages[this.#page]?.[this.#index];
  }

  /** Moves behind the last batch that `isBefore` the bound, within the page of that batch. */
  #seek<Bound>(isBefore: (batch: RowBatch, bound: Bound) => boolean, bound: Bound): void {
    const pages = this.#pages;
    this.#page = Math.max(0, binarySearch(pages.length, (i) => isBefore(pages[i]![0]!, bound)) - 1);
    const page = pages[this.#page] ?? [];
    this.#index = binarySearch(page.length, (i) => isBefore(page[i]!, bound));
  }
}

function beginsBy({ low }: RowBatch, key: Uint8Array): boolean {
  return compareBytes(low, key) <= 0;
}

function beginsBefore({ low }: RowBatch, key: Uint8Array): boolean {
  return compareBytes(low, key) < 0;
}

function endsBefore({ high }: RowBatch, bound: Uint8Array | null): boolean {
  return compareBounds(high, bound) < 0;
}
