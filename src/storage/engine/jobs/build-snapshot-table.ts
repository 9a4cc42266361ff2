import { compareRanges } from '../../../base/bytes.ts';
import { CorruptionError } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import type { DirectoryKeys } from '../../../encoding/codec/keyring.ts';
import { MAX_ROW_KEY_BYTES, REPLICA_ID_BYTES, replicaStart } from '../../lsm/row-key.ts';
import type { TableOptions } from '../../lsm/table/table-builder.ts';
import type { TableFile } from '../../lsm/version/table-file.ts';
import type { SyncDisk } from '../../../ports/disk.ts';
import type { Random } from '../../../ports/random.ts';
import { ChunkReader } from '../snapshot/chunk-format.ts';
import { STEP_BYTES } from './steps.ts';
import { TableWriter } from './table-writer.ts';

export interface BuildSnapshotTableInput {
  /** Chunks of a snapshot, one after the other. Their checksums were checked. */
  readonly buffer: SharedArrayBuffer;
  readonly byteLength: number;
  /** The replica that gets the rows. */
  readonly replicaId: number;
  readonly fileNumber: number;
  readonly path: string;
  readonly table: Partial<TableOptions>;
  readonly keys: DirectoryKeys;
}

export interface BuildSnapshotTableOutput {
  /** Written, but not synced. */
  readonly table: TableFile;
  /**
   * The revisions of the first and the last entry. The first row may begin in the table before, the
   * last one may go on in the table after.
   */
  readonly firstRevision: Revision;
  readonly lastRevision: Revision;
}

/**
 * Writes the entries of the chunks, at least one, as a table. CorruptionError when they are
 * malformed or out of order. Yields now and then, see jobs.ts.
 */
export function* snapshotTableSteps(
  disk: SyncDisk,
  random: Random,
  input: BuildSnapshotTableInput,
): Generator<void, BuildSnapshotTableOutput> {
  const reader = new ChunkReader(new Uint8Array(input.buffer, 0, input.byteLength));
  const row = new Uint8Array(MAX_ROW_KEY_BYTES);
  row.set(replicaStart(input.replicaId));
  let keyLength = 0;
  let firstRevision: Revision = -1;
  let lastRevision: Revision = -1;
  let stepEnd = STEP_BYTES;
  const writer = new TableWriter(disk, input.path, input.fileNumber, input.table, { keys: input.keys, random });
  try {
    while (reader.next()) {
      const { bytes, keyStart, revision } = reader;
      let order = -1;
      if (reader.isNewKey) {
        order = compareRanges(row, REPLICA_ID_BYTES, keyLength, bytes, keyStart, reader.keyLength);
        keyLength = reader.keyLength;
        for (let i = 0; i < keyLength; i++) row[REPLICA_ID_BYTES + i] = bytes[keyStart + i]!;
      } else {
        order = 0;
      }
      if (order > 0 || (order === 0 && revision >= lastRevision)) {
        throw new CorruptionError('snapshot', 'rows ascending and versions descending', 'entries out of order');
      }
      if (firstRevision < 0) firstRevision = revision;
      lastRevision = revision;
      const { recordStart, recordLength } = reader;
      writer.builder.add(row, 0, REPLICA_ID_BYTES + keyLength, revision, bytes, recordStart, recordLength);
      if (writer.builder.rawBytes < stepEnd) continue;
      stepEnd += STEP_BYTES;
      yield;
    }
    return { table: writer.finish(), firstRevision, lastRevision };
  } finally {
    writer.close();
  }
}
