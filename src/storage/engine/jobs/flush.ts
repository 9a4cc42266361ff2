import type { Revision } from '../../../base/times.ts';
import type { DirectoryKeys } from '../../../encoding/codec/keyring.ts';
import { ANY_ROW_MAY_BE_OLDER } from '../../lsm/compaction/older-rows.ts';
import { mergeInto } from '../../lsm/compaction/merge.ts';
import { Memtable } from '../../lsm/memtable/memtable.ts';
import type { TableBuilder, TableOptions } from '../../lsm/table/table-builder.ts';
import type { TableFile } from '../../lsm/version/table-file.ts';
import type { SyncDisk } from '../../../ports/disk.ts';
import { parentDirectory } from '../../../ports/file-io.ts';
import type { Random } from '../../../ports/random.ts';
import { STEP_BYTES } from './steps.ts';
import { TableWriter } from './table-writer.ts';

export interface FlushInput {
  /** The arena of a frozen memtable. */
  readonly buffer: SharedArrayBuffer;
  readonly fileNumber: number;
  readonly path: string;
  /** The file exists, and is overwritten. */
  readonly isPreallocated?: boolean;
  readonly table: Partial<TableOptions>;
  readonly keys: DirectoryKeys;
  /** The durable history floor. Versions that it hides are not written. */
  readonly floor: Revision;
  readonly liveReplicas: readonly number[];
}

export interface FlushOutput {
  /** Null when there was nothing to keep; then there is no file. */
  readonly table: TableFile | null;
}

/**
 * Writes a frozen memtable as one table of level 0, durable with its name when the job ends (rule
 * sync-file-then-directory). Yields now and then, see jobs.ts.
 */
export function* flushSteps(disk: SyncDisk, random: Random, input: FlushInput): Generator<void, FlushOutput> {
  const cursor = Memtable.attach(input.buffer).cursor();
  cursor.seekToFirst();
  const liveReplicas = new Set(input.liveReplicas);
  let writer: TableWriter | null = null;
  const encryption = { keys: input.keys, random };
  const open = (): TableBuilder =>
    (writer ??= new TableWriter(disk, input.path, input.fileNumber, input.table, encryption, input.isPreallocated))
      .builder;
  try {
    yield* mergeInto(cursor, open, {
      floor: input.floor,
      liveReplicas,
      olderRows: ANY_ROW_MAY_BE_OLDER,
      targetBytes: Infinity,
      stepBytes: STEP_BYTES,
      shouldStop: () => false,
    });
    const written = writer as TableWriter | null;
    if (written === null) return { table: null };
    const table = written.finish();
    written.sync();
    disk.syncDirectory(parentDirectory(input.path));
    return { table };
  } finally {
    (writer as TableWriter | null)?.close();
  }
}
