import { CairnError } from '../../base/errors.ts';
import { failpoint } from '../../base/failpoints.ts';
import { AdmissionQueue, WAIT_SHARE } from '../../ports/admission-queue.ts';
import { readReplicas } from '../reads/replica-reads/replica-read-server.ts';
import { PinCache } from '../reads/replica-reads/pin-cache.ts';
import { collectorOf, GroupCollector, type Collector } from './collector.ts';
import { SCAN_IS_CHEAPER } from './index-reads/budgeted-candidates.ts';
import type { QueryStats } from './query-options.ts';
import type { QuerySlices } from './query-slices.ts';
import { KEYS_AT_ONCE, openCandidates, type LocalCandidatesOptions } from './local-candidates.ts';
import { QUERY_STEP, type StepRequest, type StepResponse } from './step-rpc.ts';

/** A step ends when it reaches either limit, or after STEP_MS. */
export interface StepLimits {
  /** The examined keys. */
  readonly stepKeys: number;
  /** The size of the partial result. */
  readonly stepBytes: number;
}

export interface StepServerOptions extends LocalCandidatesOptions {
  readonly slices: QuerySlices;
  readonly stats: QueryStats;
  readonly limits?: Partial<StepLimits> | undefined;
}

const DEFAULT_LIMITS: StepLimits = { stepKeys: Infinity, stepBytes: 1 << 20 };
/** A step is this short, because it may also wait a second for a worker, and must respond within 2 seconds. */
const STEP_MS = 250;
/** This bounds memory: each step holds a partial result. Further steps wait. */
export const MAX_CONCURRENT_STEPS = 128;

/**
 * Filters, sorts and aggregates the local replicas for a query that runs on another node. It keeps
 * nothing of the query between two steps, so any replica can take the next one.
 */
export class StepServer {
  readonly queue: AdmissionQueue;
  readonly #options: StepServerOptions;
  readonly #limits: StepLimits;
  readonly #pins: PinCache;
  #isClosed = false;

  constructor(options: StepServerOptions) {
    this.queue = new AdmissionQueue('query steps', MAX_CONCURRENT_STEPS, options.clock, options.queuePool);
    this.#options = options;
    this.#limits = { ...DEFAULT_LIMITS, ...options.limits };
    this.#pins = new PinCache(options.engine, options.clock);
  }

  /** Rejects as `ReplicaReadServer.handle` does, or with the error of the query. */
  async handle(step: StepRequest, timeoutMs: number): Promise<StepResponse> {
    if (!this.queue.tryAcquire()) {
      const bytes = QUERY_STEP.request.encode(step).length;
      await this.queue.wait({ bytes, maxWaitMs: timeoutMs * WAIT_SHARE, user: step.user });
    }
    let collector: Collector | undefined;
    try {
      collector = collectorFor(step);
      return await readReplicas(this.#options, step, () => this.#read(step, collector!));
    } finally {
      this.queue.release();
      this.#options.stats.examined += collector?.examined ?? 0;
    }
  }

  close(): void {
    this.#isClosed = true;
  }

  async #read(step: StepRequest, collector: Collector): Promise<StepResponse> {
    failpoint('server-part-read');
    const { clock, slices, scanPool } = this.#options;
    const isLater = step.position.length > 0;
    // The first step waits for no worker, so that a short query is answered soon.
    const maxKeys = Math.min(this.#limits.stepKeys, isLater ? Infinity : scanPool.limits.ownKeys);
    const untilMs = clock.monotonicMs() + STEP_MS;
    const isFull = (): boolean => collector.examined >= maxKeys || collector.bytes >= this.#limits.stepBytes;
    const slice = slices.slice(isLater);
    const work = { rows: 0, lookups: 0, misses: 0 };
    const candidates = openCandidates(this.#options, step, collector, work, slice, isLater);
    try {
      while (!candidates.done) {
        if (this.#isClosed) throw new CairnError('shutting_down', 'this node is shutting down');
        await candidates.read(Math.min(KEYS_AT_ONCE, maxKeys - collector.examined));
        if (isFull() || clock.monotonicMs() >= untilMs) break;
      }
      if (isLater && !candidates.done) this.#pins.keep(step.revision);
      const position = candidates.done ? null : candidates.position;
      const partial = collector instanceof GroupCollector ? await collector.slicedPartial(slice) : collector.partial();
      return { partial, examined: collector.examined, indexRows: work.rows, prefersScan: false, position };
    } catch (error) {
      if (error !== SCAN_IS_CHEAPER) throw error;
      const partial = new Uint8Array(0);
      return { partial, examined: collector.examined, indexRows: work.rows, prefersScan: true, position: null };
    } finally {
      candidates.close();
    }
  }
}

/** A malformed request must not end the process. */
function collectorFor({ task, bound }: StepRequest): Collector {
  try {
    return collectorOf(task, bound);
  } catch (error) {
    throw new CairnError('protocol_error', 'another node has sent an invalid query or plan', { cause: error });
  }
}
