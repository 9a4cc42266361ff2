import { CorruptionError } from '../../base/errors.ts';
import { SILENT_LOGGER, type Logger } from '../../base/logger.ts';
import { NO_DIRECTORY_KEYS } from '../../encoding/codec/keyring.ts';
import type { Version } from '../lsm/version/version.ts';
import type { Disk } from '../../ports/disk.ts';
import { makeDirectoryDurablySync } from '../../ports/file-io.ts';
import { DiskSpace } from '../space/disk-space.ts';
import { BlockLoader } from './block-reader/block-loader.ts';
import { BlockReader } from './block-reader/block-reader.ts';
import { BlockCache } from './cache/block-cache.ts';
import { CONCURRENT_BLOCK_READS, type EngineOptions } from './engine-options.ts';
import { CURRENT_NAME } from './manifest/format.ts';
import { Manifest } from './manifest/manifest.ts';
import { ManifestKeys } from './manifest/manifest-keys.ts';
import { parseTableName, tableName } from './tree/table-name.ts';
import type { TableMeta } from '../lsm/table/table-meta.ts';
import { TableStore, type OpenTable } from './tree/table-store.ts';

const TABLES_OPENED_AT_ONCE = 8;

/** The folder of the tables, within the engine's directory. */
export const TABLES_DIRECTORY = 'tables';

export interface TreeFiles {
  readonly tablesDirectory: string;
  readonly space: DiskSpace;
  readonly manifest: Manifest;
  readonly cache: BlockCache;
  readonly store: TableStore;
}

/** Keep only `files`: `tables` would hold the indexes and filters of removed tables in memory. */
export interface OpenedTree {
  readonly files: TreeFiles;
  readonly version: Version;
  readonly tables: ReadonlyMap<number, OpenTable>;
}

export async function openTree(options: EngineOptions): Promise<OpenedTree> {
  const { disk, directory, space = new DiskSpace({ disk, directory }) } = options;
  const log = options.log ?? SILENT_LOGGER;
  const tablesDirectory = `${directory}/${TABLES_DIRECTORY}`;
  const manifestKeys = new ManifestKeys(options.keys, options.random);
  const { manifest, version } = await openManifest(disk, directory, tablesDirectory, manifestKeys);
  await collectOrphans(disk, tablesDirectory, version, log);
  const cache = options.createBlockCache?.(options.blockCacheSizeBytes) ?? new BlockCache(options.blockCacheSizeBytes);
  const { blockReaderThread, keys = NO_DIRECTORY_KEYS } = options;
  const reader =
    blockReaderThread === undefined
      ? null
      : new BlockReader(blockReaderThread, { tablesDirectory, keys, arena: cache.buffers }, (callback) =>
          options.clock.defer(callback),
        );
  const loader = new BlockLoader(cache, reader, options.clock, options.concurrentReads ?? CONCURRENT_BLOCK_READS);
  const store = new TableStore(disk, space, tablesDirectory, keys, cache, loader, reader);
  const tables = await openTables(store, version, options.tableMetas).catch(async (error: unknown) => {
    await store.closeAll();
    await reader?.close();
    await manifest.close();
    throw error;
  });
  options.tableMetas?.clear();
  return { files: { tablesDirectory, space, manifest, cache, store }, version, tables };
}

/**
 * Makes missing directories and reads the manifest. CorruptionError for tables without a CURRENT.
 */
async function openManifest(
  disk: Disk,
  directory: string,
  tablesDirectory: string,
  keys: ManifestKeys,
): Promise<{ manifest: Manifest; version: Version }> {
  makeDirectoryDurablySync(disk.blocking, tablesDirectory);
  const current = `${directory}/${CURRENT_NAME}`;
  if (!(await disk.exists(current))) {
    const tables = (await disk.list(tablesDirectory)).filter((name) => parseTableName(name) !== null);
    if (tables.length > 0)
      throw new CorruptionError(current, 'the name of a manifest', `no such file, although table ${tables[0]} exists`);
  }
  return Manifest.open(disk, directory, keys);
}

/**
 * Removes table files that the manifest does not name: a crash may have left unfinished outputs or
 * old inputs. CorruptionError when a file has a number that this manifest never reserved. In that case the manifest is
 * older than the tables, and the file may be the only copy of its data (rule orphans-need-sound-manifest). A missing
 * table can have the same cause, so nothing is removed while a table is missing.
 */
export async function collectOrphans(
  disk: Disk,
  tablesDirectory: string,
  version: Version,
  log: Logger,
): Promise<void> {
  const names = await disk.list(tablesDirectory);
  const present = new Set(names);
  const named = new Set(version.levels.flat().map(({ fileNumber }) => fileNumber));
  const orphans: string[] = [];
  for (const name of names) {
    const fileNumber = parseTableName(name);
    if (fileNumber === null || named.has(fileNumber)) continue;
    if (fileNumber >= version.nextFileNumber) {
      const expected = `a manifest that has reserved table ${fileNumber}`;
      throw new CorruptionError(
        `${tablesDirectory}/${name}`,
        expected,
        `a manifest that has reserved tables up to ${version.nextFileNumber - 1}`,
      );
    }
    orphans.push(name);
  }
  if ([...named].some((fileNumber) => !present.has(tableName(fileNumber)))) return;
  for (const name of orphans) await disk.remove(`${tablesDirectory}/${name}`);
  if (orphans.length === 0) return;
  await disk.syncDirectory(tablesDirectory);
  log.info(
    { count: orphans.length, tables: orphans.slice(0, 10) },
    'removed leftover table files that the database no longer uses',
  );
}

/** Opens every table of the version; its footer, index and filter are checked. */
async function openTables(
  store: TableStore,
  version: Version,
  metas?: ReadonlyMap<number, TableMeta>,
): Promise<Map<number, OpenTable>> {
  const waiting = version.levels.flat();
  const tables = new Map<number, OpenTable>();
  const openNext = async (): Promise<void> => {
    for (let file = waiting.pop(); file !== undefined; file = waiting.pop()) {
      tables.set(file.fileNumber, await store.openOrMarkLost(file, metas?.get(file.fileNumber)));
    }
  };
  await Promise.all(Array.from({ length: TABLES_OPENED_AT_ONCE }, openNext));
  return tables;
}
