import type { Engine } from '../../../storage/engine/engine.ts';
import type { ScanRange } from '../../../storage/engine/range-cursors.ts';
import type { SharedScan } from '../../../storage/engine/shared-scan.ts';
import type { Executor } from '../../../ports/executor.ts';
import type { Reduction } from './reductions.ts';
import type { ReduceScanOutput, ScanJobs } from './scan-job.ts';

export interface ScanPoolLimits {
  /** The main thread reads this many keys of a scan itself, so a short one waits for no worker. */
  readonly ownKeys: number;
  /** The size of the output buffer for the lines of one morsel. */
  readonly outputBytes: number;
  /** A page has whole summaries, so they are a fraction of its size. */
  readonly summaryBytes: number;
  /** The largest morsel, in bytes of each level. */
  readonly maxMorselBytes: number;
}

const DEFAULT_LIMITS: ScanPoolLimits = {
  ownKeys: 4096,
  outputBytes: 4 << 20,
  summaryBytes: 60 << 10,
  maxMorselBytes: 8 << 20,
};

export interface ScanPoolOptions {
  readonly engine: Pick<Engine, 'shareMorsel'>;
  readonly executor: Executor<ScanJobs>;
  /** The executor's threads for scans. Default: 1. With 0, the main thread reads all keys. */
  readonly workers?: number;
  readonly limits?: Partial<ScanPoolLimits> | undefined;
}

/** Reduces morsels with a job of a higher layer. Its summaries have their own bytes. */
export interface MorselJob {
  readonly kind: 'job';
  /** The job looks only at the lengths of values, so it suits workers even if the values are large. */
  readonly skipsValues?: boolean;
  /** `dropped[0]` is not 0 once nobody waits for the result, so that a long job can give up. */
  run(scan: SharedScan, dropped: Int32Array): Promise<ReduceScanOutput>;
}

/** A morsel of a scan that was handed to the pool. */
export interface Morsel {
  /** The end of the morsel, if all of it fits into the output. Null if it extends past the last key. */
  readonly endKey: Uint8Array | null;
  /** The size that was asked for. */
  readonly bytes: number;
  readonly output: Uint8Array;
  /** Never rejects. */
  readonly result: Promise<ReduceScanOutput | Error>;
  /** Call it once. The output is used again when the job has ended too. */
  release(): void;
}

/** This many scans can keep all workers busy at the same time. */
const SCANS_AT_ONCE = 4;
const NO_OUTPUT = new Uint8Array(0);

/** Hands morsels of long scans to workers, and limits the memory that they hold. */
export class ScanPool {
  readonly limits: ScanPoolLimits;
  /** The morsels that a scan keeps in progress: one for each worker, and one that is being sent. */
  readonly morselsAhead: number;
  /** The keys of counts, exports and queries, by the thread that has read them. */
  readonly keys = { main: 0, worker: 0 };
  readonly #options: ScanPoolOptions;
  /** Outputs are used again, because V8 frees shared memory only when each thread has collected it. */
  readonly #spareOutputs: Uint8Array[] = [];
  #freeMorsels: number;

  constructor(options: ScanPoolOptions) {
    this.#options = options;
    this.limits = { ...DEFAULT_LIMITS, ...options.limits };
    this.morselsAhead = (options.workers ?? 1) + 1;
    this.#freeMorsels = options.workers === 0 ? 0 : SCANS_AT_ONCE * this.morselsAhead;
  }

  /** Whether a scan may begin a morsel. The last free slots are reserved for scans that have no morsel yet. */
  hasRoom(isAhead: boolean): boolean {
    return this.#freeMorsels > (isAhead ? this.morselsAhead : 0);
  }

  /** Begins the first morsel of a range, with what the engine has now. Ask `hasRoom` first. */
  begin(range: ScanRange, bytes: number, reduction: Reduction | MorselJob): Morsel {
    const { engine, executor } = this.#options;
    // Queries are repeated, and need the values. Exports are not repeated, and counts need only the keys.
    const shared = engine.shareMorsel(range, bytes, reduction.kind === 'job' && reduction.skipsValues !== true);
    const output = reduction.kind === 'lines' ? this.#takeOutput() : NO_OUTPUT;
    const dropped = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
    this.#freeMorsels--;
    let holders = 2;
    const release = (): void => {
      Atomics.store(dropped, 0, 1);
      if (--holders > 0) return;
      this.#freeMorsels++;
      if (output !== NO_OUTPUT) this.#spareOutputs.push(output);
    };
    const { scan } = shared;
    const run = async (): Promise<ReduceScanOutput | Error> => {
      try {
        if (reduction.kind === 'job') return await reduction.run(scan, dropped);
        const priority = reduction.kind === 'count' ? 'query' : 'scan';
        return await executor.run('reduceScan', { scan, reduction, output }, priority);
      } catch (error) {
        return error as Error;
      } finally {
        shared.release();
        release();
      }
    };
    return { endKey: scan.range.endKey, bytes, output, result: run(), release };
  }

  #takeOutput(): Uint8Array {
    return this.#spareOutputs.pop() ?? new Uint8Array(new SharedArrayBuffer(this.limits.outputBytes));
  }
}
