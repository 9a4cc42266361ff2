// Reads one page with one plan. Each partition is read on a node that has a replica, and all results go
// into one collector. The position advances atomically with the results: locally with each candidate,
// remotely with each step. So when a node fails, another replica continues at the position, and no key is
// counted twice or left out (rule steps-count-once).

import { CairnError, type ErrorCode } from '../../base/errors.ts';
import type { Principal } from '../../base/principal.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { TimeSlice } from '../../ports/slice.ts';
import { pageShare } from '../reads/replica-reads/page-share.ts';
import {
  indexesOf,
  type Failures,
  type ReplicaReads,
  type ReplicaTimestamp,
} from '../reads/replica-reads/replica-reads.ts';
import { withoutBound } from './best-items.ts';
import { collectorOf, mergePartial, PageCollector, type Collector, type Task } from './collector.ts';
import { SCAN_IS_CHEAPER } from './index-reads/budgeted-candidates.ts';
import type { Candidates, IndexWork } from './plan.ts';
import type { QueryStats } from './query-options.ts';
import { RankView } from './rank.ts';
import { KEYS_AT_ONCE, openCandidates, type Part, type LocalCandidatesOptions } from './local-candidates.ts';
import { QUERY_STEP, type StepRequest, type StepResponse } from './step-rpc.ts';

export interface PageReadOptions extends LocalCandidatesOptions, Pick<ClusterContext, 'nodeId' | 'ask'> {
  /** Chooses the nodes. */
  readonly replicaReads: ReplicaReads;
  readonly stats: QueryStats;
}

/** The query that a page belongs to. */
export interface RunningQuery {
  readonly user: Principal | undefined;
  readonly slice: TimeSlice;
  /** Throws the reason if the query has to end. */
  check(): void;
}

/** How far some partitions are read. */
interface Progress {
  /** Its `after` advances when a node has sent its share of the page. */
  task: Task;
  position: Uint8Array;
  /** The deadline for finding a replica. Any progress extends it. */
  deadlineMs: number;
}

/** These errors are about the query, so another replica would give them too. */
const OF_THE_QUERY: ReadonlySet<ErrorCode> = new Set([
  'invalid_query',
  'query_too_slow',
  'too_large',
  'index_refused',
] as const);
const START = new Uint8Array(0);

export class PageRead {
  readonly collector: Collector;
  readonly #options: PageReadOptions;
  readonly #reader: RunningQuery;
  readonly #task: Task;
  readonly #timestamp: ReplicaTimestamp;
  readonly #failures: Failures = new Map();
  readonly #open = new Set<Candidates>();
  /** The first read of each node. Together they usually fill the page. */
  readonly #firstReads: Promise<unknown>[] = [];
  readonly #works: IndexWork[] = [];
  #rowsElsewhere = 0;
  #partitionCount = 0;
  #examinedElsewhere = 0;
  #isClosed = false;

  constructor(options: PageReadOptions, reader: RunningQuery, task: Task, timestamp: ReplicaTimestamp) {
    this.collector = collectorOf(task);
    this.#options = options;
    this.#reader = reader;
    this.#task = task;
    this.#timestamp = timestamp;
  }

  get examined(): number {
    return this.collector.examined + this.#examinedElsewhere;
  }

  get indexRows(): number {
    return this.#works.reduce((sum, { rows }) => sum + rows, this.#rowsElsewhere);
  }

  /** Resolves when the collector has all that it needs of these partitions, or this is closed. */
  read(partitions: readonly number[]): Promise<void> {
    this.#partitionCount = partitions.length;
    return this.#readFrom(partitions, {
      task: this.#task,
      position: START,
      deadlineMs: this.#options.replicaReads.deadlineMs(),
    });
  }

  /** Ends the reads that are still in progress. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#options.stats.examined += this.collector.examined;
    for (const candidates of this.#open) candidates.close();
  }

  async #readFrom(partitions: readonly number[], from: Progress): Promise<void> {
    const byNode = await this.#options.replicaReads.chooseNodes(
      this.#timestamp,
      partitions,
      this.#failures,
      from.deadlineMs,
    );
    const reads: Promise<void>[] = [];
    for (const [nodeId, own] of byNode) reads.push(this.#readOn(nodeId, own, { ...from }));
    await (reads.length === 1 ? reads[0] : Promise.all(reads));
  }

  async #readOn(nodeId: string, partitions: readonly number[], progress: Progress): Promise<void> {
    const { nodeId: self, replicaReads } = this.#options;
    if (!this.#shouldContinue()) return;
    const timestamp = this.#timestamp;
    const indexes = indexesOf(timestamp, partitions);
    const part = {
      task: progress.task,
      revision: timestamp.revision,
      partitions,
      indexes,
      position: progress.position,
    };
    try {
      await (nodeId === self ? this.#readHere(part, progress) : this.#readThere(nodeId, part, progress));
    } catch (error) {
      if (!(error instanceof CairnError) || OF_THE_QUERY.has(error.code)) throw error;
      if (!this.#shouldContinue()) return;
      replicaReads.failed(nodeId, error, this.#failures);
      await this.#readFrom(partitions, progress);
    }
  }

  async #readHere(part: Part, progress: Progress): Promise<void> {
    // The page's own collector would admit the items of a share a second time.
    const sink = part.task === this.#task ? this.collector : collectorOf(part.task, this.collector.bound);
    const work = { rows: 0, lookups: 0, misses: 0 };
    this.#works.push(work);
    const candidates = openCandidates(this.#options, part, sink, work, this.#reader.slice, false);
    this.#open.add(candidates);
    try {
      for (let isFirst = true; !candidates.done && this.#shouldContinue(); isFirst = false) {
        const reading = candidates.read(KEYS_AT_ONCE);
        if (isFirst) this.#firstReads.push(reading);
        await reading;
        progress.deadlineMs = this.#options.replicaReads.deadlineMs();
      }
    } catch (error) {
      if (sink === this.collector) progress.position = candidates.position;
      throw error;
    } finally {
      this.#open.delete(candidates);
      candidates.close();
    }
    if (sink === this.collector) return;
    this.collector.examined += sink.examined;
    await this.#merge(sink.partial());
  }

  async #readThere(nodeId: string, part: Part, progress: Progress): Promise<void> {
    const { replicaReads } = this.#options;
    const sharing = this.#readShare(nodeId, part, progress);
    this.#firstReads.push(sharing);
    if (await sharing) return;
    if (progress.task !== part.task) {
      await Promise.allSettled(this.#firstReads);
      if (!this.#admitsMore(progress.task)) return;
    }
    for (let earlierRows = 0; this.#shouldContinue();) {
      const step = { ...part, task: progress.task, position: progress.position, bound: this.collector.bound };
      const { partial, position, indexRows } = await this.#step(nodeId, { ...step, earlierRows });
      earlierRows += indexRows;
      await this.#merge(partial);
      if (position === null) return;
      progress.position = position;
      progress.deadlineMs = replicaReads.deadlineMs();
    }
  }

  /**
   * An index in result order stops at the limit, so the first step asks a node only for its share of the page.
   * Resolves to true if the node has no further item.
   */
  async #readShare(nodeId: string, part: Part, progress: Progress): Promise<boolean> {
    const { task, partitions } = part;
    const { request, plan } = task;
    if (request.kind !== 'query' || plan.index === null || plan.sortsInMemory || this.#failures.size > 0) return false;
    const limit = pageShare(request.limit, partitions.length / this.#partitionCount);
    if (limit === request.limit || part.position.length > 0) return false;
    const step = { ...part, task: { ...task, request: { ...request, limit } }, bound: null };
    const { partial, position } = await this.#step(nodeId, step);
    const share = withoutBound(partial);
    if (share === null) {
      // The lower limit has excluded no item, so this was an ordinary step.
      await this.#merge(partial);
      if (position === null) return true;
      progress.position = position;
    } else if (position === null) {
      await this.#merge(share.items);
      progress.task = { ...task, after: share.lastRank };
    }
    // A full share of an unfinished step may lack better items. It is discarded, and ordinary steps start over.
    return false;
  }

  /** Whether an item that ranks behind `after` can still enter the page. */
  #admitsMore({ after }: Task): boolean {
    return this.collector instanceof PageCollector && this.collector.items.admits(RankView.of(after!));
  }

  async #step(nodeId: string, step: StepRequest): Promise<StepResponse> {
    const { ask, replicaReads } = this.#options;
    const response = await ask(QUERY_STEP, nodeId, { ...step, user: this.#reader.user }, replicaReads.responseMs);
    this.#examinedElsewhere += response.examined;
    this.#rowsElsewhere += response.indexRows;
    if (response.prefersScan) throw SCAN_IS_CHEAPER;
    return response;
  }

  async #merge(partial: Uint8Array): Promise<void> {
    if (this.#shouldContinue()) await mergePartial(this.collector, partial, this.#reader.slice).catch(unmerged);
  }

  #shouldContinue(): boolean {
    this.#reader.check();
    return !this.#isClosed;
  }
}

/** A part of the result may already be merged, so no other replica may repeat the step. */
function unmerged(error: unknown): never {
  if (!(error instanceof CairnError) || OF_THE_QUERY.has(error.code)) throw error;
  throw new CairnError('protocol_error', `a node has sent a damaged partial result: ${error.message}`, {
    cause: error,
  });
}
