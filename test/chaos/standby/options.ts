import { parseArgs } from 'node:util';
import { partitionCountOf } from '../partition-count.ts';
import { wholeNumber } from '../whole-number.ts';

const MAX_ROUND_TRIP_MS = 1000;
const MAX_CLIENTS = 16;

export const USAGE = `npm run chaos -- --standby [--round-trip 80] [--clients 4] [--seed K] [--keep]

Runs the clusters eu and us with three real nodes each, in network namespaces, with a delay between
the clusters. While money moves between accounts, the standby us is promoted as planned, and then eu
again. Then eu is cut off and killed, us is promoted by force, and eu returns.

  --round-trip MS   milliseconds between the clusters (80)
  --clients N       transfers that are under way at the same time (4)
  --seed K, --partitions N, --keep  as without --standby

Exit code 0: no promise was broken. 1: one was. 2: wrong usage, or this machine cannot build the network.`;

export interface StandbyOptions {
  readonly roundTripMs: number;
  readonly clients: number;
  readonly seed: number;
  readonly partitions: number;
  readonly keep: boolean;
}

/** Null when help is asked for. */
export function readOptions(parameters: readonly string[]): StandbyOptions | null {
  const { values } = parseArgs({
    args: [...parameters],
    options: {
      standby: { type: 'boolean' },
      'round-trip': { type: 'string', default: '80' },
      clients: { type: 'string', default: '4' },
      seed: { type: 'string', default: '1' },
      partitions: { type: 'string' },
      keep: { type: 'boolean', default: false },
      help: { type: 'boolean', short: 'h' },
    },
  });
  if (values.help === true) return null;
  const seed = wholeNumber('seed', values.seed, 0, Number.MAX_SAFE_INTEGER);
  return {
    roundTripMs: wholeNumber('round-trip', values['round-trip'], 1, MAX_ROUND_TRIP_MS),
    clients: wholeNumber('clients', values.clients, 1, MAX_CLIENTS),
    seed,
    partitions: partitionCountOf(values.partitions, seed),
    keep: values.keep,
  };
}
