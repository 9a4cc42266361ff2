import type { Cursor } from '../lsm/cursor.ts';
import { MergingCursor } from '../lsm/cursors/merging-cursor.ts';
import { OverlayCursor } from '../lsm/cursors/overlay-cursor.ts';
import { VisibleCursor, type AbsentRows } from '../lsm/cursors/visible-cursor.ts';
import { KeyOrderCursor } from '../lsm/memtable/key-order-cursor.ts';
import { LATEST } from '../lsm/row-key.ts';
import type { KeyOrders } from './key-order/key-orders.ts';
import type { HeldMemtable, MemtableSet } from './memtables/memtable-set.ts';
import { isUserScan, mergeSpaces, openTables, type RowBounds, type ScanRange } from './range-cursors.ts';
import type { ScanShortcuts } from './tombstone-runs/scan-shortcuts.ts';
import type { TreeView, VersionSet } from './tree/version-set.ts';

/** 512 entries take about a millisecond. */
const SCAN_STEPS_PER_TURN = 512;

/** Pins the current memtables and tables until `release` (rule readers-pin-files). */
export class PinnedSources {
  /** Newest first. */
  readonly held: readonly HeldMemtable[];
  readonly view: TreeView;
  readonly #memtables: MemtableSet;
  readonly #versions: VersionSet;
  #isReleased = false;

  constructor(memtables: MemtableSet, versions: VersionSet) {
    this.#memtables = memtables;
    this.#versions = versions;
    this.view = versions.pin();
    this.held = [memtables.active, ...memtables.frozen.toReversed()];
    for (const memtable of this.held) memtables.pin(memtable);
  }

  /**
   * Adds a cursor for each source that may have rows in the bounds, newest first. The cursors may
   * also show rows outside of them.
   */
  open(bounds: RowBounds, cursors: Cursor[]): void {
    for (const { memtable } of this.held) if (memtable.versionCount > 0) cursors.push(memtable.cursor());
    openTables(this.view.levels, bounds, cursors);
  }

  /** Merges the sources by user key. For each key, the result includes at least the version that `range` reads. */
  openRange(range: ScanRange, orders: KeyOrders): Cursor {
    const { length } = range.spaces;
    if (length === 0 || (length === 1 && !isUserScan(range))) {
      return mergeSpaces(range, (bounds, cursors) => this.open(bounds, cursors));
    }
    const sources: Cursor[] = [];
    for (const { memtable } of this.held) orders.openMemtable(memtable, range, sources);
    orders.openTables(this.view, range, sources);
    if (sources.length === 1) return sources[0]!;
    const isOverlay = sources.length === 2 && sources[0] instanceof KeyOrderCursor;
    return isOverlay ? new OverlayCursor(sources[0]!, sources[1]!, range.at) : new MergingCursor(sources);
  }

  /** Idempotent. */
  release(): void {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.#versions.unpin(this.view);
    for (const memtable of this.held) this.#memtables.unpin(memtable);
  }
}

/**
 * Merges all versions in memtables and tables. Must be closed. The bounds only select which sources are opened, so the
 * cursor can also return rows outside the bounds.
 */
export class EngineCursor extends MergingCursor {
  readonly #pinned: PinnedSources;

  constructor(memtables: MemtableSet, versions: VersionSet, bounds: RowBounds) {
    const pinned = new PinnedSources(memtables, versions);
    const children: Cursor[] = [];
    pinned.open(bounds, children);
    super(children);
    this.#pinned = pinned;
  }

  override close(): void {
    super.close();
    this.#pinned.release();
  }
}

export interface ScanSources {
  readonly memtables: MemtableSet;
  readonly versions: VersionSet;
  readonly orders: KeyOrders;
}

/** The live keys of some spaces at a revision, in key order. Must be closed. */
export class ScanCursor extends VisibleCursor {
  readonly #pinned: PinnedSources;

  constructor({ memtables, versions, orders }: ScanSources, range: ScanRange, absentRows: AbsentRows | null) {
    const { at, expiryAt = at, showsLaterAbsent = false } = range;
    const showsAbsentAbove = showsLaterAbsent ? expiryAt : LATEST;
    const pinned = new PinnedSources(memtables, versions);
    const merge = pinned.openRange(range, orders);
    super(merge, { atRevision: at, expiryAt, stepsPerTurn: SCAN_STEPS_PER_TURN, absentRows, showsAbsentAbove });
    this.#pinned = pinned;
  }

  override close(): void {
    super.close();
    this.#pinned.release();
  }
}

/** A scan that seeks over long runs of deleted and expired keys (tombstone-runs/). */
export class SkippingScanCursor extends ScanCursor {
  readonly #shortcuts: ScanShortcuts;

  constructor(sources: ScanSources, range: ScanRange, shortcuts: ScanShortcuts) {
    super(sources, range, shortcuts);
    this.#shortcuts = shortcuts;
  }

  override load(): Promise<void> {
    const runScanning = this.#shortcuts.advance();
    return runScanning === null ? super.load() : Promise.all([runScanning, super.load()]).then(() => undefined);
  }

  override close(): void {
    this.#shortcuts.close();
    super.close();
  }
}
