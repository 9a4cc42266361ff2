import { AssertionFailure } from '../../../base/assert.ts';
import { copyBytes } from '../../../base/bytes.ts';
import { CorruptionError } from '../../../base/errors.ts';
import type { KeyId } from '../../../base/key-id.ts';
import { Keyring, type DirectoryKeys } from '../../../encoding/codec/keyring.ts';
import { Lz4Decoder } from '../../../encoding/codec/lz4-decoder.ts';
import { decodeBlock, tableIdentity } from '../../lsm/table/block-codec.ts';
import type { TableProperties } from '../../lsm/table/properties.ts';
import type { TableFile } from '../../lsm/version/table-file.ts';
import { Block, type ReadKind } from '../../lsm/table/block.ts';
import { TableIndex, type IndexArrays } from '../../lsm/table/table-index.ts';
import { parseTableMeta, type TableMeta } from '../../lsm/table/table-meta.ts';
import { TableReader, type BlockReceiver, type BlockSource } from '../../lsm/table/table-reader.ts';
import type { SyncDisk, SyncFile } from '../../../ports/disk.ts';
import { readExactlySync } from '../../../ports/file-io.ts';
import { BorrowedBlocks, type LentBlocks } from '../cache/lent-blocks.ts';
import {
  asCorruption,
  checkTableSize,
  damageOf,
  shouldReadAgain,
  writeDamageNote,
  type DamageNote,
} from '../damage/read-errors.ts';
import { blockSpan } from '../morsel.ts';
import { BlocksAhead } from './blocks-ahead.ts';

/** An open table of the main thread. */
export interface SharedTable {
  readonly file: TableFile;
  readonly path: string;
  readonly keyId: KeyId;
  readonly properties: TableProperties;
  readonly index: IndexArrays;
  readonly filter: Uint8Array;
  /** All tables of a job share one note. */
  readonly note: DamageNote;
  readonly lent?: LentBlocks | undefined;
}

/** Larger blocks get memory of their own. */
const SCRATCH_BYTES = 64 * 1024;
const SLAB_BYTES = 64 * 1024;
/** The native library decompresses larger blocks. It allocates their memory, but is three times as fast. */
export const MAX_DECODED_BYTES: number = 12 * 1024;

/** All sources of a thread share one decoder. */
let decoder: Lz4Decoder | undefined;

/** A block with memory of its own hardly fills V8's heap, so it causes no collection. A worker sets this to collect. */
export const largeBlocks: { onRead: (bytes: number) => void } = { onRead: () => undefined };

/** Reports an unreadable sector as corruption. As a fatal disk error, it would crash the process on every start. */
function read(file: SyncFile, target: Uint8Array, offset: number): void {
  for (let attempt = 1; ; attempt++) {
    try {
      readExactlySync(file, target, offset);
      return;
    } catch (error) {
      if (!shouldReadAgain(error, attempt)) throw asCorruption(error, file.path) ?? error;
    }
  }
}

/** Reads tables in a worker. It caches no blocks, and each block stays valid for as long as a cursor needs it. */
export class SyncBlockSource implements BlockSource {
  readonly #disk: SyncDisk;
  readonly #keyring: Keyring;
  readonly #expandsValues: boolean;
  readonly #files = new Map<number, SyncFile>();
  /** The files of these tables are opened when they are needed. */
  readonly #attached = new Map<number, SharedTable>();
  readonly #borrowed = new Map<number, BorrowedBlocks>();
  /** The buffer for stored blocks. A new array for each block left megabytes of garbage. */
  readonly #scratch = new Uint8Array(SCRATCH_BYTES);
  #slab = new ArrayBuffer(0);
  #slabUsed = SLAB_BYTES;
  readonly #room: Uint8Array;
  #roomUsed = 0;
  /** The blocks that were read ahead into `#room`, by table. */
  readonly #ahead = new Map<number, BlocksAhead>();

  /** `room` is memory for `readAhead`. See `decodeBlock` for `expandsValues`. */
  constructor(disk: SyncDisk, keys: DirectoryKeys, room: Uint8Array = new Uint8Array(0), expandsValues = true) {
    this.#expandsValues = expandsValues;
    this.#disk = disk;
    this.#keyring = new Keyring(keys);
    this.#room = room;
  }

  /** Opens the table without its filter: a merge looks up no single row. */
  open(path: string, fileNumber: number): TableReader {
    return new TableReader(this.#readMeta(this.#openFile(path, fileNumber), fileNumber, false), this);
  }

  /** Throws a CorruptionError unless the size, footer, index, properties and filter of an attached table are intact. */
  checkMeta({ file: { fileNumber, sizeBytes } }: SharedTable): void {
    const file = this.#fileOf(fileNumber);
    checkTableSize(file.path, sizeBytes, file.size());
    const { filterError } = this.#readMeta(file, fileNumber, true);
    if (filterError !== undefined) throw filterError;
  }

  #readMeta(file: SyncFile, fileNumber: number, withFilter: boolean): TableMeta {
    const readRange = (offset: number, length: number): Uint8Array => {
      const bytes = new Uint8Array(length);
      read(file, bytes, offset);
      return bytes;
    };
    return parseTableMeta(this.#keyring, fileNumber, file.size(), readRange, withFilter);
  }

  /** Adds a table that another thread has opened, and shares its index and filter. */
  attach(table: SharedTable): TableReader {
    const { keyId, properties, index, filter } = table;
    const { fileNumber, sizeBytes } = table.file;
    this.#attached.set(fileNumber, table);
    if (table.lent !== undefined) this.#borrowed.set(fileNumber, new BorrowedBlocks(table.lent));
    const { cipher } = tableIdentity(this.#keyring, fileNumber, keyId);
    const meta = { fileNumber, cipher, sizeBytes, properties, index: new TableIndex(index) };
    return new TableReader({ ...meta, filter, filterError: undefined }, this);
  }

  /**
   * Reads the blocks that may have rows in [lower, upper) at once, if they fit into the read-ahead buffer. That saves a
   * system call and an allocation for each block.
   */
  readAhead(table: TableReader, lower: Uint8Array, upper: Uint8Array): void {
    if (this.#room.length === 0) return;
    const { fileNumber, meta } = table;
    const borrowed = this.#borrowed.get(fileNumber);
    let { first, last } = blockSpan(table, lower, upper);
    while (first < last && borrowed?.has(first)) first++;
    while (first < last && borrowed?.has(last)) last--;
    const { offsets } = meta.index.arrays;
    const start = offsets[first]!;
    const bytes = offsets[last + 1]! - start;
    if (last <= first || this.#roomUsed + bytes > this.#room.length) return;
    const stored = this.#room.subarray(this.#roomUsed, (this.#roomUsed += bytes));
    try {
      read(this.#fileOf(fileNumber), stored, start);
    } catch (error) {
      // Reading the blocks one by one shows which block is damaged.
      if (error instanceof CorruptionError) return;
      throw error;
    }
    const blocks = this.#ahead.getOrInsertComputed(fileNumber, () => new BlocksAhead(meta));
    for (let i = first; i <= last; i++) {
      if (!borrowed?.has(i)) blocks.add(i, stored.subarray(offsets[i]! - start, offsets[i + 1]! - start));
    }
  }

  /** Frees the read-ahead buffer, which invalidates all open cursors. */
  forgetAhead(): void {
    this.#ahead.clear();
    this.#roomUsed = 0;
  }

  getCached(reader: TableReader, index: number): Block {
    try {
      return this.#borrowed.get(reader.fileNumber)?.get(index) ?? this.#readBlock(reader, index);
    } catch (error) {
      throw this.noteDamage(error, reader, index);
    }
  }

  /** Tells the main thread if reading this block has failed because of damage. Returns the error to throw. */
  noteDamage(error: unknown, { fileNumber }: TableReader, index: number): unknown {
    const table = this.#attached.get(fileNumber);
    if (table === undefined || !(error instanceof CorruptionError)) return error;
    writeDamageNote(table.note, fileNumber, index, damageOf(error).cause);
    return error.in(table.path);
  }

  /** Fills `target` from the file of an open or attached table, and returns the file's path. */
  readAt(fileNumber: number, target: Uint8Array, offset: number): string {
    const file = this.#fileOf(fileNumber);
    read(file, target, offset);
    return file.path;
  }

  #readBlock({ fileNumber, meta }: TableReader, index: number): Block {
    const { offset, sizeBytes } = meta.index.handle(index);
    const file = this.#fileOf(fileNumber);
    const ahead = this.#ahead.get(fileNumber);
    const decoded = ahead?.takeDecoded(index);
    if (decoded !== undefined) return new Block(decoded, file.path);
    let stored = ahead?.stored(index);
    if (stored === undefined) {
      stored = sizeBytes <= SCRATCH_BYTES ? this.#scratch.subarray(0, sizeBytes) : new Uint8Array(sizeBytes);
      read(file, stored, offset);
    }
    decoder ??= new Lz4Decoder(MAX_DECODED_BYTES);
    const contents = decodeBlock(meta, offset, stored, decoder, this.#expandsValues);
    // Cursors keep views of blocks, but the next read overwrites `#scratch` and the decoder's output.
    const isScratch =
      contents.length <= MAX_DECODED_BYTES || (contents.buffer === stored.buffer && sizeBytes <= SCRATCH_BYTES);
    if (!isScratch) largeBlocks.onRead(contents.length);
    return new Block(isScratch ? this.#copyToSlab(contents) : contents, file.path);
  }

  /** An ArrayBuffer costs more than decoding a block, so consecutive blocks share a slab. Slabs are never reused. */
  #copyToSlab(bytes: Uint8Array): Uint8Array {
    if (bytes.length > SLAB_BYTES / 2) return copyBytes(bytes);
    if (this.#slabUsed + bytes.length > SLAB_BYTES) {
      this.#slab = new ArrayBuffer(SLAB_BYTES);
      this.#slabUsed = 0;
    }
    const copy = new Uint8Array(this.#slab, this.#slabUsed, bytes.length);
    copy.set(bytes);
    this.#slabUsed += bytes.length;
    return copy;
  }

  #fileOf(fileNumber: number): SyncFile {
    const file = this.#files.get(fileNumber);
    if (file !== undefined) return file;
    const table = this.#attached.get(fileNumber);
    if (table === undefined) throw new AssertionFailure(`reading table ${fileNumber}, which is not open`);
    return this.#openFile(table.path, fileNumber);
  }

  #openFile(path: string, fileNumber: number): SyncFile {
    try {
      const file = this.#disk.open(path, 'read');
      this.#files.set(fileNumber, file);
      return file;
    } catch (error) {
      throw asCorruption(error, path) ?? error;
    }
  }

  load(table: TableReader, index: number, _kind: ReadKind, receiver: BlockReceiver): void {
    receiver.blockLoaded(index, this.getCached(table, index));
  }

  close(): void {
    for (const file of this.#files.values()) file.close();
    this.#files.clear();
  }

  [Symbol.dispose](): void {
    for (const file of this.#files.values()) file[Symbol.dispose]();
  }
}
