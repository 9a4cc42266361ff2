import type { TableOptions } from '../../lsm/table/table-builder.ts';
import type { CompactionLimits } from '../../lsm/compaction/picker.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Disk } from '../../../ports/disk.ts';
import type { Executor } from '../../../ports/executor.ts';
import type { TableDamage } from '../damage/table-damage.ts';
import type { EngineJobs } from '../jobs/jobs.ts';
import type { Retry } from '../retry.ts';
import type { CompactionPace } from './compaction-pace.ts';
import type { History } from './history.ts';
import type { TableStore } from './table-store.ts';
import type { VersionSet } from './version-set.ts';
import type { DiskSpace } from '../../space/disk-space.ts';

/** What compactions and imports of replicas share. */
export interface TreeContext {
  readonly versions: VersionSet;
  readonly store: TableStore;
  readonly history: History;
  readonly disk: Disk;
  readonly space: DiskSpace;
  readonly executor: Executor<EngineJobs>;
  readonly retry: Retry;
  readonly tablesDirectory: string;
  readonly limits: CompactionLimits;
  readonly targetTableBytes: number;
  readonly tableOptions: Partial<TableOptions>;
  /** An Int32: above 0 when the engine closes. */
  readonly closing: SharedArrayBuffer;
  /** Called for a failure that must end the node. */
  readonly onError: (error: unknown) => void;
}

export interface CompactorContext extends TreeContext {
  /** A backlog of this many tables is large: compactions are no longer deferred, and splits wait for them. */
  readonly urgentLevel0Tables: number;
  /** Disk space that compactions leave to flushes, so that they never make the node refuse writes. */
  readonly flushSpaceBytes: number;
  /** An Int32: above 0 while a flush waits for the worker of urgent jobs. */
  readonly flushesWaiting: SharedArrayBuffer;
  /** The number of workers that may share one compaction. */
  readonly threads: number;
  /** Each part of a compaction holds a block of every input, which can take more than a small node has left. */
  readonly hasLittleMemory: boolean;
  /** False: only `compactAll` compacts. */
  readonly automatic: boolean;
  readonly pace: CompactionPace;
  readonly damage: TableDamage;
  readonly logger: Logger;
}
