import type { Span } from './span.js';
import type { SpanList } from './span-list.js';

/** Limits the objects that the garbage collector has to visit. This many spans of index rows use 200 MiB. */
const MAX_SPANS = 65_536;
/** An eviction leaves this share of the bytes. */
const KEPT_SHARE = 255 / 256;

/** Limits the total size of the spans in all lists. Evicts the oldest span, but gives used spans a second chance. */
export class SpanCache {
  readonly #capacityBytes: () => number;
  readonly #onResize: (addedBytes: number) => void;
  /** Oldest first. */
  readonly #lists = new Map<Span, SpanList>();
  #bytes = 0;
  #isClosed = false;

  constructor(capacityBytes: () => number, onResize: (addedBytes: number) => void) {
    this.#capacityBytes = capacityBytes;
    this.#onResize = onResize;
  }

  /** Adds a span that no other in the list contains, unless it is larger than the cache. */
  add(list: SpanList, span: Span): void {
    const bytes = span.sizeBytes;
    if (this.#isClosed || bytes > this.#capacityBytes()) return;
    if (this.#bytes + bytes > this.#capacityBytes() || this.#lists.size >= MAX_SPANS) this.#makeRoom(bytes);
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
    const maxBytes = Math.min(this.#capacityBytes() - bytes, this.#bytes * KEPT_SHARE);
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
