import type { Revision } from '../../base/times.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { SharedScan } from '../../storage/engine/shared-scan.js';
import type { Group } from '../../replication/groups/group.js';
import { spaceOf, USER_DATA } from '../../storage/lsm/row-key.js';
import type { PinnedTimestamp } from './timestamps/read-timestamps.js';
import type { Gate } from '../transactions/lock-gate.js';
import { mustBeKept } from './history-gone.js';
import type { SortedRun } from './runs/run-rpc.js';
import type { RunReads } from './runs/run-reads.js';

export interface TableReadsOptions {
  readonly engine: Pick<Engine, 'flush' | 'shareScan' | 'keptFrom'>;
  readonly groups: readonly Group[];
  /** Makes the read wait for the intents of transactions. If absent, intents are not checked. */
  readonly gate?: Gate;
  /** Reads what other nodes have. */
  readonly runs?: RunReads | null;
}

/**
 * The keys of all partitions at one read timestamp, for a worker that reads them from the tables of
 * this node.
 */
export class TableReads {
  readonly #options: TableReadsOptions;
  readonly #timestamp: PinnedTimestamp;
  /** The replicas whose keys at the timestamp are in tables. */
  #flushed = '';

  constructor(options: TableReadsOptions, timestamp: PinnedTimestamp) {
    this.#options = options;
    this.#timestamp = timestamp;
  }

  get revision(): Revision {
    return this.#timestamp.revision;
  }

  /**
   * The keys from `startKey` on. The caller releases them. Null if this node does not have all
   * partitions. Rejects with `history_gone` or `unavailable`.
   */
  async from(startKey: Uint8Array): Promise<{ readonly scan: SharedScan; release(): void } | null> {
    const { engine, groups, gate } = this.#options;
    const { revision, indexes } = this.#timestamp;
    while (groups.every((group) => group.isCurrent && group.appliedIndex >= indexes.get(group.partition)!)) {
      mustBeKept(engine, revision);
      const spaces = groups.map(({ replicaId }) => spaceOf(replicaId, USER_DATA));
      const replicas = spaces.join();
      if (this.#flushed === replicas) return engine.shareScan({ spaces, startKey, endKey: null, at: revision });
      // Resolve the transactions that committed at or below the timestamp. No other rows can still appear there.
      const passing = gate?.pass(groups, revision, () => true) ?? null;
      if (passing !== null) await passing;
      // The worker reads only tables, so the memtables are flushed first.
      await engine.flush();
      this.#flushed = replicas;
    }
    return null;
  }

  /**
   * Lines of a backup with the keys from `startKey` on, from this node and others: about
   * `maxBytes`. Null if this node is alone. Rejects as `RunReads.read` does.
   */
  runs(startKey: Uint8Array, maxBytes: number): Promise<readonly SortedRun[]> | null {
    const { runs = null, groups } = this.#options;
    const partitions = groups.map(({ partition }) => partition);
    return runs?.read(this.#timestamp, partitions, startKey, maxBytes) ?? null;
  }

  close(): void {
    this.#timestamp.release();
  }
}
