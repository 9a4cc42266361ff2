import { binarySearch } from '../../base/binary-search.ts';
import { compareBytes, NO_BYTES } from '../../base/bytes.ts';
import type { Revision } from '../../base/times.ts';
import type { Cursor } from '../lsm/cursor.ts';
import { LevelCursor } from '../lsm/cursors/level-cursor.ts';
import { TableCursor } from '../lsm/cursors/table-cursor.ts';
import { UserKeyMerge } from '../lsm/cursors/user-key-merge.ts';
import { isScannedByUsers, makeRowKey, readSpace, writeSpace } from '../lsm/row-key.ts';
import { RangePrefix } from '../lsm/table/key-prefixes.ts';
import type { OpenTable } from './tree/table-store.ts';

/** Rows in [lower, upper). Without a bound the range is open on that side. */
export interface RowBounds {
  readonly lower?: Uint8Array;
  readonly upper?: Uint8Array;
  /** Tables without a version above this revision may be left out. */
  readonly above?: Revision;
  /** Tables that lack this prefix may be left out. Both bounds must then be in the same space. */
  readonly prefix?: RangePrefix | null;
}

export interface PageHint {
  readonly rows: number;
  /** The caller stops earlier when it has read this many bytes. */
  readonly maxBytes?: number;
  readonly isForward: boolean;
}

export interface ScanRange {
  /** The spaces to read (lsm/row-key.ts). No user key may be in two of them. */
  readonly spaces: readonly number[];
  /** User keys in [startKey, endKey); `endKey` null means to the end. */
  readonly startKey: Uint8Array;
  readonly endKey: Uint8Array | null;
  readonly at: Revision;
  /** What the caller expects to read first. With this hint, a thread may read a range that is not cached (pages/). */
  readonly firstPage?: PageHint;
  /** The revision at which expiry is evaluated. Default: `at`. */
  readonly expiryAt?: Revision;
  /** Also shows the tombstones and expired versions that were written after `expiryAt`, which must be set. */
  readonly showsLaterAbsent?: boolean;
  /**
   * Lets a scan of index rows skip spaces. All rows in the range must have this prefix, and it must be one of the
   * prefixes that lsm/table/index-prefixes.ts lists.
   */
  readonly indexPrefix?: Uint8Array | undefined;
}

/** False for a node's own work, such as an index build, which reads a range once and gains nothing from caches. */
export function isUserScan({ spaces, expiryAt }: ScanRange): boolean {
  return expiryAt === undefined && spaces.every(isScannedByUsers);
}

/**
 * Adds a cursor for each table that may have rows in the bounds, newest first. The cursors may also
 * show rows outside of them.
 */
export function openTables(levels: readonly (readonly OpenTable[])[], bounds: RowBounds, cursors: Cursor[]): void {
  for (let level = 0; level < levels.length; level++) {
    const tables = levels[level]!;
    if (tables.length === 0) continue;
    if (level === 0) {
      for (const table of tables) {
        if (mayHaveRows(table, bounds)) cursors.push(new TableCursor(table.reader));
      }
      continue;
    }
    const first = firstAtOrAfter(tables, bounds.lower ?? NO_BYTES);
    let end = first;
    while (end < tables.length && touches(tables[end]!, bounds)) end++;
    if (end === first + 1) {
      if (passesFilters(tables[first]!, bounds)) cursors.push(new TableCursor(tables[first]!.reader));
    } else if (end > first) {
      const within = tables.slice(first, end).filter((table) => passesFilters(table, bounds));
      if (within.length > 0) cursors.push(new LevelCursor(within.map(({ reader }) => reader)));
    }
  }
}

/**
 * Merges what `open` gives for each space of the range. The sources of all spaces share one heap,
 * because a merge and a visible cursor for each partition would make short scans slower.
 */
export function mergeSpaces(
  { spaces, startKey, endKey }: ScanRange,
  open: (bounds: RowBounds, cursors: Cursor[]) => void,
): UserKeyMerge {
  const children: Cursor[] = [];
  /** The space of each child. */
  const owners: number[] = [];
  // The row keys of the bounds, rewritten for each space.
  const lower = makeRowKey(0, startKey);
  const upper = makeRowKey(0, endKey ?? NO_BYTES);
  const bounds = { lower, upper, prefix: RangePrefix.of(startKey, endKey) };
  for (const space of spaces) {
    writeSpace(lower, 0, space);
    writeSpace(upper, 0, endKey === null ? space + 1 : space);
    open(bounds, children);
    while (owners.length < children.length) owners.push(space);
  }
  return new UserKeyMerge(children, owners, startKey, endKey);
}

/** The index of the first table whose last row is at or after `lower`. */
export function firstAtOrAfter(tables: readonly OpenTable[], lower: Uint8Array): number {
  return binarySearch(tables.length, (i) => compareBytes(tables[i]!.file.largestRow, lower) < 0);
}

/** False if a scan of the bounds can skip the table. */
export function mayHaveRows(table: OpenTable, bounds: RowBounds): boolean {
  return touches(table, bounds) && passesFilters(table, bounds);
}

function passesFilters({ file, reader }: OpenTable, { lower, above, prefix }: RowBounds): boolean {
  if (above !== undefined && file.largestRevision <= above) return false;
  return prefix?.mayBeIn(reader.meta, readSpace(lower!, 0)) ?? true;
}

function touches({ file }: OpenTable, { lower, upper }: RowBounds): boolean {
  if (lower !== undefined && compareBytes(file.largestRow, lower) < 0) return false;
  return upper === undefined || compareBytes(file.smallestRow, upper) < 0;
}
