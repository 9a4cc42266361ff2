import { compareBytes } from '../../../base/bytes.js';
import type { Span } from './span.js';

/**
 * Adding a span shifts the later spans in their array, which takes about 10 us at this limit. This many spans of index
 * rows use 200 MiB. A lower limit would leave most of a large cache's share unused.
 */
const MAX_SPANS = 65_536;
/** An eviction leaves this share of the bytes. */
const KEPT_SHARE = 255 / 256;

/**
 * The cached spans of one set of spaces. They may overlap, but none contains another. So their
 * lower and their upper bounds are in the same order.
 */
export class SpanList {
  readonly #spans: Span[] = [];
  /** The position after the span that `from` found last. A scan usually needs that span next. */
  #following = 0;

  /** A span that has `key`. */
  from(key: Uint8Array): Span | undefined {
    if (this.#spans[this.#following]?.has(key) === true) return this.#spans[this.#following++];
    this.#following = this.#countBeginningBy(key);
    const span = this.#following === 0 ? undefined : this.#spans[this.#following - 1];
    return span !== undefined && compareBounds(key, span.high) < 0 ? span : undefined;
  }

  /** The span that has the keys just before `bound` and goes back furthest. Null is the end. */
  before(bound: Uint8Array | null): Span | undefined {
    const span = this.#spans[this.#countEndingBefore(bound)];
    return span !== undefined && compareBounds(span.low, bound) < 0 ? span : undefined;
  }

  /** Adds a span that no other contains. Returns those that it contains, which it replaces. */
  add(span: Span): Span[] {
    const spans = this.#spans;
    let first = this.#countBeginningBy(span.low);
    if (first > 0 && compareBytes(spans[first - 1]!.low, span.low) === 0) first--;
    let end = first;
    while (end < spans.length && compareBounds(spans[end]!.high, span.high) <= 0) end++;
    return spans.splice(first, end - first, span);
  }

  remove(span: Span): void {
    this.#spans.splice(this.#countBeginningBy(span.low) - 1, 1);
  }

  #countBeginningBy(key: Uint8Array): number {
    const spans = this.#spans;
    let low = 0;
    let high = spans.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareBytes(spans[middle]!.low, key) <= 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #countEndingBefore(bound: Uint8Array | null): number {
    const spans = this.#spans;
    let low = 0;
    let high = spans.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareBounds(spans[middle]!.high, bound) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Limits the total size of the spans in all lists. Evicts the oldest span, but gives used spans a second chance. */
export class SpanCache {
  readonly #capacityBytes: number;
  readonly #onResize: (addedBytes: number) => void;
  /** Oldest first. */
  readonly #lists = new Map<Span, SpanList>();
  #bytes = 0;
  #isClosed = false;

  constructor(capacityBytes: number, onResize: (addedBytes: number) => void) {
    this.#capacityBytes = capacityBytes;
    this.#onResize = onResize;
  }

  /** Adds a span that no other in the list contains, unless it is larger than the cache. */
  add(list: SpanList, span: Span): void {
    const bytes = span.sizeBytes;
    if (this.#isClosed || bytes > this.#capacityBytes) return;
    if (this.#bytes + bytes > this.#capacityBytes || this.#lists.size >= MAX_SPANS) this.#makeRoom(bytes);
    for (const replaced of list.add(span)) this.#forget(replaced);
    this.#lists.set(span, list);
    this.#resize(bytes);
  }

  /** Returns its memory to the block cache and accepts no more spans. Open cursors can still use their lists. */
  close(): void {
    this.#isClosed = true;
    this.#lists.clear();
    this.#resize(-this.#bytes);
  }

  /** Frees a little more than is needed, as a map is slow to find its first entry after deletions. */
  #makeRoom(bytes: number): void {
    const lists = this.#lists;
    const maxBytes = Math.min(this.#capacityBytes - bytes, this.#bytes * KEPT_SHARE);
    for (const [span, list] of lists) {
      if (this.#bytes <= maxBytes) return;
      if (span.used) {
        span.used = false;
        lists.delete(span);
        lists.set(span, list);
      } else {
        list.remove(span);
        this.#forget(span);
      }
    }
  }

  #forget(span: Span): void {
    this.#lists.delete(span);
    this.#resize(-span.sizeBytes);
  }

  #resize(addedBytes: number): void {
    this.#bytes += addedBytes;
    this.#onResize(addedBytes);
  }
}

/** Compares two keys. Null sorts after every key. */
export function compareBounds(a: Uint8Array | null, b: Uint8Array | null): number {
  if (a === null) return b === null ? 0 : 1;
  return b === null ? -1 : compareBytes(a, b);
}
