import { REVISION_TRAILER_BYTES } from '../../lsm/row-key.ts';
import type { TableEncryption } from '../../lsm/table/block-codec.ts';
import { TableBuilder, type FinishedTable, type TableOptions } from '../../lsm/table/table-builder.ts';
import type { TableFile } from '../../lsm/version/table-file.ts';
import type { SyncDisk, SyncFile } from '../../../ports/disk.ts';
import { writeFullySync } from '../../../ports/file-io.ts';

/** The writer gathers pieces, so that a system call writes this much at once. */
const WRITE_BYTES = 256 * 1024;
/**
 * The writer syncs after this many bytes. Otherwise the system would send whole tables to the device at once, and block
 * reads and syncs of the log would wait behind them for hundreds of milliseconds.
 */
export const BYTES_PER_SYNC: number = 1024 * 1024;

/** Writes a table file in a worker. `finish` does not sync the end of the file. */
export class TableWriter {
  readonly builder: TableBuilder;
  readonly #file: SyncFile;
  readonly #fileNumber: number;
  readonly #isPreallocated: boolean;
  readonly #buffer = new Uint8Array(WRITE_BYTES);
  #buffered = 0;
  #written = 0;
  #synced = 0;

  constructor(
    disk: SyncDisk,
    path: string,
    fileNumber: number,
    options: Partial<TableOptions>,
    encryption: TableEncryption | null,
    isPreallocated = false,
  ) {
    this.#isPreallocated = isPreallocated;
    this.#fileNumber = fileNumber;
    this.#file = disk.open(path, isPreallocated ? 'write' : 'create');
    this.builder = new TableBuilder(fileNumber, options, encryption, (bytes) => this.#take(bytes));
  }

  /** Writes what is left. The table must have an entry. */
  finish(): TableFile {
    const finished = this.builder.finish();
    this.#writeBuffer();
    if (this.#isPreallocated) this.#file.truncate(this.#written);
    return describe(this.#fileNumber, finished);
  }

  sync(): void {
    this.#file.sync();
    this.#synced = this.#written;
  }

  close(): void {
    this.#file.close();
  }

  #take(bytes: Uint8Array): void {
    if (this.#buffered + bytes.length > WRITE_BYTES) this.#writeBuffer();
    if (bytes.length >= WRITE_BYTES) {
      this.#write(bytes);
      return;
    }
    this.#buffer.set(bytes, this.#buffered);
    this.#buffered += bytes.length;
  }

  #writeBuffer(): void {
    if (this.#buffered > 0) this.#write(this.#buffer.subarray(0, this.#buffered));
    this.#buffered = 0;
  }

  #write(bytes: Uint8Array): void {
    writeFullySync(this.#file, bytes, this.#written);
    this.#written += bytes.length;
    if (this.#written - this.#synced >= BYTES_PER_SYNC) this.sync();
  }
}

function describe(fileNumber: number, table: FinishedTable): TableFile {
  return {
    fileNumber,
    sizeBytes: table.sizeBytes,
    entryCount: table.entryCount,
    smallestRow: table.smallest.slice(0, table.smallest.length - REVISION_TRAILER_BYTES),
    largestRow: table.largest.slice(0, table.largest.length - REVISION_TRAILER_BYTES),
    smallestRevision: table.minRevision,
    largestRevision: table.maxRevision,
  };
}
