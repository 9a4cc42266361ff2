import { wholeNumber } from './whole-number.ts';

/** By the remainder of the seed. */
const COUNTS = [64, 1, 4];
const MAX_PARTITIONS = 64;

/** The number of partitions of a run: the value of `--partitions`, or else the choice of the seed. */
export function partitionCountOf(flag: string | undefined, seed: number): number {
  if (flag !== undefined) return wholeNumber('partitions', flag, 1, MAX_PARTITIONS);
  return COUNTS[Math.floor(seed) % COUNTS.length]!;
}
