// Features that work alone can still fail together, so a seed may have any set of them. Each feature
// has a generator of its own: a flag that turns one feature on or off leaves the choice of the others.

import { Prng } from '../../prng.ts';

export const FEATURES = ['zones', 'queries', 'feeds', 'encryption', 'backups', 'mirrors', 'etcd', 'splits'] as const;

export type Feature = (typeof FEATURES)[number];
export type Features = Readonly<Record<Feature, boolean>>;

export const NO_FEATURES: Features = featuresWhere(() => false);

/** The runs with zones or mirrors take the most CPU time. */
const SHARES: Readonly<Record<Feature, number>> = {
  zones: 0.04,
  queries: 0.3,
  feeds: 0.25,
  encryption: 0.25,
  backups: 0.3,
  mirrors: 0.15,
  etcd: 0.25,
  splits: 0.25,
};
/** With those shares only one seed in 470,000 would have all features. So one seed in six has most of them. */
const CROWDED_EVERY = 6;
const CROWDED_SHARE = 0.75;
const CROWDED_SEEDS = 2 ** 38;
/** Added to the seed of a run, these seed the generators of the features. */
const FIRST_SEEDS: Readonly<Record<Feature, number>> = {
  zones: 2 ** 39,
  queries: 2 ** 51,
  feeds: 2 ** 49,
  encryption: 2 ** 50,
  backups: 2 ** 45,
  mirrors: 2 ** 48,
  etcd: 2 ** 36,
  splits: 2 ** 34,
};

/** The generator for all choices of one feature in one run. */
export function diceOf(feature: Feature, seed: number): Prng {
  return new Prng(FIRST_SEEDS[feature] + seed);
}

/** Whether the seed chooses the feature with its usual share. */
export function chooses(feature: Feature, seed: number, dice = diceOf(feature, seed)): boolean {
  return dice.chance(SHARES[feature]);
}

/** The features of a seed in a campaign. */
export function featuresOf(seed: number): Features {
  const dice = new Prng(CROWDED_SEEDS + seed);
  const isCrowded = dice.below(CROWDED_EVERY) === 0;
  return featuresWhere((feature) => (isCrowded ? dice.chance(CROWDED_SHARE) : chooses(feature, seed)));
}

export function namesOf(features: Features): Feature[] {
  return FEATURES.filter((feature) => features[feature]);
}

/** The flags of `npm run sim` that choose exactly these features. */
export function flagsOf(features: Features): string {
  return FEATURES.map((feature) => `--${feature} ${features[feature] ? 'yes' : 'no'}`).join(' ');
}

function featuresWhere(has: (feature: Feature) => boolean): Features {
  return Object.fromEntries(FEATURES.map((feature) => [feature, has(feature)])) as Features;
}
