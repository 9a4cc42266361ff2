import { NO_BYTES } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { SyncDisk } from '../../../ports/disk.ts';
import type { Random } from '../../../ports/random.ts';
import type { MergeTarget } from '../../lsm/compaction/merge.ts';
import { MAX_ROW_KEY_BYTES, REPLICA_ID_BYTES, SPACE_BYTES, spaceOf, writeSpace } from '../../lsm/row-key.ts';
import type { TableFile } from '../../lsm/version/table-file.ts';
import { mergeSliceSteps, type CompactionSliceInput } from './compaction-slice.ts';
import { TableWriter } from './table-writer.ts';

/** Results of `RowRouter.childOf`. */
export const ALL_CHILDREN = -1;
export const NO_CHILD = -2;

/** One version of a row. Its key, without the space, is `key[keyStart .. keyStart + keyLength)`. */
export interface RoutedRow {
  readonly namespace: number;
  readonly key: Uint8Array;
  readonly keyStart: number;
  readonly keyLength: number;
  readonly value: Uint8Array;
  readonly valueStart: number;
  readonly valueLength: number;
}

/** Divides the rows of one partition among its children. */
export interface RowRouter {
  /** The partition that gets this version, ALL_CHILDREN or NO_CHILD. */
  childOf(row: RoutedRow): number;
  /** Changes a copy of the row's key, which begins at `start`, for this partition. The order of keys stays the same. */
  renumber(row: RoutedRow, copy: Uint8Array, start: number, partition: number): void;
}

export interface SplitOutput {
  readonly replicaId: number;
  readonly fileNumber: number;
  readonly path: string;
}

export interface SplitSliceInput extends Omit<CompactionSliceInput, 'fileNumber' | 'path'> {
  /** The partition of `outputs[0]`. The other outputs are for the following partitions. */
  readonly firstPartition: number;
  readonly outputs: readonly SplitOutput[];
}

export interface SplitSliceOutput {
  /** One table for each output that got a row. The ends of the files are not synced. */
  readonly tables: readonly TableFile[];
  /** The last row of this slice; null when the replica is complete. */
  readonly resumeAfter: Uint8Array | null;
}

/** Merges a slice of a replica as a compaction does, and writes its rows into one table for each child. */
export function* splitSliceSteps(
  disk: SyncDisk,
  random: Random,
  input: SplitSliceInput,
  router: RowRouter,
): Generator<void, SplitSliceOutput> {
  const target = new ChildWriters(input, router, ({ path, fileNumber }) => {
    return new TableWriter(disk, path, fileNumber, input.table, { keys: input.keys, random });
  });
  try {
    const resumeAfter = yield* mergeSliceSteps(disk, input, () => target);
    return { tables: target.writers.flatMap((writer) => writer?.finish() ?? []), resumeAfter };
  } finally {
    for (const writer of target.writers) writer?.close();
  }
}

class ChildWriters implements MergeTarget, RoutedRow {
  estimatedBytes = 0;
  namespace = 0;
  key: Uint8Array = NO_BYTES;
  keyStart = 0;
  keyLength = 0;
  value: Uint8Array = NO_BYTES;
  valueStart = 0;
  valueLength = 0;
  /** By output. Null until the output gets its first row. */
  readonly writers: (TableWriter | null)[];
  readonly #input: SplitSliceInput;
  readonly #router: RowRouter;
  readonly #open: (output: SplitOutput) => TableWriter;
  readonly #rowKey = new Uint8Array(MAX_ROW_KEY_BYTES);

  constructor(input: SplitSliceInput, router: RowRouter, open: (output: SplitOutput) => TableWriter) {
    this.writers = input.outputs.map(() => null);
    this.#input = input;
    this.#router = router;
    this.#open = open;
  }

  add(
    rowKey: Uint8Array,
    rowStart: number,
    rowLength: number,
    revision: Revision,
    record: Uint8Array,
    recordStart: number,
    recordLength: number,
  ): void {
    this.namespace = rowKey[rowStart + REPLICA_ID_BYTES]!;
    this.key = rowKey;
    this.keyStart = rowStart + SPACE_BYTES;
    this.keyLength = rowLength - SPACE_BYTES;
    this.value = record;
    this.valueStart = recordStart;
    this.valueLength = recordLength;
    const child = this.#router.childOf(this);
    const output = child - this.#input.firstPartition;
    if (child === ALL_CHILDREN) for (let i = 0; i < this.writers.length; i++) this.#write(i, revision);
    else if (output >= 0 && output < this.writers.length) this.#write(output, revision);
  }

  #write(output: number, revision: Revision): void {
    const { outputs, firstPartition } = this.#input;
    const { key, keyStart, keyLength } = this;
    const rowKey = this.#rowKey;
    writeSpace(rowKey, 0, spaceOf(outputs[output]!.replicaId, this.namespace));
    for (let i = 0; i < keyLength; i++) rowKey[SPACE_BYTES + i] = key[keyStart + i]!;
    this.#router.renumber(this, rowKey, SPACE_BYTES, firstPartition + output);
    const { builder } = (this.writers[output] ??= this.#open(outputs[output]!));
    const bytesBefore = builder.estimatedBytes;
    builder.add(rowKey, 0, SPACE_BYTES + keyLength, revision, this.value, this.valueStart, this.valueLength);
    this.estimatedBytes += builder.estimatedBytes - bytesBefore;
  }
}
