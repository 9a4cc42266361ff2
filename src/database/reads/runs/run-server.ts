import { CairnError } from '../../../base/errors.js';
import { failpoint } from '../../../base/failpoints.js';
import type { SharedScan } from '../../../storage/engine/shared-scan.js';
import type { Executor } from '../../../ports/executor.js';
import { PinCache } from '../parts/pin-cache.js';
import { readReplicas, type PartServerOptions } from '../parts/part-server.js';
import { readMorsel } from '../table-reads.js';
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

/** Has a worker read the keys of the local replicas, at a read timestamp that another node has chosen. */
export class RunServer {
  readonly #options: RunServerOptions;
  readonly #pins: PinCache;

  constructor(options: RunServerOptions) {
    this.#options = options;
    this.#pins = new PinCache(options.engine, options.clock);
  }

  /** Rejects as `PartServer.handle` does, and with `corruption`. */
  handle(request: RunRequest): Promise<SortedRun> {
    const { revision, indexes, maxBytes } = request;
    return readReplicas(this.#options, request, async (groups) => {
      failpoint('server-run-read');
      const replicas = { ...this.#options, groups, indexes, revision };
      const runs: SortedRun[] = [];
      let next: Uint8Array | null = request.startKey;
      let leftBytes = maxBytes;
      // A short run would waste the rest of the other nodes' runs, so it is filled from further morsels.
      do {
        const run: SortedRun = await readMorsel(replicas, next, maxBytes, (scan) => this.#readRun(scan, leftBytes));
        runs.push(run);
        leftBytes -= run.lines.length;
        next = run.next;
      } while (next !== null && leftBytes > 0);
      this.#pins.keep(revision);
      if (runs.length === 1) return runs[0]!;
      return {
        keys: Buffer.concat(runs.map(({ keys }) => keys)),
        lines: Buffer.concat(runs.map(({ lines }) => lines)),
        next,
      };
    });
  }

  #readRun(scan: SharedScan, maxBytes: number): Promise<SortedRun> {
    return this.#options.executor.run('readRun', { scan, maxBytes }, 'background').catch((error: Error) => {
      // A file could not be opened, for example. Another node can serve the run.
      throw error instanceof CairnError ? error : new CairnError('disk_error', error.message, { cause: error });
    });
  }
}
