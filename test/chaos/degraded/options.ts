import { parseArgs } from 'node:util';
import { partitionCountOf } from '../partition-count.ts';
import { wholeNumber } from '../whole-number.ts';
import type { DegradedFault } from './scenario.ts';
import { SLOWDOWNS } from './slowdowns.ts';

const FAULTS = { ...SLOWDOWNS, 'flipped-bits': { what: 'bits flip in the tables of all nodes at once' } };
/** A node exits if its disk hangs for 30 s. */
const MAX_SECONDS = 20;
const MAX_CLIENTS = 16;

export const USAGE = `npm run chaos -- --degraded [--faults A,B] [--seconds 15] [--clients 2] [--seed K] [--keep]

Runs three real nodes under load, and degrades one node at a time. From 5 s after a fault begins,
no call at a healthy node may fail or take 3 s. Flipped bits may fail no call at any node.

  --faults A,B      only these faults, in this order (all)
  --seconds S       how long calls are measured in each phase (15)
  --clients N, --seed K, --partitions N, --keep  as without --degraded

Faults:
${Object.entries(FAULTS)
  .map(([name, { what }]) => `  ${name.padEnd(12)}  ${what}`)
  .join('\n')}

Exit code 0: no promise was broken. 1: a promise was broken. 2: wrong usage, or there is no C compiler.`;

export interface DegradedOptions {
  readonly faults: readonly DegradedFault[];
  readonly phaseMs: number;
  readonly clients: number;
  readonly seed: number;
  readonly partitions: number;
  readonly keep: boolean;
}

/** Null when help is asked for. */
export function readOptions(parameters: readonly string[]): DegradedOptions | null {
  const names = Object.keys(FAULTS);
  const { values } = parseArgs({
    args: [...parameters],
    options: {
      degraded: { type: 'boolean' },
      faults: { type: 'string', default: names.join(',') },
      seconds: { type: 'string', default: '15' },
      clients: { type: 'string', default: '2' },
      seed: { type: 'string', default: '1' },
      partitions: { type: 'string' },
      keep: { type: 'boolean', default: false },
      help: { type: 'boolean', short: 'h' },
    },
  });
  if (values.help === true) return null;
  const faults = values.faults.split(',');
  const unknown = faults.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`--faults: expected some of ${names.join(', ')}, found "${unknown}"`);
  const seed = wholeNumber('seed', values.seed, 0, Number.MAX_SAFE_INTEGER);
  return {
    faults: faults as DegradedFault[],
    phaseMs: wholeNumber('seconds', values.seconds, 1, MAX_SECONDS) * 1000,
    clients: wholeNumber('clients', values.clients, 1, MAX_CLIENTS),
    seed,
    partitions: partitionCountOf(values.partitions, seed),
    keep: values.keep,
  };
}
