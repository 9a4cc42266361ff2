import { CairnError } from '../../../base/errors.js';
import { failpoint } from '../../../base/failpoints.js';
import type { SharedScan } from '../../../storage/engine/shared-scan.js';
import type { Group } from '../../../replication/groups/group.js';
import type { Executor } from '../../../ports/executor.js';
import { PinCache } from '../parts/pin-cache.js';
import { readReplicas, type PartServerOptions } from '../parts/part-server.js';
import { TableReads } from '../table-reads.js';
import type { RunRequest, SortedRun } from './run-rpc.js';

export interface ReadRunInput {
  readonly scan: SharedScan;
  readonly maxBytes: number;
}

/** What a worker does for a run. */
export type RunJobs = { readRun: { input: ReadRunInput; output: SortedRun } };

export interface RunServerOptions extends PartServerOptions {
  readonly executor: Executor<RunJobs>;
}

/**
 * Has a worker read the keys of replicas here from their tables, at a read timestamp that another
 * node has found.
 */
export class RunServer {
  readonly #options: RunServerOptions;
  readonly #pins: PinCache;
  /**
   * The tables at the last timestamp, by partitions: what a request has brought into tables is
   * there for the next one, too.
   */
  readonly #tables = new Map<string, { readonly groups: readonly Group[]; readonly reads: TableReads }>();

  constructor(options: RunServerOptions) {
    this.#options = options;
    this.#pins = new PinCache(options.engine, options.clock);
  }

  /** Rejects as `PartServer.handle` does, and with `corruption`. */
  handle(request: RunRequest): Promise<SortedRun> {
    const { revision, indexes, startKey, maxBytes } = request;
    return readReplicas(this.#options, request, async (groups) => {
      failpoint('server-run-read');
      const shared = await this.#tablesOf(groups, revision, indexes).from(startKey);
      if (shared === null)
        throw new CairnError('not_leader', 'a replica was removed from this node during the read; retry');
      try {
        const run = await this.#options.executor.run('readRun', { scan: shared.scan, maxBytes }, 'background');
        this.#pins.keep(revision);
        return run;
      } catch (error) {
        if (error instanceof CairnError) throw error;
        // A file could not be opened, for example. Another node can serve the run.
        throw new CairnError('disk_error', (error as Error).message, { cause: error });
      } finally {
        shared.release();
      }
    });
  }

  #tablesOf(groups: readonly Group[], revision: number, indexes: readonly number[]): TableReads {
    const [before] = this.#tables.values();
    if (before?.reads.revision !== revision) this.#tables.clear();
    const name = groups.map(({ partition }) => partition).join();
    const known = this.#tables.get(name);
    if (known !== undefined && groups.every((group, i) => group === known.groups[i])) return known.reads;
    const byPartition = new Map(groups.map(({ partition }, i) => [partition, indexes[i]!]));
    const timestamp = { revision, indexes: byPartition, release: () => undefined };
    const reads = new TableReads({ ...this.#options, groups }, timestamp);
    this.#tables.set(name, { groups, reads });
    return reads;
  }
}
