import { copyShared } from '../../../base/shared-copy.js';

/** For shorter ranges, finding the source's DataView costs more than it saves. */
const MIN_WORD_COPY_BYTES = 24;
/** Above this size a native copy is faster, although it needs a new view. */
const MAX_WORD_COPY_BYTES = 320;
const MAX_BYTE_COPY_BYTES = 128;

/**
 * Copies the values of a page four bytes at a time, which is three times as fast as a loop over bytes. That needs a
 * DataView of the source, and making one costs more than a copy. A source therefore gets a view only when it is used
 * again. Two views are cached, as a page may alternate between a memtable and a span of the tables.
 */
export class WordCopier {
  #latest: Uint8Array | null = null;
  #latestView: DataView | null = null;
  #earlier: Uint8Array | null = null;
  #earlierView: DataView | null = null;

  /** `view` shows the same bytes as `target`. */
  copy(target: Uint8Array, view: DataView, at: number, source: Uint8Array, start: number, length: number): void {
    const from = length >= MIN_WORD_COPY_BYTES && length <= MAX_WORD_COPY_BYTES ? this.#viewOf(source) : null;
    if (from !== null) {
      // The last word may overlap the one before.
      const last = length - 4;
      for (let i = 0; i < last; i += 4) view.setInt32(at + i, from.getInt32(start + i, true), true);
      view.setInt32(at + last, from.getInt32(start + last, true), true);
    } else if (length <= MAX_BYTE_COPY_BYTES) for (let i = 0; i < length; i++) target[at + i] = source[start + i]!;
    else copyShared(target, at, source.subarray(start, start + length));
  }

  /** Drops the references to the sources, which may be whole memtables. */
  clear(): void {
    this.#latest = this.#latestView = this.#earlier = this.#earlierView = null;
  }

  #viewOf(source: Uint8Array): DataView | null {
    if (source === this.#latest) return (this.#latestView ??= dataViewOf(source));
    const view = source === this.#earlier ? (this.#earlierView ?? dataViewOf(source)) : null;
    this.#earlier = this.#latest;
    this.#earlierView = this.#latestView;
    this.#latest = source;
    this.#latestView = view;
    return view;
  }
}

export function dataViewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length);
}
