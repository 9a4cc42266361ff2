import type { RowBatch } from './row-batch.ts';
import type { RowBatchList } from './row-batch-list.ts';

/** Limits the objects that the garbage collector has to visit. This many batches of index rows use 200 MiB. */
const MAX_BATCHES = 65_536;
/** An eviction leaves this share of the bytes. */
const KEPT_SHARE = 255 / 256;

/** Limits the size of the row batches in all lists. Evicts the oldest batch, but gives used batches a second chance. */
export class RowCache {
  readonly #capacityBytes: () => number;
  readonly #onResize: (addedBytes: number) => void;
  /** Oldest first. */
  readonly #lists = new Map<RowBatch, RowBatchList>();
  #bytes = 0;
  #isClosed = false;

  constructor(capacityBytes: () => number, onResize: (addedBytes: number) => void) {
    this.#capacityBytes = capacityBytes;
    this.#onResize = onResize;
  }

  /** Adds a batch that no other in the list contains, unless it is larger than the cache. */
  add(list: RowBatchList, batch: RowBatch): void {
    const bytes = batch.sizeBytes;
    if (this.#isClosed || bytes > this.#capacityBytes()) return;
    if (this.#bytes + bytes > this.#capacityBytes() || this.#lists.size >= MAX_BATCHES) this.#makeRoom(bytes);
    for (const replaced of list.add(batch)) this.#forget(replaced);
    this.#lists.set(batch, list);
    this.#resize(bytes);
  }

  /** Returns its memory to the block cache and accepts no more batches. Open cursors can still use their lists. */
  close(): void {
    this.#isClosed = true;
    this.#lists.clear();
    this.#resize(-this.#bytes);
  }

  /** Frees a little more than is needed, as a map is slow to find its first entry after deletions. */
  #makeRoom(bytes: number): void {
    const lists = this.#lists;
    const maxBytes = Math.min(this.#capacityBytes() - bytes, this.#bytes * KEPT_SHARE);
    for (const [batch, list] of lists) {
      if (this.#bytes <= maxBytes) return;
      if (batch.used) {
        batch.used = false;
        lists.delete(batch);
        lists.set(batch, list);
      } else {
        list.remove(batch);
        this.#forget(batch);
      }
    }
  }

  #forget(batch: RowBatch): void {
    this.#lists.delete(batch);
    this.#resize(-batch.sizeBytes);
  }

  #resize(addedBytes: number): void {
    this.#bytes += addedBytes;
    this.#onResize(addedBytes);
  }
}
