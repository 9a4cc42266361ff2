import type { ClockSteps } from '../../base/clock-steps.ts';
import type { DirectoryKeys } from '../../encoding/codec/keyring.ts';
import type { Cursor } from '../lsm/cursor.ts';
import { VisibleCursor } from '../lsm/cursors/visible-cursor.ts';
import { RowListCursor, type RowList } from '../lsm/memtable/row-list.ts';
import type { LentBlocks } from './cache/lent-blocks.ts';
import type { DamageNote } from './damage/read-errors.ts';
import type { SyncBlockSource, SharedTable } from './jobs/sync-block-source.ts';
import { mayHaveRows, mergeSpaces, openTables, type ScanRange } from './range-cursors.ts';
import type { OpenTable } from './tree/table-store.ts';

/** A scan for another thread. */
export interface SharedScan {
  /** May end earlier than the requested range. */
  readonly range: ScanRange;
  /** The rows of each memtable, newest first. */
  readonly memtables: readonly RowList[];
  /** The tables of each level. */
  readonly tables: readonly (readonly SharedTable[])[];
  /** The encryption keys of these tables. */
  readonly keys: DirectoryKeys;
  readonly clockSteps: ClockSteps;
}

export function shareTable(table: OpenTable, path: string, note: DamageNote, lent?: LentBlocks): SharedTable {
  const { meta, keyId } = table.reader;
  const { properties, index, filter } = meta;
  return { file: table.file, path, keyId, properties, index: index.arrays, filter, note, lent };
}

/**
 * Returns a function that opens an unpositioned cursor over the live keys in some of the scan's spaces. Opening a
 * cursor invalidates the previous cursor.
 */
export function attachSharedScan(
  source: SyncBlockSource,
  { range, memtables, tables }: SharedScan,
): (spaces: readonly number[]) => Cursor {
  const levels = tables.map((level) => level.map((table) => ({ file: table.file, reader: source.attach(table) })));
  const { at, expiryAt = at } = range;
  const allTables = levels.flat();
  return (spaces) => {
    source.forgetAhead();
    const merge = mergeSpaces({ ...range, spaces }, (bounds, cursors) => {
      for (const rows of memtables) cursors.push(new RowListCursor(rows));
      for (const table of allTables) {
        if (mayHaveRows(table, bounds)) source.readAhead(table.reader, bounds.lower!, bounds.upper!);
      }
      openTables(levels, bounds, cursors);
    });
    return new VisibleCursor(merge, { atRevision: at, expiryAt });
  };
}
