import { compareRanges } from '../../../base/bytes.js';
import { isAbsentAt } from '../../lsm/record.js';
import { makeRowKey, writeSpace } from '../../lsm/row-key.js';
import { RangePrefix } from '../../lsm/table/key-prefixes.js';
import { RowBatchBuilder } from '../key-order/row-batch.js';
import { PageDeclined, type AttachedTable, type PageBlocks } from './page-blocks.js';
import type { Page, PageRequest } from './page-protocol.js';
import { RunCursor } from './run-cursor.js';

const EMPTY = new Uint8Array(0);
const MAX_PAGE_ROWS = 4096;
/** A page ends with the first row that makes it exceed this size. */
const FULL_PAGE_BYTES = 1024 * 1024;
/** Ends a page early among tombstones, because the main thread may know where they end (stretches/). */
const MAX_ROWS_PER_LIVE_ROW = 4;
/** The merge steps over each version that the reader does not see. Cursors seek over many such versions faster. */
const MAX_STEPS = 16_384;

/** The sorted runs that have rows of a space, newest first. */
export type SortedRuns = readonly (readonly AttachedTable[])[];

/** Merges the sorted runs of many spaces into a page. All pages reuse the same cursors and the same heap. */
export class PageMerge {
  readonly #blocks: PageBlocks;
  readonly #builder = new RowBatchBuilder(MAX_PAGE_ROWS, FULL_PAGE_BYTES);
  readonly #cursors: RunCursor[] = [];
  /** heap[i] precedes heap[2i + 1] and heap[2i + 2]. */
  readonly #heap: RunCursor[] = [];

  constructor(blocks: PageBlocks) {
    this.#blocks = blocks;
  }

  read(request: PageRequest, runsOf: (space: number) => SortedRuns): Page {
    this.#blocks.beginPage();
    this.#builder.clear();
    this.#seek(request, runsOf);
    this.#collect(request);
    const { buffer, count } = this.#builder.finish(EMPTY, null, request.isForward);
    return { buffer, count, isLast: this.#heap.length === 0, blocksRead: this.#blocks.count };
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

  /** The versions of a key arrive together, but in no particular order. A page ends only between two keys. */
  #collect(request: PageRequest): void {
    const { at, rows, fullBytes } = request;
    const builder = this.#builder;
    const maxRows = Math.min(MAX_PAGE_ROWS, MAX_ROWS_PER_LIVE_ROW * rows);
    let liveRows = 0;
    let lastRevision = 0;
    let isLastLive = false;
    for (let steps = 0; this.#heap.length > 0; steps++) {
      if (steps === MAX_STEPS) throw new PageDeclined('the range has too many invisible versions');
      const { key, keyStart, keyLength, entry, isAtBoundary } = this.#heap[0]!;
      const isSameKey = builder.endsWith(key, keyStart, keyLength);
      if (!isSameKey && (liveRows >= rows || builder.rowBytes > fullBytes || builder.isFull(maxRows))) return;
      const { revision, value, valueStart, valueLength } = entry;
      if (!isAtBoundary && revision <= at && (!isSameKey || revision > lastRevision)) {
        if (isSameKey) builder.removeLast();
        if (isSameKey && isLastLive) liveRows--;
        builder.add({ key, keyStart, keyLength, revision, value, valueStart, valueLength });
        lastRevision = revision;
        isLastLive = !isAbsentAt(value, valueStart, at);
        if (isLastLive) liveRows++;
      }
      this.#step(request);
    }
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
