// `cairn top` asks who and what causes the load. Counting every key of every request would cost as much as a get, and
// memory for each key. So a node counts only while somebody looks, samples its requests, and keeps the heavy hitters.
//
// A request is sampled when it ends, because only then is its size known. Requests of one kind, a similar size and the
// same outcome form a *stratum*, and each stratum is sampled at its own rate. So a few queries, large values or
// conflicts are not lost among many small gets. A request is taken with a probability of 1 / *weight*, and then counts
// `weight` times, so no sum has a bias. Below about 500 requests a second in a stratum, every request counts.
//
// A stream may last for days, so each of its parts is sampled in the same way when it is sent.

import type { LoadCounts, LoadList } from '../../base/diagnosis-json.ts';
import { CairnError } from '../../base/errors.ts';
import type { HeavyHitter } from '../../base/heavy-hitters.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Random } from '../../ports/random.ts';
import { byList, heaviest, LoadTables, type Amounts, type ProfiledRequest } from './load-tables.ts';
import type { RequestSeries } from './request-metrics.ts';

/** Each observation has its own tables, and so adds to the cost of a sample. */
export const MAX_OBSERVATIONS = 8;
const SAMPLES_PER_SECOND = 500;
/** The rate of a stratum is averaged over about this time. */
const RATE_WINDOW_MS = 200;
/** All keys of a sample are counted, and this many keys cost as much as a further sample. */
const KEYS_PER_SAMPLE = 16;
/** The outcomes that have separate strata. */
const [ENDED, CONFLICT, PART] = [0, 1, 2];
/** A request that has run for this long counts in each observation until it ends. */
const LONG_RUNNING_MS = 500;

export interface RunningRequest extends ProfiledRequest {
  readonly startedMs: number;
}

/** What one node has seen. Names are bytes as latin1, and their counts are in the order of `LOAD_MEASURES`. */
export interface NodeLoad extends Record<LoadList, readonly HeavyHitter[]> {
  readonly nodeId: string;
  readonly total: LoadCounts;
}

interface Stratum {
  /** What counting all recent requests would have cost, in samples. It decays exponentially. */
  cost: number;
  updatedMs: number;
}

interface Observation {
  readonly tables: LoadTables;
  readonly end: (error: CairnError | null) => void;
}

export class LoadProfiler {
  /** A plain field, because every request reads it. */
  isActive = false;
  readonly #clock: Clock;
  readonly #random: Pick<Random, 'uint32'>;
  readonly #strata = new Map<RequestSeries, Stratum[]>();
  readonly #observations = new Set<Observation>();
  readonly #ports: (() => readonly RunningRequest[])[] = [];

  constructor(clock: Clock, random: Pick<Random, 'uint32'>) {
    this.#clock = clock;
    this.#random = random;
  }

  /** Resolves after `durationMs` with the first `limit` names of each list, by each measure. */
  async observe(durationMs: number, limit: number): Promise<Omit<NodeLoad, 'nodeId'>> {
    if (this.#observations.size >= MAX_OBSERVATIONS) {
      const problem = `${MAX_OBSERVATIONS} clients are already observing the load of this node; retry later`;
      throw new CairnError('overloaded', problem);
    }
    const tables = new LoadTables();
    await new Promise<void>((resolve, reject) => {
      const end = (error: CairnError | null): void => {
        timer.cancel();
        this.#observations.delete(observation);
        this.isActive = this.#observations.size > 0;
        if (error === null) resolve();
        else reject(error);
      };
      const timer = this.#clock.setTimer(durationMs, () => end(null));
      const observation = { tables, end };
      this.#observations.add(observation);
      this.isActive = true;
    });
    this.#addRunning(tables);
    return { total: tables.total, ...byList((list) => heaviest(tables.lists[list].all, limit)) };
  }

  /** Fails all observations, so that they do not delay a shutdown. A part of their time would give rates that are too low. */
  close(): void {
    for (const { end } of this.#observations) end(new CairnError('shutting_down', 'the node is shutting down'));
  }

  /** Counts a request that has ended. Call it only while `isActive`. */
  add(request: ProfiledRequest, sampledWeight?: number): void {
    const { bytes, keyCount, hasFailedComparison } = request.details;
    const outcome = hasFailedComparison ? CONFLICT : ENDED;
    const weight = sampledWeight ?? this.sample(request.series, bytes, this.#clock.monotonicMs(), outcome, keyCount);
    if (weight > 0) this.#count(request, [weight, weight * bytes, hasFailedComparison ? weight : 0]);
  }

  /** Counts a part of a stream, such as a page or an event. Call it only while `isActive`. */
  addPart(request: ProfiledRequest, bytes: number): void {
    const weight = this.sample(request.series, bytes, this.#clock.monotonicMs(), PART);
    if (weight > 0) this.#count(request, [0, weight * bytes, 0]);
  }

  /** Returns the weight of a request, or 0. A hot path calls this before `add`, to build only the sampled requests. */
  sample(series: RequestSeries, bytes: number, nowMs: number, outcome: number = ENDED, keyCount = 1): number {
    // The sizes in a stratum differ by less than a factor of 4.
    const index = 3 * (Math.clz32(bytes) >> 1) + outcome;
    let strata = this.#strata.get(series);
    if (strata === undefined) this.#strata.set(series, (strata = []));
    const stratum = (strata[index] ??= { cost: 0, updatedMs: nowMs });
    if (nowMs > stratum.updatedMs) {
      stratum.cost *= Math.exp((stratum.updatedMs - nowMs) / RATE_WINDOW_MS);
      stratum.updatedMs = nowMs;
    }
    const weight = 1 + Math.floor((1000 * stratum.cost) / RATE_WINDOW_MS / SAMPLES_PER_SECOND);
    stratum.cost += Math.max(1, keyCount / KEYS_PER_SAMPLE);
    return this.#random.uint32() % weight === 0 ? weight : 0;
  }

  /** Lets observations count the requests that a port has not answered yet. */
  addPort(listRunning: () => readonly RunningRequest[]): void {
    this.#ports.push(listRunning);
  }

  /** Long queries and slow readers can overload a node while no request ends. */
  #addRunning(tables: LoadTables): void {
    const beganBeforeMs = this.#clock.monotonicMs() - LONG_RUNNING_MS;
    for (const request of this.#ports.flatMap((listRunning) => listRunning())) {
      if (request.startedMs <= beganBeforeMs && !request.details.isLongByDesign) tables.add(request, [1, 0, 0]);
    }
  }

  #count(request: ProfiledRequest, amounts: Amounts): void {
    for (const { tables } of this.#observations) tables.add(request, amounts);
  }
}
