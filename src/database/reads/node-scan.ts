import { copyBytes } from '../../base/bytes.ts';
import { groupOf } from '../../base/key-groups.ts';
import { successorOfPrefix } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import type { PartRange } from '../../encoding/codec/part-protocol.ts';
import { MAX_TIMEOUT_SECONDS } from '../../encoding/json/query/request.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import {
  LARGE_BLOCK_BYTES,
  type ScanKind,
  type SeekRange,
  type SeekReservation,
} from '../../storage/engine/seek-memory.ts';
import type { Cursor } from '../../storage/lsm/cursor.ts';
import { LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import { MAX_MEMORY_WAIT_MS } from '../../ports/memory-budget.ts';
import { MAX_PAGE_WAIT_MS } from '../../ports/response-memory.ts';
import type { SliceScheduler } from '../../ports/slice-scheduler.ts';
import { passIntents, readableSpaces, type ReadReplicas } from './replica-checks.ts';
import { CursorItem } from './record-view.ts';
import { InvisibleRun } from './invisible-run.ts';
import type { Scan, TakeItem } from './scan.ts';
import { Slice, type TimeSlice } from '../../ports/slice.ts';
import { keyAfter, rangeAfter } from './user-keys.ts';

/** A cursor is closed when its reader has been idle for this long. */
const IDLE_MS = 1_000;
const OLDEST_CURSOR_MS = 5_000;
/** A new cursor reads a block of each partition again, which must not outweigh the items that a query gets from it. */
const MIN_ITEMS_PER_CURSOR = 256;
/** A query that waits for memory ends by its own timeout. */
const MAX_QUERY_WAIT_MS = MAX_TIMEOUT_SECONDS * 1000;

export interface NodeScanOptions extends ReadReplicas {
  readonly engine: Pick<Engine, 'scan' | 'history'> & Partial<Pick<Engine, 'clockSteps' | 'seekMemory'>>;
  readonly clock: Clock;
  readonly scan: PartRange;
  /**
   * The caller's time slice. A read ends with the slice once it has returned an item. In a long run of
   * invisible keys, a read may end without an item.
   */
  readonly slice?: TimeSlice;
  /** Limits the time that all reads of many keys together take in one loop turn. */
  readonly scheduler?: SliceScheduler | undefined;
  /** Default: `pages`. */
  readonly kind?: ScanKind;
}

/**
 * A scan over the node's Raft groups.
 *
 * A cursor keeps the memtables and tables that it reads, and slow readers could so keep many arenas
 * of 100 MB from being used again. So a cursor that is idle or old is closed. The next read opens
 * another one at the next key. It shows the same, as the revision is pinned.
 */
export class NodeScan implements Scan {
  readonly revision: Revision;
  done = false;
  readonly #options: NodeScanOptions;
  readonly #item = new CursorItem();
  /** What was left to read when the cursor was opened. */
  #range: PartRange;
  #cursor: Cursor | null = null;
  /** The cursor is still at the item that `take` got last. */
  #isGiven = false;
  /** The key group of that item, if the scan groups keys by a delimiter and the key contains it. */
  #keyGroup: Uint8Array | null = null;
  /** When the cursor's first seek ended. Its age excludes that seek and the wait before, which could starve a scan. */
  #positionedMs = 0;
  /** Pages that follow each other at once share slices. Null before the first. */
  #slice: TimeSlice | null;
  #idle: Timer | null = null;
  #closed = false;
  /** The memory of a cursor over large values, and the items that this cursor has returned. */
  #reservation: SeekReservation | null = null;
  #cursorItems = 0;

  constructor(options: NodeScanOptions) {
    this.revision = options.revision;
    this.#options = options;
    this.#range = options.scan;
    this.#slice = options.slice ?? null;
  }

  /** What is left to read, also after an error. */
  get rest(): PartRange {
    const range = this.#range;
    const cursor = this.#cursor;
    if (cursor === null || !cursor.valid) return range;
    const key = copyBytes(cursor.key, cursor.keyStart, cursor.keyLength);
    if (this.#isGiven) return rangeAfter(range, key);
    return range.reverse ? { ...range, endKey: keyAfter(key) } : { ...range, startKey: key };
  }

  async read(limit: number, maxBytes: number, take: TakeItem): Promise<void> {
    this.#idle?.cancel();
    const { clock, scheduler } = this.#options;
    if (this.#slice?.isOver === true) await this.#slice.turn();
    else if (scheduler?.isOver === true) await scheduler.wait();
    const slice = (this.#slice ??= new Slice(clock, { scheduler }));
    const item = this.#item;
    let count = 0;
    let bytes = 0;
    try {
      while (!this.done && !this.#closed && count < limit && (count === 0 || bytes < maxBytes)) {
        // On a busy node or a slow disk, a single read can outlast many memtables.
        if (slice.startedMs - this.#positionedMs > OLDEST_CURSOR_MS && !this.#isQueryCursorNew) this.#closeCursor();
        if (this.#cursor === null) {
          const preparing = this.#prepareCursor();
          if (preparing !== null) {
            await preparing;
            this.#positionedMs = clock.monotonicMs();
          }
          if (this.#closed) return this.#releaseSeek();
          this.#cursor = this.#openCursor(limit - count, maxBytes);
        } else {
          this.#give(this.#cursor, take);
          count++;
          bytes += item.keyLength + item.length;
        }
        const cursor = this.#cursor;
        let run: InvisibleRun | undefined;
        // False: the cursor needs a block, or has passed many invisible entries.
        while (!this.#step(cursor)) {
          if (this.#options.slice !== undefined) {
            const passed = (run ??= new InvisibleRun()).stopsBehind(cursor, slice.startedMs);
            if (passed !== null) return this.#stopBehind(passed);
          }
          await cursor.load();
          if (slice.isOver) await slice.turn();
          if (this.#closed) return;
        }
        if (!this.#isGiven) this.#positionedMs = Math.max(this.#positionedMs, slice.startedMs);
        this.#isGiven = false;
        this.done = !cursor.valid;
        // A whole page of large values may have too few steps for a slice to read the clock.
        const isSliceOver = item.length > LARGE_BLOCK_BYTES ? slice.isOver : slice.step();
        if (!isSliceOver) continue;
        if (count > 0 && this.#options.slice !== undefined) break;
        await slice.turn();
      }
      if (this.done || !this.#keepsCursor()) this.#closeCursor();
      else this.#idle = clock.setTimer(IDLE_MS, () => this.#closeCursor());
    } catch (error) {
      this.#closeCursor();
      this.#releaseSeek();
      throw error;
    }
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#idle?.cancel();
    this.#closeCursor();
  }

  /** Waits for intents, and only then for memory, because other scans must not wait for these intents. */
  #prepareCursor(): Promise<void> | null {
    const passing = passIntents(this.#options, this.#range);
    if (this.#options.engine.seekMemory?.hasLargeBlocks !== true) return passing;
    return passing === null ? this.#reserveSeek() : passing.then(() => this.#reserveSeek() ?? undefined);
  }

  #reserveSeek(): Promise<void> | null {
    if (this.#closed) return null;
    const { engine, scan, kind = 'pages' } = this.#options;
    const range = { ...this.#range, spaces: readableSpaces(this.#options) };
    const pageWaitMs = this.#range === scan ? MAX_MEMORY_WAIT_MS : MAX_PAGE_WAIT_MS;
    this.#reservation = engine.seekMemory!.reserve(range, kind, kind === 'query' ? MAX_QUERY_WAIT_MS : pageWaitMs);
    this.#cursorItems = 0;
    return this.#reservation?.granted?.then(() => this.#prepareAgainIfReplaced(range) ?? undefined) ?? null;
  }

  /** A replica that has arrived during the wait may have other intents. */
  #prepareAgainIfReplaced({ spaces }: SeekRange): Promise<void> | null {
    if (this.#closed || readableSpaces(this.#options).join() === spaces.join()) return null;
    this.#releaseSeek();
    return this.#prepareCursor();
  }

  /** Neither its age nor a waiting scan closes such a cursor, so that a query of large values makes progress. */
  get #isQueryCursorNew(): boolean {
    return this.#options.kind === 'query' && this.#reservation !== null && this.#cursorItems < MIN_ITEMS_PER_CURSOR;
  }

  /** Whether the cursor stays open until the next read. */
  #keepsCursor(): boolean {
    if (this.#cursor === null) return false;
    const { engine, groups, kind } = this.#options;
    const reservation = this.#reservation;
    if (reservation !== null) {
      return kind === 'query' ? this.#isQueryCursorNew || !reservation.hasWaiters : reservation.tryPause();
    }
    // A cursor that was opened among small values may have reached large values.
    if (this.#cursor.valueLength < LARGE_BLOCK_BYTES) return true;
    const spaces = groups.map(({ replicaId }) => spaceOf(replicaId, USER_DATA));
    return engine.seekMemory?.needsReservation({ ...this.rest, spaces }) !== true;
  }

  #releaseSeek(): void {
    this.#reservation?.release();
    this.#reservation = null;
  }

  #openCursor(rows: number, maxBytes: number): Cursor {
    const { engine, revision } = this.#options;
    const { startKey, endKey, reverse } = this.#range;
    const firstPage = { rows, maxBytes, isForward: !reverse };
    return engine.scan({ spaces: readableSpaces(this.#options), startKey, endKey, at: revision, firstPage });
  }

  #give(cursor: Cursor, take: TakeItem): void {
    const item = this.#item;
    this.#keyGroup = this.#keyGroupAt(cursor);
    item.show(cursor, this.#range.keysOnly || this.#keyGroup !== null, this.#options.engine.clockSteps);
    if (this.#range.stored) item.showRecord(cursor);
    take(item);
    this.#isGiven = true;
    this.#cursorItems++;
  }

  #keyGroupAt({ key, keyStart, keyLength }: Cursor): Uint8Array | null {
    const keyGroups = this.#range.groups;
    return keyGroups === undefined ? null : groupOf(copyBytes(key, keyStart, keyLength), keyGroups);
  }

  /** Moves to the next item, in a new cursor to the first. Passes over the rest of a key group. */
  #step(cursor: Cursor): boolean {
    const { reverse } = this.#range;
    if (!this.#isGiven) return reverse ? cursor.seekToLast() : cursor.seekToFirst();
    const keyGroup = this.#keyGroup;
    if (keyGroup !== null && reverse) return cursor.seekBefore(keyGroup, LATEST);
    const behind = keyGroup === null ? null : successorOfPrefix(keyGroup);
    if (behind !== null) return cursor.seek(behind, LATEST);
    return reverse ? cursor.previous() : cursor.next();
  }

  #stopBehind(key: Uint8Array): void {
    this.#closeCursor();
    this.#range = rangeAfter(this.#range, key);
  }

  /** A reservation without a cursor is still waiting, and `read` releases it. */
  #closeCursor(): void {
    if (this.#cursor === null) return;
    this.#releaseSeek();
    this.#range = this.rest;
    this.#cursor.close();
    this.#cursor = null;
    this.#isGiven = false;
  }
}
