// `cairn top` asks who and what causes the load. Counting every key of every request would cost as much as a get, and
// memory for each key. So a node counts only while somebody looks, samples its requests, and keeps the heavy hitters.
//
// Each kind of request is sampled at its own rate, so that a few queries are not lost among many gets. A sampled request
// has the *weight* of the requests that it stands for. Below about 500 requests a second, every request counts.

import { decodeText } from '../../base/decode-text.js';
import { LOAD_LISTS, type LoadCounts, type LoadList } from '../../base/diagnosis-json.js';
import { CairnError } from '../../base/errors.js';
import { HeavyHitters, type HeavyHitter } from '../../base/heavy-hitters.js';
import type { Clock } from '../../ports/clock.js';
import type { Random } from '../../ports/random.js';
import { bytesOfName, type KeyName, type RequestDetails } from './request-details.js';
import type { RequestSeries } from './request-metrics.js';

/** Each observation has its own tables, and so adds to the cost of a sample. */
export const MAX_OBSERVATIONS = 8;
/** With 16 sampled keys in each request, a key with 5 % of the requests still has more than 1 / 512 of all counts. */
const KEPT_NAMES = 512;
const SAMPLES_PER_SECOND = 500;
/** The rate of a kind is adapted after this many samples. */
const SAMPLES_PER_ROUND = 25;
/** A key counts toward its prefixes up to this many delimiters. */
const PREFIX_LEVELS = 3;
const DELIMITER = /[/:]/g;

/** What one node has seen. Names are bytes as latin1, and their counts are in the order of `LOAD_MEASURES`. */
export interface NodeLoad extends Record<LoadList, readonly HeavyHitter[]> {
  readonly nodeId: string;
  readonly total: LoadCounts;
}

export interface ProfiledRequest {
  readonly series: RequestSeries;
  readonly user: string | undefined;
  /** '' if it is not known. */
  readonly address: string;
  readonly details: RequestDetails;
}

type Amounts = readonly [requests: number, bytes: number, conflicts: number];

interface Sampler {
  /** The mean number of requests for each sample. */
  stride: number;
  requestsLeft: number;
  roundSamples: number;
  roundBeganMs: number;
}

interface Observation {
  readonly total: { requests: number; bytes: number; conflicts: number };
  readonly tables: Record<LoadList, HeavyHitters>;
  readonly end: (error: CairnError | null) => void;
}

export class LoadProfiler {
  /** A plain field, because every request reads it. */
  isActive = false;
  readonly #clock: Clock;
  readonly #random: Pick<Random, 'uint32'>;
  readonly #samplers = new Map<RequestSeries, Sampler>();
  readonly #observations = new Set<Observation>();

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
    const tables = byList(() => new HeavyHitters(KEPT_NAMES));
    const total = { requests: 0, bytes: 0, conflicts: 0 };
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
      const observation = { total, tables, end };
      this.#observations.add(observation);
      this.isActive = true;
    });
    return { total, ...byList((list) => heaviest(tables[list].all, limit)) };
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
  add({ series, user, address, details }: ProfiledRequest): void {
    const weight = details.weight ?? 1;
    const amounts: Amounts = [weight, weight * details.bytes, details.hasFailedComparison ? weight : 0];
    for (const { total } of this.#observations) {
      total.requests += amounts[0];
      total.bytes += amounts[1];
      total.conflicts += amounts[2];
    }
    this.#count('users', latin1Of(user ?? ''), amounts);
    this.#count('calls', `${series.protocol} ${series.label}`, amounts);
    if (address !== '') this.#count('addresses', address, amounts);
    this.#countKeys(details, amounts);
  }

  /** A key or a prefix counts once for each request. The keys share the bytes, and one of them gets the conflict. */
  #countKeys({ sampledKeys, key, prefix, conflictKey, keyCount }: RequestDetails, amounts: Amounts): void {
    const [weight, bytes, conflicts] = amounts;
    if (sampledKeys === null) {
      const name = key ?? prefix;
      // Only a sampled request knows which of its keys has conflicted.
      if (name !== null) this.#countName(latin1Of(name), key !== null, keyCount === 1 ? amounts : [weight, bytes, 0]);
      return;
    }
    const keys = new Set((conflictKey === null ? sampledKeys : [conflictKey, ...sampledKeys]).map(latin1Of));
    const conflicting = conflictKey === null && keys.size > 1 ? undefined : [...keys][0];
    const prefixes = new Map<string, Amounts>();
    for (const name of keys) {
      const ownConflicts = name === conflicting ? conflicts : 0;
      this.#count('keys', name, [weight, bytes / (keyCount > sampledKeys.length ? keyCount : keys.size), ownConflicts]);
      for (const each of prefixesOf(name)) {
        const [, earlierBytes, earlierConflicts] = prefixes.get(each) ?? [0, 0, 0];
        prefixes.set(each, [weight, earlierBytes + bytes / keys.size, earlierConflicts + ownConflicts]);
      }
    }
    for (const [name, sums] of prefixes) this.#count('prefixes', name, sums);
  }

  #countName(name: string, isKey: boolean, amounts: Amounts): void {
    const prefixes = prefixesOf(name);
    if (isKey) this.#count('keys', name, amounts);
    else if (prefixes.at(-1) !== name) prefixes.push(name);
    for (const prefix of prefixes) this.#count('prefixes', prefix, amounts);
  }

  #count(list: LoadList, name: string, amounts: readonly number[]): void {
    for (const { tables } of this.#observations) tables[list].add(name, amounts);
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

export function byList<T>(make: (list: LoadList) => T): Record<LoadList, T> {
  return Object.fromEntries(LOAD_LISTS.map((list) => [list, make(list)])) as Record<LoadList, T>;
}

/** The first `limit` entries by each measure, with the most requests first. */
export function heaviest(entries: readonly HeavyHitter[], limit: number): HeavyHitter[] {
  const by = (measure: number) => (a: HeavyHitter, b: HeavyHitter) => b.counts[measure]! - a.counts[measure]!;
  const firstBy = (measure: number): HeavyHitter[] =>
    entries
      .filter(({ counts }) => counts[measure]! > 0)
      .sort(by(measure))
      .slice(0, limit);
  return [...new Set([0, 1, 2].flatMap(firstBy))].sort(by(0));
}

/** The copy also frees the head of an HTTP request, which a slice of the path would keep in memory. */
function latin1Of(name: KeyName): string {
  return decodeText(typeof name === 'string' ? bytesOfName(name) : name, 'latin1');
}

function prefixesOf(key: string): string[] {
  const prefixes: string[] = [];
  DELIMITER.lastIndex = 0;
  while (prefixes.length < PREFIX_LEVELS && DELIMITER.test(key)) prefixes.push(key.slice(0, DELIMITER.lastIndex));
  return prefixes;
}
