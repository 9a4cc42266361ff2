// One partition takes other paths than many: it has no two-phase commit, and its scans merge nothing. So a campaign
// runs every kind of cluster with one partition, with a few, and with many.

import { Prng } from '../prng.ts';
import { hasWideTransactions } from './run.ts';

/** The seed offset. With its own generator, the count does not change the other choices of a run. */
const PARTITION_SEEDS = 2 ** 35;
/** The share among the seeds without wide transactions, which makes 41 % of all seeds. */
const ONE_SHARE = 0.55;
/** The share is small, because these runs take several times the CPU time. */
const MANY_SHARE = 0.02;
const MANY = 64;
const FEW = [2, 3, 4, 8];
const FEW_BEFORE_SPLITS = [2, 2, 4, 8];

/** The number of partitions of a seed in a campaign. */
export function partitionCountOf(seed: number, splits = false): number {
  const dice = new Prng(PARTITION_SEEDS + seed);
  if (dice.chance(MANY_SHARE)) return MANY;
  return dice.chance(ONE_SHARE) && !hasWideTransactions(seed) ? 1 : dice.pick(splits ? FEW_BEFORE_SPLITS : FEW);
}
