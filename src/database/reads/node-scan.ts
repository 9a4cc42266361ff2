import { copyBytes } from '../../base/bytes.js';
import { groupOf } from '../../base/key-groups.js';
import { successorOfPrefix, type KeyRange } from '../../base/key-ranges.js';
import type { Revision } from '../../base/times.js';
import type { PartRange } from '../../encoding/codec/part-protocol.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { SeekReservation } from '../../storage/engine/seek-memory.js';
import type { Cursor } from '../../storage/lsm/cursor.js';
import { LATEST } from '../../storage/lsm/row-key.js';
import type { Clock, Timer } from '../../ports/clock.js';
import { MAX_MEMORY_WAIT_MS } from '../../ports/memory-budget.js';
import { MAX_PAGE_WAIT_MS } from '../../ports/response-memory.js';
import { passLocks, readableSpaces, type ReadReplicas } from './replica-checks.js';
import { CursorItem } from './record-view.js';
import { InvisibleRun } from './invisible-run.js';
import type { Scan, TakeItem } from './scan.js';
import { Slice, type TimeSlice } from '../../ports/slice.js';
import { keyAfter, rangeBehind } from './user-keys.js';

/** A cursor is closed when its reader has been idle for this long. */
const IDLE_MS = 1_000;
const OLDEST_CURSOR_MS = 5_000;
/** A whole page of larger values may have too few steps for a slice to read the clock. */
const LARGE_VALUE_BYTES = 32 << 10;

/** Limits how many scans have a cursor open. */
export interface CursorPermit {
  /** True until the cursor has returned enough items to be worth opening. Its age limit does not apply yet. */
  readonly isCursorNew: boolean;
  /** Call it before a cursor is opened, with the range of a scan. Null if there is no need to wait. */
  acquire(range?: KeyRange): Promise<void> | null;
  /** Reports the size of a read. Returns false if the scan must close its cursor. */
  renew(items: number, bytes: number): boolean;
  release(): void;
}

export interface NodeScanOptions extends ReadReplicas {
  readonly engine: Pick<Engine, 'scan' | 'keptFrom'> & Partial<Pick<Engine, 'clockSteps' | 'seekMemory'>>;
  readonly clock: Clock;
  readonly scan: PartRange;
  /**
   * The caller's time slice. A read ends with the slice once it has returned an item. In a long run of
   * invisible keys, a read may end without an item.
   */
  readonly slice?: TimeSlice;
  readonly permit?: CursorPermit;
}

/**
 * A scan over the node's groups.
 *
 * A cursor keeps the memtables and tables that it reads, and slow readers could so keep many arenas
 * of 100 MB from being used again. So a cursor that is idle or old is closed. The next read opens
 * another one at the next key. It shows the same, as the revision is pinned.
 */
export class NodeScan implements Scan {
  readonly revision: Revision;
  done = false;
  readonly #options: NodeScanOptions;
  readonly #clock: Clock;
  readonly #item = new CursorItem();
  /** What was left to read when the cursor was opened. */
  #range: PartRange;
  #cursor: Cursor | null = null;
  /** The cursor is still at the item that `take` got last. */
  #isGiven = false;
  /** The group of that item, if it has one. */
  #group: Uint8Array | null = null;
  /** When the cursor's first seek ended. The cursor's age excludes that seek, so that slow seeks cannot starve a scan. */
  #positionedMs = 0;
  /** Pages that follow each other at once share slices. Null before the first. */
  #slice: TimeSlice | null;
  #idle: Timer | null = null;
  #closed = false;
  /** Held from the opening of a cursor until the end of that read. */
  #reservation: SeekReservation | null = null;
  #maxSeekWaitMs = MAX_MEMORY_WAIT_MS;

  constructor(options: NodeScanOptions) {
    this.revision = options.revision;
    this.#options = options;
    this.#clock = options.clock;
    this.#range = options.scan;
    this.#slice = options.slice ?? null;
  }

  /** What is left to read, also after an error. */
  get rest(): PartRange {
    const range = this.#range;
    const cursor = this.#cursor;
    if (cursor === null || !cursor.valid) return range;
    const key = copyBytes(cursor.key, cursor.keyStart, cursor.keyLength);
    if (this.#isGiven) return rangeBehind(range, key);
    return range.reverse ? { ...range, endKey: keyAfter(key) } : { ...range, startKey: key };
  }

  read(limit: number, maxBytes: number, take: TakeItem): Promise<void> {
    if (this.#options.engine.seekMemory?.hasLargeBlocks !== true) return this.#read(limit, maxBytes, take, false);
    return this.#read(limit, maxBytes, take, true).finally(() => this.#releaseSeek());
  }

  async #read(limit: number, maxBytes: number, take: TakeItem, reservesSeeks: boolean): Promise<void> {
    this.#idle?.cancel();
    if (this.#slice?.isOver === true) await this.#slice.turn();
    const slice = (this.#slice ??= new Slice(this.#clock));
    const { permit } = this.#options;
    const item = this.#item;
    let count = 0;
    let bytes = 0;
    while (!this.done && !this.#closed && count < limit && (count === 0 || bytes < maxBytes)) {
      // On a busy node or a slow disk, a single read can outlast many memtables.
      this.#closeOldCursor(slice.startedMs - this.#positionedMs);
      if (this.#cursor === null) {
        this.#releaseSeek();
        const acquiring = permit?.acquire(this.#range) ?? null;
        if (acquiring !== null) await acquiring;
        const reserving = reservesSeeks && !this.#closed ? this.#reserveSeek() : null;
        if (reserving !== null) await reserving;
        const passing = this.#closed ? null : passLocks(this.#options, this.#range);
        // Other scans must not wait for these intents.
        if (passing !== null || this.#closed) permit?.release();
        if (passing !== null) {
          this.#releaseSeek();
          await passing;
        }
        if (this.#closed) return;
        this.#cursor = this.#openCursor(limit - count, maxBytes);
      } else {
        this.#group = this.#groupAt(this.#cursor);
        item.show(this.#cursor, this.#range.keysOnly || this.#group !== null, this.#options.engine.clockSteps);
        if (this.#range.stored) item.showRecord(this.#cursor);
        take(item);
        this.#isGiven = true;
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
      if (!this.#isGiven) this.#positionedMs = slice.startedMs;
      this.#isGiven = false;
      this.done = !cursor.valid;
      const isSliceOver = item.length > LARGE_VALUE_BYTES ? slice.isOver : slice.step();
      if (!isSliceOver) continue;
      if (count > 0 && this.#options.slice !== undefined) break;
      await slice.turn();
    }
    if (this.done || (!this.#closed && permit?.renew(count, bytes) === false)) this.#closeCursor();
    else if (!this.#closed) this.#idle = this.#clock.setTimer(IDLE_MS, () => this.#closeCursor());
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#idle?.cancel();
    this.#closeCursor();
  }

  #reserveSeek(): Promise<void> | null {
    const { startKey, endKey, reverse } = this.#range;
    const range = { spaces: readableSpaces(this.#options), startKey, endKey };
    this.#reservation = this.#options.engine.seekMemory!.reserve(range, reverse, this.#maxSeekWaitMs);
    this.#maxSeekWaitMs = MAX_PAGE_WAIT_MS;
    return this.#reservation?.granted ?? null;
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

  #groupAt({ key, keyStart, keyLength }: Cursor): Uint8Array | null {
    const { groups } = this.#range;
    return groups === undefined ? null : groupOf(copyBytes(key, keyStart, keyLength), groups);
  }

  /** Moves to the next item, in a new cursor to the first. Passes over the rest of a group. */
  #step(cursor: Cursor): boolean {
    const { reverse } = this.#range;
    if (!this.#isGiven) return reverse ? cursor.seekToLast() : cursor.seekToFirst();
    const group = this.#group;
    if (group !== null && reverse) return cursor.seekBefore(group, LATEST);
    const behind = group === null ? null : successorOfPrefix(group);
    if (behind !== null) return cursor.seek(behind, LATEST);
    return reverse ? cursor.previous() : cursor.next();
  }

  #stopBehind(key: Uint8Array): void {
    this.#closeCursor();
    this.#range = rangeBehind(this.#range, key);
  }

  #closeOldCursor(ageMs: number): void {
    if (ageMs > OLDEST_CURSOR_MS && this.#options.permit?.isCursorNew !== true) this.#closeCursor();
  }

  #closeCursor(): void {
    this.#options.permit?.release();
    if (this.#cursor === null) return;
    this.#range = this.rest;
    this.#cursor.close();
    this.#cursor = null;
    this.#isGiven = false;
  }
}
