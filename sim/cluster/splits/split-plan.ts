import { FAILPOINTS, type Failpoint } from '../../../src/base/failpoints.ts';
import type { Prng } from '../../prng.ts';
import type { PlannedFault } from '../fault-plan.ts';
import { MAX_FEW_GROUPS } from '../swarm.ts';

export const SPLIT_REQUESTS = ['manual-split', 'automatic-split', 'cancelled-split', 'retargeted-split'] as const;
export const SPLIT_FAILPOINTS = Object.keys(FAILPOINTS).filter((name) => name.startsWith('split-')) as Failpoint[];

/** What the operator asks for at `atMs`, or after the split before it has ended. */
export interface PlannedSplit extends PlannedFault<(typeof SPLIT_REQUESTS)[number]> {
  readonly partitions: number;
}

export interface SplitPlan {
  readonly splits: readonly PlannedSplit[];
  /** Each injects one fault at its failpoint, whenever a split gets there. */
  readonly faults: readonly PlannedFault<Failpoint>[];
  /** The run's limits must suit this partition count. */
  readonly maxPartitions: number;
  readonly dice: number;
}

const KINDS = ['manual-split', 'manual-split', ...SPLIT_REQUESTS] as const;
/** With the factor 32, a copy reads its parent twice. */
const RARE_FACTOR = 32;
const RARE_FACTOR_SHARE = 0.04;
/** The policy may choose this many partitions for nine nodes. */
const AUTOMATIC_PARTITIONS = 64;
const FAULT_COUNTS = [0, 1, 2, 4];
/** The share of the time with faults in which the splits are requested. */
const REQUEST_SHARE = 0.6;

/** The product accepts no other counts. The simulator also runs 3 partitions, to find code that relies on that. */
export function canSplit(partitions: number): boolean {
  return Number.isInteger(Math.log2(partitions));
}

/** Draws one or two splits and fewer than ten faults, which are numbered from `firstNumber`. */
export function drawSplitPlan(prng: Prng, from: number, firstNumber: number, durationMs: number): SplitPlan {
  const times = Array.from({ length: from >= MAX_FEW_GROUPS ? 1 : prng.pick([1, 2]) }, () => prng.unit());
  let partitions = from;
  const splits = times
    .sort((a, b) => a - b)
    .map((share, i): PlannedSplit => {
      const factors = [2, 2, 4, 8].filter((factor) => factor === 2 || partitions * factor <= MAX_FEW_GROUPS);
      partitions *= partitions === 1 && prng.chance(RARE_FACTOR_SHARE) ? RARE_FACTOR : prng.pick(factors);
      const atMs = share * REQUEST_SHARE * durationMs;
      return { number: firstNumber + i, atMs, fault: prng.pick(KINDS), durationMs: 0, dice: prng.uint32(), partitions };
    });
  const faults = Array.from({ length: prng.pick(FAULT_COUNTS) }, (_, i) => {
    const number = firstNumber + splits.length + i;
    return { number, atMs: 0, fault: prng.pick(SPLIT_FAILPOINTS), durationMs, dice: prng.uint32() };
  });
  const isAutomatic = splits.some(({ fault }) => fault === 'automatic-split');
  const maxPartitions = Math.max(partitions, isAutomatic ? AUTOMATIC_PARTITIONS : 0);
  return { splits, faults, maxPartitions, dice: prng.uint32() };
}
