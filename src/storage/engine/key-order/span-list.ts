import { compareBytes } from '../../../base/bytes.js';
import { compareBounds, type Span } from './span.js';

/** Adding or removing a span shifts the later spans of its page. */
const MAX_PAGE_SPANS = 128;

/**
 * The cached spans of one set of spaces. They may overlap, but none contains another. So their
 * lower and their upper bounds are in the same order.
 */
export class SpanList {
  /** The spans in order. No page is empty. */
  readonly #pages: Span[][] = [];
  /** The position of the last search. After `from`, a scan usually needs the span at this position next. */
  #page = 0;
  #index = 0;

  /** A span that has `key`. */
  from(key: Uint8Array): Span | undefined {
    if (this.#current()?.has(key) === true) this.#index++;
    else this.#seek(beginsBy, key);
    const span = this.#index === 0 ? undefined : this.#pages[this.#page]![this.#index - 1];
    return span !== undefined && compareBounds(key, span.high) < 0 ? span : undefined;
  }

  /** The span that has the keys just before `bound` and goes back furthest. Null is the end. */
  before(bound: Uint8Array | null): Span | undefined {
    this.#seek(endsBefore, bound);
    const span = this.#current();
    return span !== undefined && compareBounds(span.low, bound) < 0 ? span : undefined;
  }

  /** Adds a span that no other contains. Returns those that it contains, which it replaces. */
  add(span: Span): Span[] {
    const replaced: Span[] = [];
    for (;;) {
      this.#seek(beginsBefore, span.low);
      const next = this.#current();
      if (next === undefined || compareBounds(next.high, span.high) > 0) break;
      replaced.push(next);
      this.remove(next);
    }
    const page = (this.#pages[this.#page] ??= []);
    page.splice(this.#index, 0, span);
    if (page.length > MAX_PAGE_SPANS) this.#pages.splice(this.#page + 1, 0, page.splice(MAX_PAGE_SPANS / 2));
    return replaced;
  }

  remove(span: Span): void {
    this.#seek(beginsBy, span.low);
    const page = this.#pages[this.#page]!;
    page.splice(this.#index - 1, 1);
    if (page.length === 0) this.#pages.splice(this.#page, 1);
  }

  /** The span at the position. From the end of a page, the position moves on to the next page. */
  #current(): Span | undefined {
    if (this.#page + 1 < this.#pages.length && this.#index >= this.#pages[this.#page]!.length) {
      this.#page++;
      this.#index = 0;
    }
    return this.#pages[this.#page]?.[this.#index];
  }

  /** Moves behind the last span that `isBefore` the bound, within the page of that span. */
  #seek<Bound>(isBefore: (span: Span, bound: Bound) => boolean, bound: Bound): void {
    const pages = this.#pages;
    this.#page = Math.max(0, countLeading(pages, (page) => isBefore(page[0]!, bound)) - 1);
    this.#index = countLeading(pages[this.#page] ?? [], (span) => isBefore(span, bound));
  }
}

/** A binary search for the number of items that match, all of which precede the other items. */
function countLeading<T>(items: readonly T[], matches: (item: T) => boolean): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (matches(items[middle]!)) low = middle + 1;
    else high = middle;
  }
  return low;
}

function beginsBy({ low }: Span, key: Uint8Array): boolean {
  return compareBytes(low, key) <= 0;
}

function beginsBefore({ low }: Span, key: Uint8Array): boolean {
  return compareBytes(low, key) < 0;
}

function endsBefore({ high }: Span, bound: Uint8Array | null): boolean {
  return compareBounds(high, bound) < 0;
}
