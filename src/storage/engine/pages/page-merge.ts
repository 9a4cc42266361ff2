import { compareRanges } from '../../../base/bytes.ts';
import { makeRowKey, MAX_USER_KEY_BYTES, writeSpace } from '../../lsm/row-key.ts';
import { RangePrefix } from '../../lsm/table/key-prefixes.ts';
import { RowBatchBuilder } from '../key-order/row-batch.ts';
import { PageDeclined, type AttachedTable, type PageBlocks } from './page-blocks.ts';
import type { Page, PageRequest } from './page-protocol.ts';
import { RunCursor } from './run-cursor.ts';

const EMPTY: Uint8Array = new Uint8Array(0);
const NO_ROW = { valid: false, keyStart: 0, keyLength: 0, revision: 0, value: EMPTY, valueStart: 0, valueLength: 0 };
const MAX_PAGE_ROWS = 4096;
/** A page ends with the first row that makes it exceed this size. */
const FULL_PAGE_BYTES = 1024 * 1024;
/** The merge steps over each version that the reader does not see. Cursors seek over many such versions faster. */
const MAX_STEPS = 16_384;

/** The sorted runs that have rows of a space, newest first. */
export type SortedRuns = readonly (readonly AttachedTable[])[];

/**
 * Merges the sorted runs of many spaces into a page. All pages reuse the same cursors and the same heap. A
 * `MergingCursor` is measurably slower: it needs new cursors for each page, and compares more keys in full per row.
 */
export class PageMerge {
  readonly #blocks: PageBlocks;
  readonly #builder = new RowBatchBuilder(MAX_PAGE_ROWS, FULL_PAGE_BYTES);
  readonly #cursors: RunCursor[] = [];
  /** heap[i] precedes heap[2i + 1] and heap[2i + 2]. */
  readonly #heap: RunCursor[] = [];
  /** The visible version of the key that the merge has passed last. */
  readonly #row = { ...NO_ROW, key: new Uint8Array(MAX_USER_KEY_BYTES) };
  #steps = 0;

  constructor(blocks: PageBlocks) {
    this.#blocks = blocks;
  }

  read(request: PageRequest, runsOf: (space: number) => SortedRuns): Page {
    this.#blocks.beginPage();
    this.#steps = 0;
    this.#seek(request, runsOf);
    this.#passKey(request);
    return { ...this.#builder.copy(this.#row, () => this.#passKey(request), request), blocksRead: this.#blocks.count };
  }

  #seek(request: PageRequest, runsOf: (space: number) => SortedRuns): void {
    const { spaces, startKey, endKey, isForward } = request;
    const heap = this.#heap;
    const from = isForward ? startKey : endKey;
    const row = makeRowKey(0, from ?? EMPTY);
    const prefix = RangePrefix.of(startKey, endKey);
    heap.length = 0;
    for (const space of spaces) {
      writeSpace(row, 0, from === null ? space + 1 : space);
      for (const tables of runsOf(space)) {
        const cursor = (this.#cursors[heap.length] ??= new RunCursor(this.#blocks, heap.length));
        if (cursor.seek(tables, space, row, isForward, prefix) && isWithin(cursor, request)) heap.push(cursor);
      }
    }
    for (let i = (heap.length >>> 1) - 1; i >= 0; i--) this.#sink(i);
  }

  /** Moves `#row` to the next key that has a visible version. Versions of a key arrive together, but in any order. */
  #passKey(request: PageRequest): true {
    const row = this.#row;
    for (row.valid = false; this.#heap.length > 0; this.#step(request)) {
      const { key, keyStart, keyLength, entry, isAtBoundary } = this.#heap[0]!;
      if (row.valid && compareRanges(row.key, 0, row.keyLength, key, keyStart, keyLength) !== 0) break;
      if (++this.#steps > MAX_STEPS) throw new PageDeclined('the range has too many invisible versions');
      if (isAtBoundary || entry.revision > request.at || (row.valid && entry.revision <= row.revision)) continue;
      for (let i = 0; i < keyLength; i++) row.key[i] = key[keyStart + i]!;
      row.keyLength = keyLength;
      row.revision = entry.revision;
      row.value = entry.value;
      row.valueStart = entry.valueStart;
      row.valueLength = entry.valueLength;
      row.valid = true;
    }
    return true;
  }

  #step(request: PageRequest): void {
    const heap = this.#heap;
    const first = heap[0]!;
    if (!first.step() || !isWithin(first, request)) {
      const last = heap.pop()!;
      if (last === first) return;
      heap[0] = last;
    }
    this.#sink(0);
  }

  #sink(index: number): void {
    const heap = this.#heap;
    const cursor = heap[index]!;
    let at = index;
    for (let below = 2 * at + 1; below < heap.length; below = 2 * at + 1) {
      if (below + 1 < heap.length && heap[below + 1]!.precedes(heap[below]!)) below++;
      if (cursor.precedes(heap[below]!)) break;
      heap[at] = heap[below]!;
      at = below;
    }
    heap[at] = cursor;
  }
}

/** Checks only the bound towards which the cursor moves. */
function isWithin({ key, keyStart, keyLength }: RunCursor, { startKey, endKey, isForward }: PageRequest): boolean {
  if (!isForward) return compareRanges(key, keyStart, keyLength, startKey, 0, startKey.length) >= 0;
  return endKey === null || compareRanges(key, keyStart, keyLength, endKey, 0, endKey.length) < 0;
}
