// `cairn top` asks who and what causes the load. Counting every key of every request would cost as much as a get, and
// memory for each key. So a node counts only while somebody looks, samples its requests, and keeps the heavy hitters.
//
// Each kind of request is sampled at its own rate, so that a few queries are not lost among many gets. A sampled request
// has the *weight* of the requests that it stands for. Below about 500 requests a second, every request counts.

import type { LoadCounts, LoadList } from '../../base/diagnosis-json.js';
import { CairnError } from '../../base/errors.js';
import type { HeavyHitter } from '../../base/heavy-hitters.js';
import type { Clock } from '../../ports/clock.js';
import type { Random } from '../../ports/random.js';
import { byList, heaviest, LoadTables, type ProfiledRequest } from './load-tables.js';
import type { RequestSeries } from './request-metrics.js';

/** Each observation has its own tables, and so adds to the cost of a sample. */
export const MAX_OBSERVATIONS = 8;
const SAMPLES_PER_SECOND = 500;
/** The rate of a kind is adapted after this many samples. */
const SAMPLES_PER_ROUND = 25;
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

interface Sampler {
  /** The mean number of requests for each sample. */
  stride: number;
  requestsLeft: number;
  roundSamples: number;
  roundBeganMs: number;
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
  readonly #samplers = new Map<RequestSeries, Sampler>();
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
        if (!this.isActive) this.#samplers.clear();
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

  /** Returns the weight of a request that begins, or 0. Call it only while `isActive`. */
  sample(series: RequestSeries): number {
    const sampler = this.#samplers.get(series) ?? this.#addSampler(series);
    if (--sampler.requestsLeft > 0) return 0;
    const weight = sampler.stride;
    if (++sampler.roundSamples === SAMPLES_PER_ROUND) this.#adapt(sampler);
    // A fixed distance could always miss a key that a program requests periodically.
    sampler.requestsLeft = 1 + (this.#random.uint32() % (2 * sampler.stride - 1));
    return weight;
  }

  /** Counts a request that has ended. A request that began before anybody looked stands for itself. */
  add(request: ProfiledRequest): void {
    for (const { tables } of this.#observations) tables.add(request, request.details.weight ?? 1);
  }

  /** Lets observations count the requests that a port has not answered yet. */
  addPort(listRunning: () => readonly RunningRequest[]): void {
    this.#ports.push(listRunning);
  }

  /** Long queries and slow readers can overload a node while no request ends. */
  #addRunning(tables: LoadTables): void {
    const beganBeforeMs = this.#clock.monotonicMs() - LONG_RUNNING_MS;
    for (const request of this.#ports.flatMap((listRunning) => listRunning())) {
      if (request.startedMs <= beganBeforeMs && !request.details.isLongByDesign) tables.add(request, 1);
    }
  }

  #addSampler(series: RequestSeries): Sampler {
    const sampler = { stride: 1, requestsLeft: 1, roundSamples: 0, roundBeganMs: this.#clock.monotonicMs() };
    this.#samplers.set(series, sampler);
    return sampler;
  }

  /** A burst arrives within one loop turn, so the stride at most doubles in each round. */
  #adapt(sampler: Sampler): void {
    const nowMs = this.#clock.monotonicMs();
    const wantedMs = (1000 * SAMPLES_PER_ROUND) / SAMPLES_PER_SECOND;
    const factor = Math.min(2, wantedMs / (nowMs - sampler.roundBeganMs));
    sampler.stride = Math.max(1, Math.round(sampler.stride * factor));
    sampler.roundSamples = 0;
    sampler.roundBeganMs = nowMs;
  }
}
