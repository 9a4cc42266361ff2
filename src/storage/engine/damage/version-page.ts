// A repair asks an intact replica for the versions in the key range of a hole, one page at a time. A page carries its
// own end position and history floor, so any replica can send the next page.

import { compareRanges } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Clock } from '../../../ports/clock.ts';
import { Slice } from '../../../ports/slice.ts';
import type { Cursor } from '../../lsm/cursor.ts';
import { isAbsentAt } from '../../lsm/record.ts';
import { hasHistory, isShortLived, readSpace, REPLICA_ID_BYTES, rowOfReplica } from '../../lsm/row-key.ts';
import type { RowBounds } from '../range-cursors.ts';
import { ChunkWriter } from '../snapshot/chunk-format.ts';
import { isCorruption } from './read-errors.ts';

const PAGE_BYTES = 256 * 1024;
/** A page also ends after this time, because most versions in its range may be garbage. */
const MAX_PAGE_MS = 500;

/** A place in the order of versions. Keys are row keys without the replica id, which differs between nodes. */
export interface VersionPosition {
  readonly key: Uint8Array;
  /** LATEST is before all versions of the row, and 0 is after them. */
  readonly revision: Revision;
}

export interface VersionRange {
  /** Both bounds are exclusive. */
  readonly after: VersionPosition;
  readonly endKey: Uint8Array;
  /** Newer versions are left out. */
  readonly maxRevision: Revision;
  /** The asking node serves no read below this revision. */
  readonly floor: Revision;
}

export interface VersionPage {
  /**
   * One chunk of a snapshot, with the versions of each row down to its base version. A base version that is a tombstone
   * or has expired is left out. Such a tombstone may come from a patch, and its revision then suits only this node.
   */
  readonly chunk: Uint8Array;
  /** The page is complete for reads at or above this revision. */
  readonly floor: Revision;
  /** The page covers the range up to and including this position. Null: it covers the rest of the range. */
  readonly last: VersionPosition | null;
}

export interface VersionStore {
  readonly history: { readonly keptFrom: Revision };
  cursor(bounds: RowBounds): Cursor;
}

/**
 * Whether this version hides all older versions of the row from reads at or above the floor. The newest version that
 * does so is the row's *base version*.
 */
export function hidesOlderVersions(row: Uint8Array, revision: Revision, floor: Revision): boolean {
  return revision <= floor || !hasHistory(row, 0) || isShortLived(readSpace(row, 0));
}

/** Moves the cursor to the first version after the position. */
export async function seekAfter(cursor: Cursor, row: Uint8Array, revision: Revision): Promise<void> {
  while (!cursor.seek(row, revision)) await cursor.load();
  if (!cursor.valid || cursor.revision !== revision || compareRow(cursor, row) !== 0) return;
  while (!cursor.next()) await cursor.load();
}

export function compareRow({ key, keyStart, keyLength }: Cursor, row: Uint8Array): number {
  return compareRanges(key, keyStart, keyLength, row, 0, row.length);
}

/** Reads the first page of the range. If this replica has a hole too, the page ends before the hole. */
export async function readVersionPage(
  store: VersionStore,
  clock: Clock,
  replicaId: number,
  { after, endKey, maxRevision, floor: minFloor }: VersionRange,
  pageBytes: number = PAGE_BYTES,
): Promise<VersionPage> {
  const floor = Math.max(minFloor, store.history.keptFrom);
  const upper = rowOfReplica(replicaId, endKey);
  const writer = new ChunkWriter(pageBytes);
  const slice = new Slice(clock);
  const deadlineMs = slice.startedMs + MAX_PAGE_MS;
  let row = rowOfReplica(replicaId, after.key);
  let { revision } = after;
  let hasAdvanced = false;
  const partialPage = (): VersionPage => ({
    chunk: writer.seal(true),
    floor,
    last: { key: row.subarray(REPLICA_ID_BYTES), revision },
  });
  const cursor = store.cursor({ lower: row, upper });
  try {
    await seekAfter(cursor, row, revision);
    while (cursor.valid && compareRow(cursor, upper) < 0) {
      const { key, keyStart, keyLength, value, valueStart, valueLength } = cursor;
      if (!writer.hasRoom(keyLength, valueLength)) return partialPage();
      if (compareRow(cursor, row) !== 0) row = Uint8Array.from(key.subarray(keyStart, keyStart + keyLength));
      revision = cursor.revision;
      hasAdvanced = true;
      if (revision <= maxRevision) {
        const isBase = hidesOlderVersions(row, revision, floor);
        if (!isBase || !isAbsentAt(value, valueStart, floor)) {
          const length = keyLength - REPLICA_ID_BYTES;
          writer.add(row, REPLICA_ID_BYTES, length, false, revision, value, valueStart, valueLength);
        }
        if (isBase) revision = 0;
      }
      if (slice.isOver) await slice.turn();
      if (slice.startedMs > deadlineMs) return partialPage();
      while (!cursor.next()) await cursor.load();
      if (revision === 0 && cursor.valid && compareRow(cursor, row) === 0) await seekAfter(cursor, row, 0);
    }
    return { chunk: writer.seal(true), floor, last: null };
  } catch (error) {
    if (hasAdvanced && isCorruption(error)) return partialPage();
    throw error;
  } finally {
    cursor.close();
  }
}
