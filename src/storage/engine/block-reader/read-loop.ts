import type { KeyId } from '../../../base/key-id.ts';
import { copyShared } from '../../../base/shared-copy.ts';
import { Keyring, type DirectoryKeys } from '../../../encoding/codec/keyring.ts';
import { Lz4Decoder } from '../../../encoding/codec/lz4-decoder.ts';
import { Block } from '../../lsm/table/block.ts';
import { decodeBlockUpTo, tableIdentity, type TableIdentity } from '../../lsm/table/block-codec.ts';
import { addDirectory } from '../../lsm/table/block-directory.ts';
import { BlockSearch } from '../../lsm/table/block-search.ts';
import { expandRecord, isCompressedRecord } from '../../lsm/table/compressed-values.ts';
import type { BlockReaderJob } from '../../../ports/block-reader-thread.ts';
import type { SyncDisk, SyncFile } from '../../../ports/disk.ts';
import { readExactlySync } from '../../../ports/file-io.ts';
import { packBlock, packedBytes } from '../cache/packed-block.ts';
import { isTransient } from '../retry.ts';
import { tableName } from '../tree/table-name.ts';
import {
  ANSWER_ABSENT,
  ANSWER_BEFORE,
  ANSWER_FAILED,
  AT_ANSWER,
  AT_DIRECTORY_WORDS,
  AT_EXTENT_BUFFER,
  AT_EXTENT_LENGTH,
  AT_EXTENT_START,
  AT_FILE_HIGH,
  AT_FILE_LOW,
  AT_KEY_ID,
  AT_OFFSET_HIGH,
  AT_OFFSET_LOW,
  AT_OPERATION,
  AT_REVISION_HIGH,
  AT_REVISION_LOW,
  AT_ROW_LENGTH,
  AT_SIZE,
  DEVICE_READ_MICROS,
  OPERATION_FORGET,
  OPERATION_SEARCH,
  SharedSlots,
  SLOT_BYTES,
  WORD_READ_MICROS,
  WORD_REQUESTS,
  WORD_READER_NOTIFIED,
} from './shared-slots.ts';

/** Covers about 8 GB of tables. In a larger store, some reads also pay for opening a file. */
const MAX_OPEN_FILES = 256;
/** Weight of the newest read in the moving average. */
const NEWEST_WEIGHT = 1 / 16;
/** Caps the measured time of a read, because the thread may have been descheduled during it. */
const MAX_MICROS = 200;
/** A notification costs more than a read from the page cache, so several answers share one while requests wait. */
const ANSWERS_PER_NOTIFICATION = 32;

export interface ReadLoopJob extends BlockReaderJob {
  readonly keys: DirectoryKeys;
  /** The buffers of the block cache's arena. */
  readonly arena: readonly SharedArrayBuffer[];
  /** Lowers MAX_OPEN_FILES. */
  readonly maxOpenFiles?: number;
}

interface TableHandle extends TableIdentity {
  readonly file: SyncFile;
}

/** The work of the block reader's thread, without the waiting: it answers requests in order. */
export class ReadLoop {
  readonly #slots: SharedSlots;
  readonly #arena: readonly SharedArrayBuffer[];
  readonly #directory: string;
  readonly #maxOpenFiles: number;
  readonly #disk: SyncDisk;
  readonly #keyring: Keyring;
  readonly #nowMs: () => number;
  readonly #notify: () => void;
  /** Oldest first. */
  readonly #files = new Map<number, TableHandle>();
  /** The stored block of a request. A decoded block may be a view of it, valid for one step. */
  readonly #buffer = new Uint8Array(SLOT_BYTES);
  readonly #decoder = new Lz4Decoder(SLOT_BYTES);
  readonly #blockDirectory = new Int32Array(SLOT_BYTES / 4);
  readonly #search = new BlockSearch();
  /** The next request's number. */
  #next = 0;
  #readMicros = 0;

  /** `notify` signals results to the main thread. It is not called again until the main thread has polled. */
  constructor(job: ReadLoopJob, disk: SyncDisk, nowMs: () => number, notify: () => void) {
    this.#slots = new SharedSlots(job.slots);
    this.#directory = job.tablesDirectory;
    this.#maxOpenFiles = Math.min(MAX_OPEN_FILES, job.maxOpenFiles ?? Infinity);
    this.#arena = job.arena;
    this.#disk = disk;
    this.#keyring = new Keyring(job.keys);
    this.#nowMs = nowMs;
    this.#notify = notify;
  }

  /** Answers one request; false when there is none. */
  step(): boolean {
    const { words } = this.#slots;
    if (Atomics.load(words, WORD_REQUESTS) === this.#next) return false;
    const slot = this.#slots.request(this.#next);
    this.#next = (this.#next + 1) | 0;
    words[this.#slots.at(slot) + AT_ANSWER] = this.#answer(slot);
    this.#slots.publishAnswer(slot);
    const isLast = Atomics.load(words, WORD_REQUESTS) === this.#next;
    const isDue = isLast || this.#next % ANSWERS_PER_NOTIFICATION === 0 || this.#readMicros > DEVICE_READ_MICROS;
    if (isDue && Atomics.exchange(words, WORD_READER_NOTIFIED, 1) === 0) this.#notify();
    return true;
  }

  close(): void {
    for (const fileNumber of [...this.#files.keys()]) this.#forget(fileNumber);
  }

  #answer(slot: number): number {
    const { words } = this.#slots;
    const at = this.#slots.at(slot);
    const fileNumber = words[at + AT_FILE_HIGH]! * 0x1_0000_0000 + (words[at + AT_FILE_LOW]! >>> 0);
    const offset = words[at + AT_OFFSET_HIGH]! * 0x1_0000_0000 + (words[at + AT_OFFSET_LOW]! >>> 0);
    const size = words[at + AT_SIZE]!;
    try {
      if (words[at + AT_OPERATION] === OPERATION_FORGET) {
        this.#forget(fileNumber);
        return 0;
      }
      if (size > this.#buffer.length) return ANSWER_FAILED;
      const stored = this.#buffer.subarray(0, size);
      const table = this.#open(fileNumber, words[at + AT_KEY_ID]! >>> 0);
      this.#read(table.file, stored, offset);
      const isSearch = words[at + AT_OPERATION] === OPERATION_SEARCH;
      const contents = decodeBlockUpTo(SLOT_BYTES, table, offset, stored, this.#decoder, !isSearch);
      if (contents === null) return ANSWER_FAILED;
      const block = new Block(contents, table.file.path);
      return isSearch ? this.#searchBlock(block, slot) : this.#storeBlock(block, slot);
    } catch (error) {
      // No descriptor is left, and the log and flushes need descriptors more urgently.
      if (isTransient(error)) this.close();
      // The main thread then reads the block through `Disk` and reports what goes wrong there.
      return ANSWER_FAILED;
    }
  }

  /**
   * Measures only the disk wait, which is all that libuv could take over. A read through libuv is decrypted and
   * decompressed on the main thread, which slows down every other request.
   */
  #read(file: SyncFile, target: Uint8Array, offset: number): void {
    const started = this.#nowMs();
    readExactlySync(file, target, offset);
    const micros = Math.min(MAX_MICROS, (this.#nowMs() - started) * 1000);
    this.#readMicros += (micros - this.#readMicros) * NEWEST_WEIGHT;
    this.#slots.words[WORD_READ_MICROS] = this.#readMicros;
  }

  #storeBlock(block: Block, slot: number): number {
    const { words, rooms, buffer } = this.#slots;
    const at = this.#slots.at(slot);
    addDirectory(block, this.#blockDirectory);
    const bytes = packedBytes(block);
    if (bytes > SLOT_BYTES) return ANSWER_FAILED;
    if (bytes <= words[at + AT_EXTENT_LENGTH]!) {
      packBlock(block, this.#arena[words[at + AT_EXTENT_BUFFER]!]!, words[at + AT_EXTENT_START]!);
    } else {
      packBlock(block, buffer, rooms[slot]!.byteOffset);
      words[at + AT_EXTENT_LENGTH] = 0;
    }
    words[at + AT_DIRECTORY_WORDS] = block.directory?.length ?? 0;
    return block.bytes.length;
  }

  #searchBlock(block: Block, slot: number): number {
    const { words, rooms } = this.#slots;
    const at = this.#slots.at(slot);
    const room = rooms[slot]!;
    const revision = words[at + AT_REVISION_HIGH]! * 0x1_0000_0000 + (words[at + AT_REVISION_LOW]! >>> 0);
    if (!this.#search.seek(block, room, 0, words[at + AT_ROW_LENGTH]!, revision)) return ANSWER_BEFORE;
    if (!this.#search.sameRow) return ANSWER_ABSENT;
    const { entry } = this.#search;
    const start = entry.keyAt + entry.unshared;
    const record = isCompressedRecord(block.bytes, start)
      ? expandRecord(block.bytes, start, entry.end, this.#decoder)
      : block.bytes.subarray(start, entry.end);
    if (record === null) return ANSWER_FAILED;
    copyShared(room, 0, record);
    words[at + AT_REVISION_LOW] = entry.revision;
    words[at + AT_REVISION_HIGH] = Math.floor(entry.revision / 0x1_0000_0000);
    return record.length;
  }

  #open(fileNumber: number, keyId: KeyId): TableHandle {
    const known = this.#files.get(fileNumber);
    if (known !== undefined) return known;
    if (this.#files.size >= this.#maxOpenFiles) {
      const [oldest] = this.#files.keys();
      if (oldest !== undefined) this.#forget(oldest);
    }
    const { cipher } = tableIdentity(this.#keyring, fileNumber, keyId);
    const file = this.#disk.open(`${this.#directory}/${tableName(fileNumber)}`, 'read');
    const table = { fileNumber, cipher, file };
    this.#files.set(fileNumber, table);
    return table;
  }

  #forget(fileNumber: number): void {
    const table = this.#files.get(fileNumber);
    if (table === undefined) return;
    this.#files.delete(fileNumber);
    table.file.close();
  }
}
