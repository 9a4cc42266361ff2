import { compareBytes } from '../../../base/bytes.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Revision } from '../../../base/times.ts';
import type { TimeSlice } from '../../../ports/slice.ts';
import type { Cursor } from '../../lsm/cursor.ts';
import { isAbsentAt, TOMBSTONE_RECORD } from '../../lsm/record.ts';
import { LATEST, REPLICA_ID_BYTES, rowOfReplica } from '../../lsm/row-key.ts';
import { ChunkReader, ChunkWriter, readChunkHeader } from '../snapshot/chunk-format.ts';
import type { ReplicaImporter } from '../snapshot/replica-importer.ts';
import { compareRow, hidesOlderVersions, seekAfter, type VersionPage, type VersionRange } from './version-page.ts';

const CHUNK_BYTES = 256 * 1024;

/**
 * Writes the *patch* of one replica: the versions that take the place of a table's holes (rule patches-equal-holes).
 *
 * The other replica's versions alone are not enough. The hole may have had a tombstone below the history floor, which
 * no page contains, while an older table on this node still has the deleted version. So each page is merged with the
 * older tables, and a row whose base version is only in those tables gets a tombstone. The revision of the deletion is
 * unknown, so the tombstone gets the lowest revision that hides the deleted version.
 *
 * A patch may repeat versions that other tables have. That is harmless, because a patch skips no version of a row:
 * a read that finds a version in the patch has no newer version to miss in an older table.
 */
export class PatchBuilder {
  readonly #importer: ReplicaImporter;
  /** The lowest revision in the damaged table. */
  readonly #minRevision: Revision;
  readonly #slice: TimeSlice;
  readonly #writer = new ChunkWriter(CHUNK_BYTES);
  /** The row and revision of the last version that was examined, on either side. */
  #row: Uint8Array = new Uint8Array(0);
  #revision: Revision = LATEST;
  #isRowWritten = false;

  constructor(importer: ReplicaImporter, minRevision: Revision, slice: TimeSlice) {
    this.#importer = importer;
    this.#minRevision = minRevision;
    this.#slice = slice;
  }

  /** Adds the page that was read for the range. `older` merges the tables that are older than the damaged table. */
  async addPage(range: VersionRange, page: VersionPage, older: Cursor): Promise<void> {
    const { replicaId } = this.#importer;
    const addOlderBefore = async (row: Uint8Array, revision: Revision): Promise<void> => {
      while (older.valid && (compareRow(older, row) || revision - older.revision) < 0) {
        await this.#addOlder(older, range.maxRevision, page.floor);
        if (this.#slice.step()) await this.#slice.turn();
        while (!older.next()) await older.load();
      }
    };
    readChunkHeader(page.chunk, 0, 0);
    await seekAfter(older, rowOfReplica(replicaId, range.after.key), range.after.revision);
    const received = new ChunkReader(page.chunk);
    while (received.next()) {
      const { bytes, keyStart, keyLength, revision, recordStart, recordLength } = received;
      const row = rowOfReplica(replicaId, bytes.subarray(keyStart, keyStart + keyLength));
      await addOlderBefore(row, revision);
      await this.#addReceived(row, revision, bytes.subarray(recordStart, recordStart + recordLength), page.floor);
      if (this.#slice.step()) await this.#slice.turn();
    }
    const { last } = page;
    if (last === null) await addOlderBefore(rowOfReplica(replicaId, range.endKey), LATEST);
    else await addOlderBefore(rowOfReplica(replicaId, last.key), last.revision - 1);
  }

  finish(): Promise<void> {
    return this.#importer.add(this.#writer.seal(true));
  }

  async #addReceived(row: Uint8Array, revision: Revision, record: Uint8Array, floor: Revision): Promise<void> {
    if (!this.#examine(row, revision, floor)) return;
    if (revision >= this.#minRevision) await this.#write(revision, record);
    // This version and all older versions of the row were never in the hole.
    else this.#revision = 0;
  }

  async #addOlder(older: Cursor, maxRevision: Revision, floor: Revision): Promise<void> {
    const { key, keyStart, keyLength, revision, value, valueStart } = older;
    const row = Uint8Array.from(key.subarray(keyStart, keyStart + keyLength));
    if (!this.#examine(row, revision, floor) || !hidesOlderVersions(row, revision, floor)) return;
    if (bugPlanted('engine-patch-without-tombstones')) return;
    // This tombstone may be an earlier patch's copy of the lost one, in a deeper table than the version that it deletes.
    if (isAbsentAt(value, valueStart, floor)) await this.#write(revision, TOMBSTONE_RECORD);
    // The page lacks this version, so the row was deleted or overwritten afterwards.
    else if (revision < maxRevision) await this.#write(revision + 1, TOMBSTONE_RECORD);
  }

  /** Moves on to a version. False if the row's base version has been passed, or if both sides have the version. */
  #examine(row: Uint8Array, revision: Revision, floor: Revision): boolean {
    if (compareBytes(row, this.#row) !== 0) {
      this.#row = row;
      this.#isRowWritten = false;
    } else if (revision === this.#revision || hidesOlderVersions(row, this.#revision, floor)) return false;
    this.#revision = revision;
    return true;
  }

  async #write(revision: Revision, record: Uint8Array): Promise<void> {
    const keyLength = this.#row.length - REPLICA_ID_BYTES;
    if (!this.#writer.hasRoom(keyLength, record.length)) await this.#importer.add(this.#writer.seal(false));
    this.#writer.add(this.#row, REPLICA_ID_BYTES, keyLength, this.#isRowWritten, revision, record, 0, record.length);
    this.#isRowWritten = true;
  }
}
