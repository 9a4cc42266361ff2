import { Prng } from '../prng.ts';
import { marksOf } from './coverage.ts';
import { featuresOf, type Features } from './features/features.ts';
import { Meetings } from './features/meetings.ts';
import { mayRewind, runMirrors } from './mirrors/run-mirrors.ts';
import { partitionCountOf } from './partition-counts.ts';
import { Reached } from './reached.ts';
import { CONVERSION_SEEDS, ROOM_SEEDS, runCluster, swarmOf, type RunOptions, type RunResult } from './run.ts';
import type { Fault } from './swarm.ts';
import { runZones } from './zones/run-zones.ts';

/** This many seeds reach most coverage marks. */
const LONG_ENOUGH = 100;
/** The minimum share of client calls that must be neither rejected nor timed out. */
const MIN_ANSWERED_SHARE = 0.3;
const ROOM_SHARE = 0.5;
/** The shares of ordinary runs with queries that convert their indexes. */
const CONVERSION_SHARES = { withSplits: 0.8, withoutSplits: 0.2 };

export class Totals {
  readonly reached: Reached = new Reached();
  readonly meetings: Meetings = new Meetings();
  /** The number of seeds for each number of partitions. */
  readonly partitionCounts: Record<number, number> = {};
  seeds = 0;
  operations = 0;
  answered = 0;
  virtualMs = 0;
  readonly #marks = new Set<string>();

  add({ swarm, features, reached, operations, answered, virtualMs }: RunResult): void {
    this.seeds++;
    this.partitionCounts[swarm.groups] = (this.partitionCounts[swarm.groups] ?? 0) + 1;
    this.operations += operations;
    this.answered += answered;
    this.virtualMs += virtualMs;
    this.reached.add(reached);
    this.meetings.add(features);
    for (const mark of marksOf(features)) this.#marks.add(mark);
  }

  /** The coverage marks that a long campaign has missed. That is a matter of chance, so it is no failure. */
  get unreached(): string[] {
    return this.seeds < LONG_ENOUGH ? [] : [...this.#marks].filter((mark) => this.reached.get(mark) === 0);
  }

  /**
   * A store that answers nothing violates no guarantee, so too few answers also fail a long campaign. Null if there
   * were enough.
   */
  get shortfall(): string | null {
    if (this.seeds < LONG_ENOUGH) return null;
    if (this.answered < this.operations * MIN_ANSWERED_SHARE) {
      return `only ${this.answered} of ${this.operations} operations were answered`;
    }
    return null;
  }
}

export interface Seeds {
  readonly first: number;
  readonly count: number;
  /** Only seeds whose runs may have this fault. */
  readonly fault: Fault | 'rewind' | 'conversion' | undefined;
  /** These are on or off in every run. */
  readonly features: Partial<Features>;
  /** The number of partitions in every run. */
  readonly partitions: number | undefined;
}

/** Whether the seed's run converts its indexes, unless a flag turns queries off, or zones or mirrors on. */
export function mayConvert(seed: number): boolean {
  const { queries, splits, zones, mirrors } = featuresOf(seed);
  const share = splits ? CONVERSION_SHARES.withSplits : CONVERSION_SHARES.withoutSplits;
  return queries && !zones && !mirrors && new Prng(CONVERSION_SEEDS + seed).chance(share);
}

function mayHave(fault: NonNullable<Seeds['fault']>, seed: number): boolean {
  if (fault === 'conversion') return mayConvert(seed);
  return fault === 'rewind' ? mayRewind(seed) : swarmOf(seed).faults.has(fault);
}

/** Runs a seed as a campaign does. The seed decides about the partitions and each feature, unless the options do. */
export function runSeed(given: RunOptions): Promise<RunResult> {
  const features = { ...featuresOf(given.seed), ...given.features };
  const partitions = given.partitions ?? partitionCountOf(given.seed, features.splits);
  const hasRooms = new Prng(ROOM_SEEDS + given.seed).fork().chance(ROOM_SHARE);
  const hasConversion = features.queries && mayConvert(given.seed);
  const options = { hasRooms, hasConversion, ...given, features, partitions };
  if (features.mirrors) return runMirrors({ ...options, hasRewind: mayRewind(given.seed) });
  return features.zones
    ? runZones(options)
    : runCluster({ ...options, hasSlowReaders: true, fillsDisks: true, mayBreakLink: true });
}

/** Runs seeds in their order until one fails, all are done or `isOver`. */
export async function campaign(
  { first, count, fault, features, partitions }: Seeds,
  totals: Totals,
  isOver: () => boolean,
  onSeed: (result: RunResult) => void,
): Promise<RunResult | null> {
  for (let seed = first, done = 0; done < count && !isOver(); seed++) {
    if (fault !== undefined && !mayHave(fault, seed)) continue;
    done++;
    const result = await runSeed({ seed, features, partitions });
    totals.add(result);
    onSeed(result);
    if (result.failure !== null) return result;
  }
  return null;
}
