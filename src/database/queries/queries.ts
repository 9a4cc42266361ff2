import { CairnError } from '../../base/errors.ts';
import { LinkedList } from '../../base/linked-list.ts';
import type { Features } from '../../base/versions.ts';
import { requireFilterFeatures } from '../../encoding/json/filter/filter.ts';
import { hasPosition } from '../../encoding/json/filter/path.ts';
import type { AnyRequest } from '../../encoding/json/query/request.ts';
import { AdmissionQueue, WAIT_SHARE } from '../../ports/admission-queue.ts';
import { TimestampPins, type TimestampPinsOptions } from '../reads/timestamp-pins.ts';
import { beforePosition, projectedPage } from './late-projection.ts';
import type { PageReadOptions } from './page-read.ts';
import type { QueryOptions, QueryStats } from './query-options.ts';
import { QueryRun, type QueryRunOptions } from './query-run.ts';
import { QuerySlices } from './query-slices.ts';
import { StepServer, type StepLimits } from './step-server.ts';

export interface QueriesOptions
  extends
    Omit<PageReadOptions, 'stats' | 'host' | 'gate'>,
    Pick<QueryRunOptions, 'indexes' | 'gate' | 'features'>,
    TimestampPinsOptions {
  readonly tuning?: { readonly queries?: Partial<StepLimits> };
}

/** This bounds memory: each query may hold a page of items or its groups. Further queries wait. */
export const MAX_RUNNING_QUERIES = 64;
const DRAIN_MS = 1000;

/** Runs the queries and aggregates of this node's clients, and steps of those of other nodes. */
export class Queries {
  readonly stats: QueryStats = { running: 0, byScan: 0, byIndex: 0, examined: 0, timeouts: 0, replans: 0 };
  /** The caller serves QUERY_STEP with it, after a check of the reader's rights. */
  readonly steps: StepServer;
  readonly queue: AdmissionQueue;
  readonly #options: QueryRunOptions;
  readonly #features: Features;
  readonly #running = new LinkedList<QueryRun>();
  #isClosed = false;

  constructor(options: QueriesOptions) {
    this.#options = {
      ...options,
      stats: this.stats,
      timestamps: new TimestampPins(options),
      slices: new QuerySlices(options.clock),
      allPartitions: options.host.groups.map(({ partition }) => partition),
    };
    this.#features = options.features;
    this.queue = new AdmissionQueue('queries', MAX_RUNNING_QUERIES, options.clock, options.queuePool);
    this.steps = new StepServer({ ...this.#options, limits: options.tuning?.queries });
  }

  /** See `Service.query`. */
  async run(request: AnyRequest, client: QueryOptions): Promise<Uint8Array> {
    if (this.#isClosed) throw shuttingDown();
    if (request.kind === 'query' && !this.#features.has('array-positions') && request.fields?.some(hasPosition)) {
      return projectedPage(
        await this.run({ ...request, fields: request.fields.map(beforePosition) }, client),
        request.fields,
      );
    }
    requireFilterFeatures(this.#features, request.filter);
    const run = new QueryRun(this.#options, this.#features.has('exact-sorts') ? request : withCutSort(request), client);
    const admitted = this.queue.tryAcquire() ? null : this.#waitForPermit(request, client);
    const answer = run.answer(admitted);
    // A query that fails while it waits reports the error after its wait, so that the permit is released below.
    if (admitted !== null) answer.catch(() => undefined);
    const waitedMs = admitted === null ? 0 : await admitted;
    const timer = this.#options.clock.setTimer(request.timeoutMs - waitedMs, () => void run.timeOut());
    const entry = this.#running.push(run);
    this.stats.running = this.#running.length;
    try {
      if (this.#isClosed) run.end(shuttingDown());
      return await answer;
    } finally {
      timer.cancel();
      this.#running.remove(entry);
      this.stats.running = this.#running.length;
      this.queue.release();
    }
  }

  /** Resolves with the part of the query's timeout that the wait has used. Throws if the queue is full. */
  #waitForPermit(request: AnyRequest, { user, caller }: QueryOptions): Promise<number> {
    const { clock } = this.#options;
    const arrivedMs = clock.monotonicMs();
    const maxWaitMs = request.timeoutMs * WAIT_SHARE;
    const admitted = this.queue.wait({ bytes: JSON.stringify(request).length, maxWaitMs, user, caller });
    return admitted.then(() => Math.min(maxWaitMs, clock.monotonicMs() - arrivedMs));
  }

  /**
   * The node stops within `timeoutMs`. Long queries end before that with an error, so that their
   * clients can ask another node.
   */
  drain(timeoutMs: number): void {
    this.#options.clock.setTimer(Math.min(DRAIN_MS, timeoutMs / 2), () => this.close());
  }

  /** Ends all queries. */
  close(): void {
    this.#isClosed = true;
    this.steps.close();
    this.queue.rejectAll(shuttingDown());
    for (const run of this.#running.toArray()) run.end(shuttingDown());
  }
}

function shuttingDown(): CairnError {
  return new CairnError('shutting_down', 'this node is shutting down; send the query to another one');
}

/** All nodes must rank a value alike, or the next page would skip or repeat items. */
function withCutSort(request: AnyRequest): AnyRequest {
  if (request.kind !== 'query') return request;
  return { ...request, sort: request.sort.map(({ path, isDescending }) => ({ path, isDescending })) };
}
