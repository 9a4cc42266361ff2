import { immediateSuccessor } from '../../../base/key-ranges.ts';
import { detour } from '../../../base/failpoints.ts';
import type { Revision } from '../../../base/times.ts';
import type { DirectoryKeys } from '../../../encoding/codec/keyring.ts';
import type { Cursor } from '../../lsm/cursor.ts';
import { LevelCursor } from '../../lsm/cursors/level-cursor.ts';
import { MergingCursor } from '../../lsm/cursors/merging-cursor.ts';
import { TableCursor } from '../../lsm/cursors/table-cursor.ts';
import { mergeInto, type MergeTarget } from '../../lsm/compaction/merge.ts';
import { OlderTables, type RowRange } from '../../lsm/compaction/older-rows.ts';
import { OutsideVersions } from '../../lsm/compaction/outside-versions.ts';
import { LATEST } from '../../lsm/row-key.ts';
import type { TableBuilder, TableOptions } from '../../lsm/table/table-builder.ts';
import { TableReader, type BlockSource } from '../../lsm/table/table-reader.ts';
import type { TableFile } from '../../lsm/version/table-file.ts';
import type { SyncDisk } from '../../../ports/disk.ts';
import type { Random } from '../../../ports/random.ts';
import { RunSource } from './run-source.ts';
import { STEP_BYTES } from './steps.ts';
import { SyncBlockSource, type SharedTable } from './sync-block-source.ts';
import { TableWriter } from './table-writer.ts';

/**
 * A table of the tree comes with its decoded index. If each slice decoded the indexes of all inputs, the time of a
 * compaction would be quadratic in its size. A table that no thread has opened comes with only its name.
 */
export type InputTable = SharedTable | { readonly fileNumber: number; readonly path: string };

export interface MergedTables {
  /** Tables that overlap each other, newest first: level 0. */
  readonly overlapping: readonly InputTable[];
  /** Levels, newest first; the tables of each in row order. */
  readonly sorted: readonly (readonly InputTable[])[];
}

export interface CompactionSliceInput extends MergedTables {
  /** The last row of the slice before; null for the first slice. */
  readonly resumeAfter: Uint8Array | null;
  /** Later rows belong to another subcompaction. Null if there is no such bound. */
  readonly lastRow: Uint8Array | null;
  readonly fileNumber: number;
  readonly path: string;
  /** The file exists, and is overwritten. */
  readonly isPreallocated?: boolean;
  readonly targetBytes: number;
  readonly table: Partial<TableOptions>;
  readonly keys: DirectoryKeys;
  /** The durable history floor. */
  readonly floor: Revision;
  readonly liveReplicas: readonly number[];
  /** Tables below the output, by level. */
  readonly olderRows: readonly (readonly RowRange[])[];
  /** For a purge: all other tables that may have rows of the inputs. */
  readonly outside?: MergedTables;
  /** An Int32 each: the slice ends early when one is above 0. */
  readonly stopFlags: readonly SharedArrayBuffer[];
}

export interface CompactionSliceOutput {
  /** Null when nothing was kept; then there is no file. The end of the file is not synced. */
  readonly table: TableFile | null;
  /** The last row of this slice; null when the compaction is complete. */
  readonly resumeAfter: Uint8Array | null;
}

/**
 * One slice of a compaction: merges the rows after `resumeAfter` into one table. It ends when the
 * table has its target size, the input ends, or a stop flag is set. Slices share only the resume
 * row, so any worker can run the next one, and a worker that dies costs one table.
 *
 * A slice makes a whole table: slices of 4 MB would make small tables (25,000 open files for 100
 * GB) or move the builder's state between threads. A stop flag ends the slice at the next row, so a
 * flush waits only for that row and for the filter and index. Yields now and then, see jobs.ts.
 */
export function* compactionSliceSteps(
  disk: SyncDisk,
  random: Random,
  input: CompactionSliceInput,
): Generator<void, CompactionSliceOutput> {
  let writer: TableWriter | null = null;
  const encryption = { keys: input.keys, random };
  const open = (): TableBuilder =>
    (writer ??= new TableWriter(disk, input.path, input.fileNumber, input.table, encryption, input.isPreallocated))
      .builder;
  try {
    const resumeAfter = yield* mergeSliceSteps(disk, input, open, false);
    return { table: (writer as TableWriter | null)?.finish() ?? null, resumeAfter };
  } finally {
    (writer as TableWriter | null)?.close();
  }
}

type MergeInput = Omit<CompactionSliceInput, 'fileNumber' | 'path'>;

/**
 * Adds the versions of one slice to a target. Returns the slice's last row, or null at the end of the input. Without
 * `expandsValues`, the target gets compressed records as they are.
 */
export function* mergeSliceSteps(
  disk: SyncDisk,
  input: MergeInput,
  openTarget: () => MergeTarget,
  expandsValues = true,
): Generator<void, Uint8Array | null> {
  const stopFlags = input.stopFlags.map((buffer) => new Int32Array(buffer));
  const isTold = (): boolean => detour('engine-slice-ended') || stopFlags.some((flag) => Atomics.load(flag, 0) > 0);
  using source = new SyncBlockSource(disk, input.keys);
  const liveReplicas = new Set(input.liveReplicas);
  const olderRows = new OlderTables(input.olderRows);
  const cursor = openInputs(source, input, () => new RunSource(source, expandsValues));
  if (input.resumeAfter === null) cursor.seekToFirst();
  else cursor.seek(immediateSuccessor(input.resumeAfter), LATEST);
  const { floor, targetBytes, lastRow } = input;
  const outside = input.outside && new OutsideVersions(openInputs(source, input.outside), floor);
  const options = {
    floor,
    liveReplicas,
    olderRows,
    outside,
    targetBytes,
    lastRow,
    stepBytes: STEP_BYTES,
    shouldStop: isTold,
  };
  return (yield* mergeInto(cursor, openTarget, options)).resumeAfter;
}

/** `sourceOfRun` is called for each table of level 0, and for each other level. */
export function openInputs(
  files: SyncBlockSource,
  input: MergedTables,
  sourceOfRun = (): BlockSource => files,
): Cursor {
  const openRun = (tables: readonly InputTable[]): TableReader[] => {
    const source = sourceOfRun();
    return tables.map((table) => {
      const { meta } = 'index' in table ? files.attach(table) : files.open(table.path, table.fileNumber);
      return new TableReader(meta, source);
    });
  };
  return new MergingCursor([
    ...input.overlapping.map((table) => new TableCursor(openRun([table])[0]!)),
    ...input.sorted.map((level) => new LevelCursor(openRun(level))),
  ]);
}
