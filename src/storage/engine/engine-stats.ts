import { totalBytes } from '../lsm/version/table-file.ts';
import type { BlockCache } from './cache/block-cache.ts';
import type { FlushPipeline } from './memtables/flush-pipeline.ts';
import type { MemtableSet } from './memtables/memtable-set.ts';
import type { Compactor } from './tree/compactor.ts';
import type { VersionSet } from './tree/version-set.ts';

export interface EngineStats {
  /** Used bytes of the active memtable. */
  readonly memtableBytes: number;
  readonly frozenMemtables: number;
  /** The arenas of all memtables, including spare ones. */
  readonly memtableArenaBytes: number;
  readonly levels: readonly { readonly files: number; readonly bytes: number }[];
  /** About the size of the indexes and filters of open tables. */
  readonly tableMetaBytes: number;
  readonly flushedTables: number;
  readonly flushedBytes: number;
  readonly compactions: number;
  readonly compactionRunning: boolean;
  readonly compactionBacklogTables: number;
  readonly compactionReadBytes: number;
  readonly compactionWrittenBytes: number;
  readonly blockCacheBytes: number;
  readonly blockCacheBlocks: number;
  readonly blockCacheHits: number;
  readonly blockCacheMisses: number;
}

export function collectStats(
  memtables: MemtableSet,
  versions: VersionSet,
  cache: BlockCache,
  flushes: FlushPipeline,
  compactor: Compactor,
): EngineStats {
  const { version, levels } = versions.current;
  return {
    memtableBytes: memtables.active.memtable.usedBytes,
    frozenMemtables: memtables.frozen.length,
    memtableArenaBytes: memtables.arenaBytes,
    levels: version.levels.map((tables) => ({ files: tables.length, bytes: totalBytes(tables) })),
    tableMetaBytes: levels.flat().reduce((sum, { reader }) => sum + reader.memoryBytes, 0),
    flushedTables: flushes.flushedTables,
    flushedBytes: flushes.flushedBytes,
    compactions: compactor.runner.compactions,
    compactionRunning: compactor.running,
    compactionBacklogTables: compactor.backlogTables,
    compactionReadBytes: compactor.runner.readBytes,
    compactionWrittenBytes: compactor.runner.writtenBytes,
    blockCacheBytes: cache.bytes,
    blockCacheBlocks: cache.count,
    blockCacheHits: cache.hits,
    blockCacheMisses: cache.misses,
  };
}
