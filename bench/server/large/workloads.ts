// The mixes of operations for a large store: uniform reads, and the core workloads of YCSB (Cooper
// et al., "Benchmarking Cloud Serving Systems with YCSB"). A workload draws only from the given
// generator, so the same seed gives every store the same operations on the same keys.
import type { Prng } from '../../../sim/prng.ts';
import type { Request } from '../../runner/replay.ts';
import { documentOf } from './documents.ts';
import type { Store } from './stores.ts';

export interface Workload {
  readonly name: string;
  readonly title: string;
  readonly connections: number;
  next(store: Store, prng: Prng, keys: number): Request;
}

const RANGE_ITEMS = 100;

export const GET: Workload = {
  name: 'get',
  title: 'GET of a random key',
  connections: 64,
  next: (store, prng, keys) => store.get(prng.below(keys)),
};

export const RANGE: Workload = {
  name: 'range',
  title: `range of ${RANGE_ITEMS} at a random key`,
  connections: 8,
  next: (store, prng, keys) => store.range(prng.between(0, keys - RANGE_ITEMS), RANGE_ITEMS),
};

/** In the order in which they run. E is the last, because it adds keys. */
export const YCSB: readonly Workload[] = [
  { name: 'ycsb-a', title: 'YCSB A: 50 % reads, 50 % updates', connections: 64, next: readsAndUpdates(0.5) },
  { name: 'ycsb-b', title: 'YCSB B: 95 % reads, 5 % updates', connections: 64, next: readsAndUpdates(0.95) },
  { name: 'ycsb-c', title: 'YCSB C: only reads', connections: 64, next: readsAndUpdates(1) },
  { name: 'ycsb-e', title: 'YCSB E: 95 % ranges, 5 % inserts', connections: 8, next: rangeOrInsert },
];

function readsAndUpdates(readShare: number): Workload['next'] {
  return (store, prng, keys) => {
    const id = scrambledZipfian(prng, keys);
    return prng.chance(readShare) ? store.get(id) : store.put(documentOf(id, prng));
  };
}

function rangeOrInsert(store: Store, prng: Prng, keys: number): Request {
  if (prng.chance(0.95)) {
    const limit = prng.between(1, RANGE_ITEMS);
    return store.range(Math.min(scrambledZipfian(prng, keys), keys - limit), limit);
  }
  // YCSB hashes its keys, so a new key lands at a random position among the old keys.
  const { key, value } = documentOf(prng.below(keys), prng);
  return store.put({ key: `${key}:${prng.uint32()}`, value });
}

const RANKS = 1e10;
const THETA = 0.99;
/** The sums of 1 / rank ** THETA over all ranks, and over the first two. */
const [ZETA, ZETA_2] = [26.469_028_2, 1 + 2 ** -THETA];
const ETA = (1 - (2 / RANKS) ** (1 - THETA)) / (1 - ZETA_2 / ZETA);

/**
 * The distribution that YCSB calls `zipfian`. It draws one of ten billion ranks by the method of
 * Gray et al. ("Quickly Generating Billion-Record Synthetic Databases"), and hashes the rank to a key.
 */
export function scrambledZipfian(prng: Prng, keys: number): number {
  const unit = prng.unit();
  const rank = unit * ZETA < ZETA_2 ? unit * ZETA : RANKS * (1 - ETA * (1 - unit)) ** (1 / (1 - THETA));
  const hash = fnv1a(BigInt(Math.floor(rank)));
  return Math.abs(Number(hash % BigInt(keys)));
}

function fnv1a(word: bigint): bigint {
  let hash = 0xcbf2_9ce4_8422_2325n;
  for (let shift = 0n; shift < 64n; shift += 8n) {
    hash = BigInt.asIntN(64, (hash ^ ((word >> shift) & 0xffn)) * 0x100_0000_01b3n);
  }
  return hash;
}
