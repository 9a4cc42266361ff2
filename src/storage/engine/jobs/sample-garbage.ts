import type { Cursor } from '../../lsm/cursor.ts';
import { NO_VERSION, OutsideVersions } from '../../lsm/compaction/outside-versions.ts';
import { TableCursor } from '../../lsm/cursors/table-cursor.ts';
import { isAbsentAt } from '../../lsm/record.ts';
import { readReplicaId } from '../../lsm/row-key.ts';
import type { TableIndex } from '../../lsm/table/table-index.ts';
import type { SyncDisk } from '../../../ports/disk.ts';
import { openInputs, type CompactionSliceInput, type MergedTables } from './compaction-slice.ts';
import { SyncBlockSource, type SharedTable } from './sync-block-source.ts';

export interface SampleGarbageInput extends Pick<CompactionSliceInput, 'keys' | 'floor' | 'liveReplicas'> {
  readonly table: SharedTable;
  /** All other tables that may have rows of this table. */
  readonly outside: MergedTables;
}

const SAMPLES = 64;
/** Jitters the samples, to avoid aliasing with entries of equal size. */
export const GOLDEN_RATIO = 0.618_033_988_75;

/** Estimates the share of a table's bytes that a purge would drop, from 0 to 1. */
export function sampleGarbage(disk: SyncDisk, input: SampleGarbageInput): number {
  const { floor, liveReplicas } = input;
  using source = new SyncBlockSource(disk, input.keys);
  const reader = source.attach(input.table);
  const { index } = reader.meta;
  const [sample, inside, outside] = [
    new TableCursor(reader),
    new TableCursor(reader),
    openInputs(source, input.outside),
  ];
  let garbageCount = 0;
  for (let i = 0; i < SAMPLES; i++) {
    seekToOffset(sample, index, ((i + ((i * GOLDEN_RATIO) % 1)) / SAMPLES) * index.dataBytes);
    const { key, keyStart, keyLength, revision } = sample;
    const here = new OutsideVersions(inside, floor).revisionOf(key, keyStart, keyLength);
    const elsewhere = new OutsideVersions(outside, floor).revisionOf(key, keyStart, keyLength);
    const isSuperseded = Math.max(here, elsewhere) > revision;
    const hidesNothing =
      here === revision && elsewhere === NO_VERSION && isAbsentAt(sample.value, sample.valueStart, floor);
    if (isSuperseded || hidesNothing || !liveReplicas.includes(readReplicaId(key, keyStart))) garbageCount++;
  }
  return garbageCount / SAMPLES;
}

/** Moves the cursor to an entry near this offset of the file. */
function seekToOffset(cursor: Cursor, index: TableIndex, offset: number): void {
  const { offsets, separators } = index.arrays;
  const block = offsets.findLastIndex((start) => start <= offset);
  const separator = separators.keys.slice(separators.keyEnds[block - 1] ?? 0, separators.keyEnds[block]);
  const seekToBlock = (): boolean => cursor.seek(separator, separators.revisions[block]!);
  seekToBlock();
  for (let at = offsets[block]!; cursor.valid; cursor.next()) {
    at += cursor.keyLength + cursor.valueLength;
    if (at > offset) return;
  }
  seekToBlock();
}
