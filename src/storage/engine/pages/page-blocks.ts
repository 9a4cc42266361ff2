import { Lz4Decoder } from '../../../encoding/codec/lz4-decoder.ts';
import type { SyncDisk, SyncFile } from '../../../ports/disk.ts';
import { readExactlySync } from '../../../ports/file-io.ts';
import { Block, MAX_REUSED_BLOCK_BYTES } from '../../lsm/table/block.ts';
import { decodeBlockUpTo, type TableIdentity } from '../../lsm/table/block-codec.ts';
import type { PrefixFilter } from '../../lsm/table/key-prefixes.ts';
import type { TableIndex } from '../../lsm/table/table-index.ts';
import type { TableFile } from '../../lsm/version/table-file.ts';

/** The memory for the decoded blocks of one page. */
const MEMORY_BYTES = 8 * 1024 * 1024;
/** Covers about 8 GB of tables. In a larger store, some reads also pay for opening a file. */
const MAX_OPEN_FILES = 256;
/** A read that takes longer has probably missed the system's page cache. */
const DEVICE_READ_MS = 0.05;
/** The thread reads one block at a time. With more reads from the device, cursors' concurrent loads are faster. */
const MAX_DEVICE_READS = 8;

/** A table on a page reader's thread. */
export interface AttachedTable extends TableIdentity, PrefixFilter, Pick<TableFile, 'smallestRow' | 'largestRow'> {
  readonly path: string;
  readonly index: TableIndex;
}

/** Ends a page that cursors read more efficiently. */
export class PageDeclined extends Error {}

/** Reads the blocks of one page after another into the same memory. */
export class PageBlocks {
  /** The blocks that were read for the current page. */
  count = 0;
  readonly #disk: Pick<SyncDisk, 'open'>;
  readonly #nowMs: () => number;
  readonly #maxOpenFiles: number;
  /** Oldest first. */
  readonly #files = new Map<number, SyncFile>();
  readonly #decoder = new Lz4Decoder(MAX_REUSED_BLOCK_BYTES);
  readonly #memory = new ArrayBuffer(MEMORY_BYTES);
  #usedBytes = 0;
  #deviceReads = 0;

  constructor(disk: Pick<SyncDisk, 'open'>, nowMs: () => number, maxOpenFiles: number) {
    this.#disk = disk;
    this.#nowMs = nowMs;
    this.#maxOpenFiles = Math.min(MAX_OPEN_FILES, maxOpenFiles);
  }

  /** Invalidates all blocks that were read before. */
  beginPage(): void {
    this.count = 0;
    this.#usedBytes = 0;
    this.#deviceReads = 0;
  }

  read(table: AttachedTable, index: number): Block {
    const { offset, sizeBytes } = table.index.handle(index);
    const stored = this.#freeMemory(sizeBytes);
    const file = this.#open(table);
    const startedMs = this.#nowMs();
    readExactlySync(file, stored, offset);
    if (this.#nowMs() - startedMs > DEVICE_READ_MS && ++this.#deviceReads > MAX_DEVICE_READS) {
      throw new PageDeclined('the files are not in the page cache');
    }
    const contents = decodeBlockUpTo(MEMORY_BYTES - this.#usedBytes, table, offset, stored, this.#decoder);
    if (contents === null) throw new PageDeclined('the blocks are too large');
    const kept = this.#freeMemory(contents.length);
    kept.set(contents);
    this.#usedBytes += kept.length;
    this.count++;
    return new Block(kept, table.path);
  }

  closeFile(fileNumber: number): void {
    const file = this.#files.get(fileNumber);
    this.#files.delete(fileNumber);
    file?.close();
  }

  closeFiles(): void {
    for (const fileNumber of this.#files.keys()) this.closeFile(fileNumber);
  }

  #freeMemory(bytes: number): Uint8Array {
    if (this.#usedBytes + bytes > MEMORY_BYTES) throw new PageDeclined('the blocks are too large');
    return new Uint8Array(this.#memory, this.#usedBytes, bytes);
  }

  #open({ fileNumber, path }: AttachedTable): SyncFile {
    const known = this.#files.get(fileNumber);
    if (known !== undefined) return known;
    const [oldest] = this.#files.keys();
    if (this.#files.size >= this.#maxOpenFiles) this.closeFile(oldest!);
    const file = this.#disk.open(path, 'read');
    this.#files.set(fileNumber, file);
    return file;
  }
}
