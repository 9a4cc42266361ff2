import { compareBytes, equalRanges, NO_BYTES } from '../../base/bytes.ts';
import { xxHash32 } from '../../base/hash.ts';
import { disjoint, immediateSuccessor, type KeyRange } from '../../base/key-ranges.ts';
import type { Keyring } from '../../encoding/codec/keyring.ts';
import { DiskError, type SyncDisk, type SyncFile } from '../../ports/disk.ts';
import { isDamage, readExactlySync, readSectorsSync } from '../../ports/file-io.ts';
import { LATEST, makeRowKey, readSpace, SPACE_BYTES } from '../../storage/lsm/row-key.ts';
import type { Block } from '../../storage/lsm/table/block.ts';
import { BlockCursor } from '../../storage/lsm/table/block-cursor.ts';
import { mayContain, rowHash } from '../../storage/lsm/table/bloom-filter.ts';
import type { TableIndex } from '../../storage/lsm/table/table-index.ts';
import { parseTableMeta, type TableMeta } from '../../storage/lsm/table/table-meta.ts';
import { readBlock } from '../../storage/lsm/table/table-reader.ts';
import type { TableFile } from '../../storage/lsm/version/table-file.ts';
import { rebuildIndex, type RebuiltIndex } from './rebuild-index.ts';
import type { Row } from './rows.ts';

interface OpenTable {
  readonly file: SyncFile;
  readonly meta: TableMeta | RebuiltIndex;
}

export interface TableRow extends Row {
  readonly table: CheckedTable;
}

/**
 * A table whose blocks have all been verified. A *hole* is a range of rows whose newest version in this table is
 * unreadable. The file and the index are open only during a scan, so memory does not grow with the number of tables.
 */
export class CheckedTable {
  readonly file: TableFile;
  readonly path: string;
  /** The first damage that was found, or null. */
  problem: string | null = null;
  readonly #disk: SyncDisk;
  readonly #keyring: Keyring;
  /** Ranges of row keys. */
  readonly #holes: { readonly start: Uint8Array; readonly end: Uint8Array }[] = [];
  readonly #damagedBlocks = new Set<number>();
  /** The Bloom filter, if the table has damaged blocks. */
  #filter: Uint8Array = NO_BYTES;
  #rebuilt: RebuiltIndex | null = null;
  #isReadable = true;
  /** The scans of all partitions share the open table. */
  #shared: OpenTable | null = null;
  #scanCount = 0;

  constructor(disk: SyncDisk, keyring: Keyring, path: string, file: TableFile) {
    this.#disk = disk;
    this.#keyring = keyring;
    this.path = path;
    this.file = file;
    if (this.#succeeds(() => this.#withFile((opened) => this.#verify(opened)))) return;
    this.#succeeds(() => this.#withFile((opened) => this.#rebuild(opened)));
    this.#isReadable = this.#rebuilt !== null;
    const start = this.#rebuilt === null ? file.smallestRow : immediateSuccessor(this.#rebuilt.lastRow);
    this.#holes.push({ start, end: immediateSuccessor(file.largestRow) });
  }

  /** The holes within a space, as sorted ranges of keys. */
  holesIn(space: number): KeyRange[] {
    const [first, next] = [makeRowKey(space, NO_BYTES), makeRowKey(space + 1, NO_BYTES)];
    const touching = this.#holes.filter(
      ({ start, end }) => compareBytes(start, next) < 0 && compareBytes(end, first) > 0,
    );
    return disjoint(
      touching.map(({ start, end }) => ({
        startKey: compareBytes(start, first) <= 0 ? NO_BYTES : start.subarray(SPACE_BYTES),
        endKey: isInSpace(end, space) ? end.subarray(SPACE_BYTES) : null,
      })),
    );
  }

  /** False if the Bloom filter proves that no hole has this key. */
  mayHaveLost(space: number, key: Uint8Array): boolean {
    return mayContain(this.#filter, rowHash(xxHash32(key, 0, key.length), space));
  }

  overlaps(space: number): boolean {
    return readSpace(this.file.smallestRow, 0) <= space && space <= readSpace(this.file.largestRow, 0);
  }

  /** Yields the newest readable version of each key in the space. */
  *rows(space: number): Generator<TableRow> {
    if (!this.#isReadable) return;
    const open = (this.#shared ??= this.#open());
    this.#scanCount++;
    try {
      const { index } = open.meta;
      const cursor = new BlockCursor();
      let key: Uint8Array = NO_BYTES;
      for (
        let block = Math.max(0, index.find(makeRowKey(space, NO_BYTES), 0, SPACE_BYTES, LATEST));
        block < index.count;
        block++
      ) {
        if (this.#damagedBlocks.has(block)) continue;
        cursor.reset(blockOf(open, block));
        cursor.seekToFirst();
        do {
          const found = readSpace(cursor.key, cursor.keyStart);
          if (found > space) return;
          const start = cursor.keyStart + SPACE_BYTES;
          const length = cursor.keyLength - SPACE_BYTES;
          if (found < space || (length === key.length && equalRanges(key, 0, cursor.key, start, length))) continue;
          key = cursor.key.slice(start, start + length);
          const record = cursor.value.subarray(cursor.valueStart, cursor.valueStart + cursor.valueLength);
          yield { key, revision: cursor.revision, record, table: this };
        } while (cursor.next());
      }
    } finally {
      if (--this.#scanCount === 0) {
        this.#shared = null;
        open.file.close();
      }
    }
  }

  #verify(file: SyncFile): void {
    const meta = this.#readMeta(file, false);
    for (let block = 0; block < meta.index.count; block++) {
      if (this.#succeeds(() => blockOf({ file, meta }, block))) continue;
      this.#damagedBlocks.add(block);
      this.#holes.push({ start: this.#firstRowOf(meta.index, block), end: this.#firstRowOf(meta.index, block + 1) });
    }
    if (this.#holes.length > 0) this.#succeeds(() => (this.#filter = this.#readMeta(file, true).filter));
  }

  /** A lower bound of the rows whose newest version is in this block or a later block. */
  #firstRowOf(index: TableIndex, block: number): Uint8Array {
    if (block === 0) return this.file.smallestRow;
    if (block === index.count) return immediateSuccessor(this.file.largestRow);
    const continuesRow = index.arrays.separators.revisions[block] !== LATEST;
    return continuesRow ? immediateSuccessor(index.separator(block)) : index.separator(block).slice();
  }

  #rebuild(file: SyncFile): void {
    const bytes = new Uint8Array(Math.min(file.size(), this.file.sizeBytes));
    readSectorsSync(file, bytes);
    this.#rebuilt = rebuildIndex(this.file, bytes, this.#keyring);
  }

  #open(): OpenTable {
    const meta = this.#rebuilt ?? this.#withFile((file) => this.#readMeta(file, false));
    return { file: this.#disk.open(this.path, 'read'), meta };
  }

  #readMeta(file: SyncFile, withFilter: boolean): TableMeta {
    return parseTableMeta(
      this.#keyring,
      this.file.fileNumber,
      this.file.sizeBytes,
      readRange.bind(null, file),
      withFilter,
    );
  }

  #withFile<T>(use: (file: SyncFile) => T): T {
    using file = this.#disk.open(this.path, 'read');
    return use(file);
  }

  #succeeds(read: () => unknown): boolean {
    try {
      read();
      return true;
    } catch (error) {
      if (!isDamage(error)) throw error;
      this.problem ??= error instanceof DiskError && error.code === 'ENOENT' ? 'the file is missing' : error.message;
      return false;
    }
  }
}

/** A separator may be shorter than a space. */
function isInSpace(row: Uint8Array, space: number): boolean {
  return row.length >= SPACE_BYTES && readSpace(row, 0) === space;
}

function blockOf({ file, meta }: OpenTable, block: number): Block {
  const handle = meta.index.handle(block);
  return readBlock(meta, handle, readRange(file, handle.offset, handle.sizeBytes));
}

function readRange(file: SyncFile, offset: number, length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  readExactlySync(file, bytes, offset);
  return bytes;
}
