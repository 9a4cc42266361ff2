import { compareBytes, equalRanges } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import { NO_DIRECTORY_KEYS } from '../../../encoding/codec/keyring.ts';
import { DEFAULT_ENGINE_TABLE_OPTIONS, MAX_TARGET_TABLE_SIZE_BYTES } from '../../../storage/engine/engine-options.ts';
import { SyncBlockSource } from '../../../storage/engine/jobs/sync-block-source.ts';
import type { TableWriter } from '../../../storage/engine/jobs/table-writer.ts';
import { MergingCursor } from '../../../storage/lsm/cursors/merging-cursor.ts';
import { TableCursor } from '../../../storage/lsm/cursors/table-cursor.ts';
import { recordHeaderBytes, writeRecordHeader } from '../../../storage/lsm/record.ts';
import { EXPIRIES, readSpace, SPACE_BYTES, spaceOf, writeSpace } from '../../../storage/lsm/row-key.ts';
import type { TableFile } from '../../../storage/lsm/version/table-file.ts';
import { EXPIRY_KEY_BYTES, readExpiryKey, writeExpiryKey } from '../../../database/commands/expiry-rows.ts';
import { hashKey } from '../../../database/commands/key.ts';
import type { NewTables } from './new-tables.ts';

const ROW_KEY_BYTES = SPACE_BYTES + EXPIRY_KEY_BYTES;
/** The bytes of an expiry row beside the user's key. */
export const EXPIRY_ROW_BYTES = ROW_KEY_BYTES + recordHeaderBytes(true, 0);
/** What V8 needs for a Buffer. */
const OBJECT_BYTES = 112;
/** A merge holds one block of each run, and its index. */
const RUN_OPTIONS = { blockSizeBytes: 32 * 1024, bloomBitsPerRow: 0 };

/**
 * Makes the expiry rows (commands/expiry-rows.ts) that format 1 lacks. Values come in the order of their
 * keys, and the rows are needed in the order of expiry. So this is an external merge sort: sorted runs
 * go to temporary tables, and one pass merges them.
 */
export class ExpirySorter {
  readonly #tables: NewTables;
  readonly #partitions: number;
  readonly #runBytes: number;
  /** Each is a row key and its record. */
  #rows: Uint8Array[] = [];
  #bytes = 0;
  readonly #runs: number[] = [];

  constructor(tables: NewTables, partitions: number, runBytes: number) {
    this.#tables = tables;
    this.#partitions = partitions;
    this.#runBytes = runBytes;
  }

  /** `writeRun` is due. */
  get isFull(): boolean {
    return this.#bytes >= this.#runBytes;
  }

  /** Takes a version of a user's key. Those whose expiry no watch can ask for need no row. */
  add(replicaId: number, key: Uint8Array, revision: Revision, expiresAt: Revision): void {
    const { historyFloor, liveReplicas } = this.#tables.version;
    if (expiresAt <= revision || expiresAt < historyFloor || !liveReplicas.has(replicaId)) return;
    const row = Buffer.allocUnsafe(EXPIRY_ROW_BYTES + key.length);
    writeSpace(row, 0, spaceOf(replicaId, EXPIRIES));
    writeExpiryKey(row.subarray(SPACE_BYTES), hashKey(key, this.#partitions), expiresAt, revision);
    row.set(key, writeRecordHeader(row, ROW_KEY_BYTES, expiresAt, ''));
    this.#rows.push(row);
    this.#bytes += row.length + OBJECT_BYTES;
  }

  async writeRun(): Promise<void> {
    if (this.#rows.length === 0) return;
    const writer = await this.#tables.create(RUN_OPTIONS);
    let last: Uint8Array | null = null;
    for (const row of this.#rows.sort(compareBytes)) {
      // After a replay of the log, two tables may have the same version.
      if (last !== null && equalRanges(last, 0, row, 0, ROW_KEY_BYTES)) continue;
      const { written } = readExpiryKey(row, SPACE_BYTES);
      writer.builder.add(row, 0, ROW_KEY_BYTES, written, row, ROW_KEY_BYTES, row.length - ROW_KEY_BYTES);
      last = row;
    }
    this.#runs.push(this.#tables.finish(writer).fileNumber);
    this.#rows = [];
    this.#bytes = 0;
  }

  /** Returns all rows, in tables that each have those of one replica only. */
  async finish(): Promise<TableFile[]> {
    await this.writeRun();
    const tables = this.#tables;
    const source = new SyncBlockSource(tables.disk, NO_DIRECTORY_KEYS);
    const merged: TableFile[] = [];
    try {
      const row = new MergingCursor(this.#runs.map((run) => new TableCursor(source.open(tables.pathOf(run), run))));
      for (row.seekToFirst(); row.valid;) {
        const writer = await tables.create(DEFAULT_ENGINE_TABLE_OPTIONS);
        copySpace(row, writer);
        merged.push(tables.finish(writer));
      }
    } finally {
      source.close();
    }
    for (const run of this.#runs) tables.disk.remove(tables.pathOf(run));
    return merged;
  }
}

/** Copies rows until their space ends or the table is full. */
function copySpace(row: MergingCursor, { builder }: TableWriter): void {
  const space = readSpace(row.key, row.keyStart);
  do {
    builder.add(row.key, row.keyStart, row.keyLength, row.revision, row.value, row.valueStart, row.valueLength);
    row.next();
  } while (row.valid && readSpace(row.key, row.keyStart) === space && builder.rawBytes < MAX_TARGET_TABLE_SIZE_BYTES);
}
