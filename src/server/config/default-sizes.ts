const MEBIBYTE = 1 << 20;
const MEMTABLE_MB = 100;
const BLOCK_CACHE_MB = 256;
/**
 * On a large machine the cache gets this share of the memory. The share is small, because other nodes may run on the
 * same machine, and because the system's page cache holds the same blocks in compressed form.
 */
const BLOCK_CACHE_SHARE = 1 / 16;
const MAX_BLOCK_CACHE_MB = 4096;
const MIN_MEMTABLE_MB = 4;
export const MIN_MEMORY_SHARE = MIN_MEMTABLE_MB / MEMTABLE_MB;
/** The active memtable, and two that are frozen or spare. */
const MEMTABLES = 3;
/** The memory that a busy node needs in addition to memtables and block cache. */
const OTHER_MB = 300;
/** Entries that are kept for slow followers, and the buffers of incoming snapshots. Both shrink with the memtables. */
const REPLICATION_MB = 100;
/** The recent changes and the version indexes of watches. */
const WATCHES_MB = 128;
const SHRINKING_MB = MEMTABLES * MEMTABLE_MB + BLOCK_CACHE_MB + REPLICATION_MB + WATCHES_MB;
/**
 * The rest is for flushed memtables that slow scans still read, and for the kernel, whose page cache and socket buffers
 * count against a container's limit.
 */
const USABLE_SHARE = 0.75;
/**
 * The budget for requests and responses comes out of that rest. The share is small, because messages are copied on
 * their way, and freed buffers stay in memory until the next garbage collection.
 */
const BUDGET_SHARE = 1 / 16;
const MAX_BUDGET_MB = 1024;
const MAX_WORKERS = 4;
/** A worker takes 15 MB while it idles, and several times that in a job. */
const MB_FOR_EACH_WORKER = 512;
/** The threads for scans, pages and blocks would take a fifth of a smaller node's memory, so it does without them. */
const MIN_MB_FOR_SCAN_WORKERS = 384;

export interface Machine {
  readonly cores: number;
  /** A CPU quota limits the cores. When the quota is used up, all threads pause, whatever their priority. */
  readonly hasQuota?: boolean;
  readonly memoryBytes: number;
}

export interface DefaultSizes {
  readonly memtableSizeBytes: number;
  readonly blockCacheSizeBytes: number;
  readonly workers: number;
  /** The threads for scans and for queries. Their jobs are short, so they may use the main thread's core too. May be 0. */
  readonly scanWorkers: number;
  /** The factor by which buffers shrink on a small machine, at most 1. */
  readonly memoryShare: number;
}

/** A machine on which the default sizes neither shrink nor grow. */
export const LARGE_MACHINE: Machine = { cores: Infinity, memoryBytes: 4096 * MEBIBYTE };

/**
 * The sizes for options that are not given. Below 1.4 GiB of memory all shrink by the same factor. Above 4 GiB the
 * block cache grows.
 */
export function defaultSizes({ cores, hasQuota = false, memoryBytes }: Machine): DefaultSizes {
  const memoryMb = memoryBytes / MEBIBYTE;
  const fitting = (USABLE_SHARE * memoryMb - OTHER_MB) / SHRINKING_MB;
  const memoryShare = Math.max(MIN_MEMORY_SHARE, Math.min(1, fitting));
  const grownCacheMb = Math.min(Math.max(BLOCK_CACHE_MB, BLOCK_CACHE_SHARE * memoryMb), MAX_BLOCK_CACHE_MB);
  const threadsFor = (free: number): number =>
    Math.max(1, Math.min(free, Math.floor(memoryMb / MB_FOR_EACH_WORKER), MAX_WORKERS));
  const workers = threadsFor(Math.ceil(cores) - 1);
  const scanWorkers = hasQuota ? workers : threadsFor(Math.ceil(cores));
  return {
    memtableSizeBytes: Math.floor(memoryShare * MEMTABLE_MB) * MEBIBYTE,
    blockCacheSizeBytes: Math.floor(memoryShare * grownCacheMb) * MEBIBYTE,
    workers,
    scanWorkers: memoryMb < MIN_MB_FOR_SCAN_WORKERS ? 0 : scanWorkers,
    memoryShare,
  };
}

/** The memory for the requests and responses of all ports. */
export function memoryBudgetBytes({ memoryBytes }: Machine): number {
  return Math.min(Math.ceil((BUDGET_SHARE * memoryBytes) / MEBIBYTE), MAX_BUDGET_MB) * MEBIBYTE;
}

/** The buffers of replication and watches. Their minimum sizes add up to about a fifth of their full sizes. */
export function bufferBytes({ memoryShare }: DefaultSizes): number {
  return Math.ceil(Math.max(memoryShare, 1 / 5) * (REPLICATION_MB + WATCHES_MB)) * MEBIBYTE;
}

/** About how much memory a busy node takes with these sizes. */
export function neededBytes(sizes: Pick<DefaultSizes, 'memtableSizeBytes' | 'blockCacheSizeBytes'>): number {
  return MEMTABLES * sizes.memtableSizeBytes + sizes.blockCacheSizeBytes + OTHER_MB * MEBIBYTE;
}
