import { PLAIN } from '../../base/key-id.ts';
import type { Logger } from '../../base/logger.ts';
import type { Revision } from '../../base/times.ts';
import type { DirectoryKeys } from '../../encoding/codec/keyring.ts';
import type { TableOptions } from '../lsm/table/table-builder.ts';
import type { GroupState } from '../lsm/version/version-edit.ts';
import type { BlockReaderThread } from '../../ports/block-reader-thread.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Executor } from '../../ports/executor.ts';
import type { Random } from '../../ports/random.ts';
import type { BlockCache } from './cache/block-cache.ts';
import type { EngineJobs } from './jobs/jobs.ts';
import type { PageThreads } from './pages/page-protocol.ts';
import type { TableMeta } from '../lsm/table/table-meta.ts';
import type { SeekLimits } from './seek-memory.ts';
import type { TombstoneRunLimits } from './tombstone-runs/run-scan.ts';
import type { DiskSpace } from '../space/disk-space.ts';

/** The applied state that a memtable covers. Always captured between two entries (rule data-and-index-together). */
export interface CapturedState {
  readonly groups: readonly GroupState[];
  readonly clockBound: Revision;
}

export interface EngineOptions {
  /** Holds CURRENT, the manifest and the directory of tables. Made when it does not exist. */
  readonly directory: string;
  readonly disk: Disk;
  readonly executor: Executor<EngineJobs>;
  readonly clock: Clock;
  /** Gives the nonces of the manifest. Needed only with `keys`. */
  readonly random?: Random;
  readonly memtableSizeBytes: number;
  readonly blockCacheSizeBytes: number;
  /**
   * Passes the indexes and filters of tables to the next engine on this directory, by file number. `close` fills the
   * map, and `open` empties it. So the time of a reopening does not grow with the data.
   */
  readonly tableMetas?: Map<number, TableMeta> | undefined;
  /** Lets the simulator supply a cache that checks its users. */
  readonly createBlockCache?: (capacityBytes: number) => BlockCache;
  /** Superseded versions stay readable this long. */
  readonly historyWindowMs: number;
  /** Versions that are visible from this revision on stay readable for longer. Default: none. */
  readonly keepFrom?: Revision;
  /** Writes must stop when this many frozen memtables wait and the active one is nearly full. Default: 2. */
  readonly maxFrozenMemtables?: number;
  /**
   * Size at which a compaction begins the next table. Default: the size of a memtable, at most 32
   * MiB. With larger tables each compaction copies more data and needs more free disk space.
   */
  readonly targetTableSizeBytes?: number;
  readonly table?: Partial<TableOptions>;
  /** The keys of encrypted files, and which of them new files get. Default: no encryption. */
  readonly keys?: DirectoryKeys;
  /** Size limit of level 1. Each further level may be 10 times larger. Default: 4 memtables. */
  readonly levelBaseSizeBytes?: number;
  readonly level0?: Partial<Level0Limits>;
  readonly tombstoneRuns?: TombstoneRunLimits;
  readonly seeks?: SeekLimits;
  /** The number of workers that may share one compaction. Default: 1. */
  readonly compactionThreads?: number;
  /** Default: CONCURRENT_BLOCK_READS. */
  readonly concurrentReads?: number | undefined;
  /** False: tables are only compacted by `compact`. */
  readonly automaticCompaction?: boolean;
  /** A thread that reads and decodes blocks. Without it the main thread decodes them. */
  readonly blockReaderThread?: BlockReaderThread;
  /** Threads that read ranges past the block cache. Without them, all ranges use the cache. */
  readonly pageThreads?: PageThreads | undefined;
  /**
   * The revision clock's time. Superseded versions may go when they are older than it by the
   * history window.
   */
  readonly nowRevision: () => Revision;
  /** The state of the groups after all wholly applied entries. Called when a memtable is full. */
  readonly captureAppliedState: () => CapturedState;
  /**
   * Called when tables hold everything up to these states: the log entries before them are not
   * needed any more.
   */
  readonly onFlushed?: (groups: readonly GroupState[]) => void;
  /** True: an urgent compaction gets no additional worker. */
  readonly hasLittleMemory?: boolean;
  /** Default: the engine has the disk to itself, and keeps no reserve. */
  readonly space?: DiskSpace;
  /** Called once, for a failure that must end the node, such as EIO while a table is written. */
  readonly onError: (error: Error) => void;
  readonly log?: Logger;
}

export interface Level0Limits {
  readonly compactionTables: number;
  readonly slowTables: number;
  readonly stopTables: number;
}

export const DEFAULT_LEVEL0_LIMITS: Level0Limits = { compactionTables: 4, slowTables: 12, stopTables: 20 };
export const MAX_TARGET_TABLE_SIZE_BYTES = 32 * 1024 * 1024;
export const DEFAULT_MAX_FROZEN_MEMTABLES = 2;
/** Blocks that are read through `disk` at once. It must be below the size of libuv's pool. */
export const CONCURRENT_BLOCK_READS = 3;
export const LEVEL_FACTOR = 10;
/**
 * Measured with random reads of data five times the cache: blocks of 4 KiB cost 23 us of CPU a
 * read, of 8 KiB 33 us, of 2 KiB 21 us; a scan takes 1.65 us an entry with 4 KiB and 1.55 us with 8
 * KiB.
 */
export const DEFAULT_ENGINE_TABLE_OPTIONS: Partial<TableOptions> = { blockSizeBytes: 4 * 1024 };
/** Each block costs a call of the cipher, whatever its size. lsm/FORMAT.md has the figures. */
const ENCRYPTED_BLOCK_SIZE_BYTES = 6 * 1024;

/** The options of new tables. */
export function tableOptionsOf({ table, keys }: Pick<EngineOptions, 'table' | 'keys'>): Partial<TableOptions> {
  const isEncrypted = keys !== undefined && keys.writingId !== PLAIN;
  return {
    ...DEFAULT_ENGINE_TABLE_OPTIONS,
    ...(isEncrypted && { blockSizeBytes: ENCRYPTED_BLOCK_SIZE_BYTES }),
    compressValues: true,
    ...table,
  };
}
