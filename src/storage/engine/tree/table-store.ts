import { AssertionFailure } from '../../../base/assert.js';
import { CorruptionError } from '../../../base/errors.js';
import { SILENT_LOGGER, type Logger } from '../../../base/logger.js';
import type { Revision } from '../../../base/times.js';
import { Keyring, type DirectoryKeys } from '../../../encoding/codec/keyring.js';
import type { Block, ReadKind } from '../../lsm/table/block.js';
import { footerRange, metaRanges, parseMeta } from '../../lsm/table/table-meta.js';
import { TableReader, type BlockReceiver, type BlockSource } from '../../lsm/table/table-reader.js';
import type { TableFile } from '../../lsm/version/table-file.js';
import type { Disk } from '../../../ports/disk.js';
import type { BlockCache } from '../cache/block-cache.js';
import { readRange, type BlockLoader, type LoadableTable } from '../block-reader/block-loader.js';
import type { BlockReader, SearchWaiter } from '../block-reader/block-reader.js';
import { tableName } from './table-name.js';

/** A table of the tree: its description in the manifest, and its open file. */
export interface OpenTable {
  readonly file: TableFile;
  readonly reader: TableReader;
}

/** A readahead takes at most this share of the cache, or the blocks would be evicted before they are used. */
const READAHEAD_CACHE_SHARE = 1 / 8;

/** The open tables of the main thread. Reads their blocks and adds them to the cache. */
export class TableStore implements BlockSource {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #keyring: Keyring;
  readonly #cache: BlockCache;
  readonly #loader: BlockLoader;
  readonly #reader: BlockReader | null;
  readonly #log: Logger;
  readonly #handles = new Map<number, LoadableTable>();

  /** `reader`: the block reader's thread, if there is one. */
  constructor(
    disk: Disk,
    directory: string,
    keys: DirectoryKeys,
    cache: BlockCache,
    loader: BlockLoader,
    reader: BlockReader | null = null,
    log: Logger = SILENT_LOGGER,
  ) {
    this.#disk = disk;
    this.#directory = directory;
    this.#keyring = new Keyring(keys);
    this.#cache = cache;
    this.#loader = loader;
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
      this.#handles.set(fileNumber, { file, reader, loads: new Map(), expectedBytes: 0, isClosed: false });
      return { file: table, reader };
    } catch (error) {
      await file.close();
      throw error instanceof CorruptionError ? error.in(file.path) : error;
    }
  }

  getCached({ fileNumber }: TableReader, block: number, kind: ReadKind): Block | undefined {
    return this.#cache.get(fileNumber, block, kind);
  }

  load(reader: TableReader, block: number, kind: ReadKind, receiver: BlockReceiver): void {
    this.#loader.load(this.#tableOf(reader), block, kind, receiver);
  }

  prefetch(reader: TableReader, block: number, count: number): void {
    const table = this.#tableOf(reader);
    const { index, properties, fileNumber } = reader.meta;
    const blockBytes = properties.rawBytes / index.count;
    const most = Math.min(Math.abs(count), (this.#cache.capacityBytes * READAHEAD_CACHE_SHARE) / blockBytes);
    const step = Math.sign(count);
    for (let i = 1, next = block + step; i <= most && next >= 0 && next < index.count; i++, next += step) {
      if (!this.#cache.has(fileNumber, next)) this.#loader.load(table, next, 'scan', null);
    }
  }

  /**
   * Has the block reader's thread search a block for the newest version of `row` at or below
   * `revision`. False when the caller must load the block instead: it should enter the cache,
   * somebody is loading it already, or the thread is busy or gone.
   */
  search(reader: TableReader, block: number, row: Uint8Array, revision: Revision, waiter: SearchWaiter): boolean {
    if (this.#reader === null || this.#loader.prefersDisk) return false;
    const { loads } = this.#tableOf(reader);
    if ((loads.size > 0 && loads.has(block)) || this.#cache.wants(reader.fileNumber, block)) return false;
    return this.#reader.search(reader, reader.meta.index.handle(block), row, revision, waiter);
  }

  /** Closes a table that nobody reads any more. */
  async close(fileNumber: number): Promise<void> {
    const table = this.#handles.get(fileNumber);
    if (table === undefined) throw new AssertionFailure(`closing table ${fileNumber}, which is not open`);
    this.#handles.delete(fileNumber);
    table.isClosed = true;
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

  #tableOf({ fileNumber }: TableReader): LoadableTable {
    const table = this.#handles.get(fileNumber);
    if (table === undefined) throw new AssertionFailure(`reading table ${fileNumber}, which is not open`);
    return table;
  }
}
