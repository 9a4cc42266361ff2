import { bugPlanted } from '../../../base/mutations.ts';
import { TableWriter } from '../../../storage/engine/jobs/table-writer.ts';
import type { Manifest } from '../../../storage/engine/manifest/manifest.ts';
import { tableName } from '../../../storage/engine/tree/table-name.ts';
import type { TableOptions } from '../../../storage/lsm/table/table-builder.ts';
import type { TableFile } from '../../../storage/lsm/version/table-file.ts';
import { applyEdit, type Version } from '../../../storage/lsm/version/version.ts';
import type { SyncDisk } from '../../../ports/disk.ts';

const RESERVED_AT_ONCE = 64;

/**
 * Makes table files beside those of format 1. The manifest reserves their numbers and does not name
 * them, so every release takes them for the leftovers of a compaction and removes them at its start.
 */
export class NewTables {
  readonly disk: SyncDisk;
  readonly directory: string;
  /** The old tree, with the numbers that are reserved so far. */
  version: Version;
  readonly #manifest: Manifest;
  #nextNumber: number;
  readonly #open = new Set<TableWriter>();

  constructor(disk: SyncDisk, directory: string, manifest: Manifest, version: Version) {
    this.disk = disk;
    this.directory = directory;
    this.version = version;
    this.#manifest = manifest;
    this.#nextNumber = version.nextFileNumber;
  }

  pathOf(fileNumber: number): string {
    return `${this.directory}/${tableName(fileNumber)}`;
  }

  /** The numbers rise from call to call. */
  async create(options: Partial<TableOptions>): Promise<TableWriter> {
    if (this.#nextNumber === this.version.nextFileNumber) {
      const edit = { nextFileNumber: this.#nextNumber + RESERVED_AT_ONCE };
      const after = applyEdit(this.version, edit);
      await this.#manifest.append(edit, after);
      this.version = after;
    }
    const fileNumber = this.#nextNumber++;
    const writer = new TableWriter(this.disk, this.pathOf(fileNumber), fileNumber, options, null);
    this.#open.add(writer);
    return writer;
  }

  /** Completes, syncs and closes the file. */
  finish(writer: TableWriter): TableFile {
    const table = writer.finish();
    if (!bugPlanted('upgrade-tables-unsynced')) writer.sync();
    this.#open.delete(writer);
    writer.close();
    return table;
  }

  /** Closes the files that an error has left open. */
  close(): void {
    for (const writer of this.#open) writer.close();
    this.#open.clear();
  }
}
