import { AssertionFailure } from '../../../base/assert.js';
import { CorruptionError } from '../../../base/errors.js';
import { SILENT_LOGGER, type Logger } from '../../../base/logger.js';
import type { Revision } from '../../../base/times.js';
import { Keyring, type DirectoryKeys } from '../../../encoding/codec/keyring.js';
import { Block } from '../../lsm/table/block.js';
import { directoryOf } from '../../lsm/table/block-directory.js';
import { blockName, type BlockHandle } from '../../lsm/table/format.js';
import { footerRange, metaRanges, parseMeta } from '../../lsm/table/table-meta.js';
import { readBlock, TableReader, type BlockSource } from '../../lsm/table/table-reader.js';
import type { TableFile } from '../../lsm/version/table-file.js';
import type { Disk, DiskFile } from '../../../ports/disk.js';
import type { BlockCache } from '../cache/block-cache.js';
import type { ReadLimiter } from '../cache/read-limiter.js';
import type { BlockReader, BlockWaiter } from '../block-reader/block-reader.js';
import { readExactly } from '../../../ports/file-io.js';
import { tableName } from './table-name.js';

/** A table of the tree: its description in the manifest, and its open file. */
export interface OpenTable {
  readonly file: TableFile;
  readonly reader: TableReader;
}

interface Handle {
  readonly file: DiskFile;
  readonly reader: TableReader;
  /** Reads in flight, by block. Concurrent readers of a block share one read. */
  readonly loading: Map<number, Promise<Block>>;
  /** The blocks that a scan in either direction would miss next. */
  expectedAbove: number;
  expectedBelow: number;
}

/** A sequential miss also loads this many further blocks. Otherwise a scan would wait for I/O every 75 entries. */
const READAHEAD_BLOCKS = 8;
/** At most this share of the cache, or the blocks would be evicted before they are used. */
const READAHEAD_CACHE_SHARE = 1 / 8;

/** The open tables of the main thread. Reads their blocks and adds them to the cache. */
export class TableStore implements BlockSource {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #keyring: Keyring;
  readonly #cache: BlockCache;
  readonly #limiter: ReadLimiter;
  readonly #reader: BlockReader | null;
  readonly #log: Logger;
  readonly #handles = new Map<number, Handle>();

  /** `reader`: the block reader's thread, if there is one. */
  constructor(
    disk: Disk,
    directory: string,
    keys: DirectoryKeys,
    cache: BlockCache,
    limiter: ReadLimiter,
    reader: BlockReader | null = null,
    log: Logger = SILENT_LOGGER,
  ) {
    this.#disk = disk;
    this.#directory = directory;
    this.#keyring = new Keyring(keys);
    this.#cache = cache;
    this.#limiter = limiter;
    this.#reader = reader;
    this.#log = log;
  }

  /** Every job that reads or writes a table needs them. */
  get keys(): DirectoryKeys {
    return this.#keyring.keys;
  }

  path(fileNumber: number): string {
    return `${this.#directory}/${tableName(fileNumber)}`;
  }

  /**
   * Opens a complete and durable table. CorruptionError when it does not have the size in `table`,
   * and `configuration` when its key is missing.
   */
  async open(table: TableFile): Promise<OpenTable> {
    const { fileNumber, sizeBytes } = table;
    if (this.#handles.has(fileNumber)) throw new AssertionFailure(`table ${fileNumber} is open already`);
    const file = await this.#disk.open(this.path(fileNumber), 'read');
    try {
      const found = await file.size();
      if (found !== sizeBytes) throw new CorruptionError(file.path, `${sizeBytes} bytes`, `${found}`);
      const footerBytes = await readRange(file, footerRange(fileNumber, sizeBytes));
      const ranges = metaRanges(fileNumber, sizeBytes, footerBytes);
      const indexBytes = await readRange(file, ranges.index);
      const filterBytes = await readRange(file, ranges.filter);
      const meta = parseMeta(this.#keyring, fileNumber, sizeBytes, footerBytes, indexBytes, filterBytes);
      const reader = new TableReader(meta, this);
      if (meta.filterError !== undefined) {
        // No data is lost, but the operator must know that the disk corrupts data (rule corruption-is-detected).
        const what = 'the filter of a table is damaged: reads search the table until a compaction replaces it';
        this.#log.warn({ file: file.path, error: meta.filterError.message }, what);
      }
      this.#cache.addFile(fileNumber, reader.blockCount);
      this.#handles.set(fileNumber, { file, reader, loading: new Map(), expectedAbove: -1, expectedBelow: -1 });
      return { file: table, reader };
    } catch (error) {
      await file.close();
      throw error instanceof CorruptionError ? error.in(file.path) : error;
    }
  }

  getCached({ fileNumber }: TableReader, block: number): Block | undefined {
    return this.#cache.get(fileNumber, block);
  }

  load({ fileNumber }: TableReader, block: number): Promise<Block> {
    const table = this.#handles.get(fileNumber);
    if (table === undefined) throw new AssertionFailure(`reading table ${fileNumber}, which is not open`);
    const under = table.loading.get(block);
    if (under !== undefined) return under;
    const loading = this.#startLoading(table, block);
    this.#readAhead(table, block);
    return loading;
  }

  /**
   * Has the block reader's thread search a block for the newest version of `row` at or below
   * `revision`. False when the caller must load the block instead: it should enter the cache,
   * somebody is loading it already, or the thread is busy or gone.
   */
  search(reader: TableReader, block: number, row: Uint8Array, revision: Revision, waiter: BlockWaiter): boolean {
    if (this.#reader === null) return false;
    const { fileNumber } = reader;
    const table = this.#handles.get(fileNumber);
    if (table === undefined) throw new AssertionFailure(`searching table ${fileNumber}, which is not open`);
    const handle = reader.meta.index.handle(block);
    if (block === table.expectedAbove || block === table.expectedBelow) return false;
    if (table.loading.size > 0 && table.loading.has(block)) return false;
    if (this.#cache.wants(fileNumber, block, handle.sizeBytes)) return false;
    return this.#reader.search(reader, handle, row, revision, waiter);
  }

  /** Closes a table that nobody reads any more. */
  async close(fileNumber: number): Promise<void> {
    const table = this.#handles.get(fileNumber);
    if (table === undefined) throw new AssertionFailure(`closing table ${fileNumber}, which is not open`);
    this.#handles.delete(fileNumber);
    this.#cache.dropFile(fileNumber);
    this.#reader?.forget(fileNumber);
    await table.file.close();
  }

  /** Removes a file that the manifest does not name, if it is there. */
  async remove(fileNumber: number): Promise<void> {
    const path = this.path(fileNumber);
    if (await this.#disk.exists(path)) await this.#disk.remove(path);
  }

  async closeAll(): Promise<void> {
    for (const fileNumber of [...this.#handles.keys()]) await this.close(fileNumber);
  }

  #startLoading(table: Handle, block: number): Promise<Block> {
    const loading = this.#read(table, block);
    table.loading.set(block, loading);
    return loading;
  }

  #readAhead(table: Handle, at: number): void {
    const { index, properties, fileNumber } = table.reader.meta;
    const step = at === table.expectedAbove ? 1 : at === table.expectedBelow ? -1 : 0;
    table.expectedAbove = at + 1;
    table.expectedBelow = at - 1;
    if (step === 0) return;
    const blockBytes = properties.rawBytes / index.count;
    const most = Math.min(READAHEAD_BLOCKS, (this.#cache.capacityBytes * READAHEAD_CACHE_SHARE) / blockBytes);
    let next = at + step;
    for (let i = 1; i <= most && next >= 0 && next < index.count; i++, next += step) {
      if (table.loading.has(next) || this.#cache.has(fileNumber, next)) continue;
      // A reader that needs the block will get the error.
      this.#startLoading(table, next).catch(() => undefined);
    }
    if (step > 0) table.expectedAbove = next;
    else table.expectedBelow = next;
  }

  async #read(table: Handle, index: number): Promise<Block> {
    const { fileNumber, meta } = table.reader;
    const handle = meta.index.handle(index);
    try {
      const decoded = (await this.#reader?.read(table.reader, handle)) ?? null;
      const block =
        decoded === null
          ? await this.#limiter.run(async () => readBlock(meta, handle, await readRange(table.file, handle)))
          : new Block(decoded, blockName(fileNumber, handle.offset));
      block.directory = directoryOf(block);
      this.#cache.add(fileNumber, index, block);
      return block;
    } finally {
      table.loading.delete(index);
    }
  }
}

async function readRange(file: DiskFile, range: BlockHandle): Promise<Uint8Array> {
  const bytes = new Uint8Array(range.sizeBytes);
  await readExactly(file, bytes, range.offset);
  return bytes;
}
