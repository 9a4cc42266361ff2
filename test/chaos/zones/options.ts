import { parseArgs } from 'node:util';
import { mutationOf } from '../../../sim/mutation-option.ts';
import { partitionCountOf } from '../partition-count.ts';
import { Geography, LINKS, ZONES } from './geography.ts';
import { LOSSES, type LossName } from './losses.ts';
import type { Plan } from './scenario.ts';

const MAX_ROUND_TRIP_MS = 1000;
const LOSS_NAMES = Object.keys(LOSSES) as LossName[];

export const USAGE = `npm run chaos -- --zones [--nodes 6] [--round-trips 30,120,150] [--lose a,b,c] [--faults kill,cut]

Runs real nodes in the zones a, b and c, each in a network namespace, with delays between the zones.
A rolling restart gives the nodes their zones. Then the run times calls in the leader zone, and loses
each zone in turn under load. The checkers of a run without zones check every answer.

  --nodes N             3, 6 or 9 nodes, a third in each zone (6)
  --round-trips X,Y,Z   milliseconds between a and b, a and c, b and c (30,120,150)
  --leader-zones A,B    time calls with each of these as the leader zone; the last one stays it (c,a)
  --lose A,B            the zones to lose (a,b,c)
  --faults A,B          how each zone is lost (kill,cut)
  --no-rolling-restart  start the nodes with their zones
  --ignore-times        print the figures, but do not fail for one that is above its limit
  --seed K, --partitions N, --clients N, --keep, --mutation NAME  as without --zones

Faults:
${LOSS_NAMES.map((name) => `  ${name.padEnd(4)}  ${LOSSES[name].what}`).join('\n')}

Exit code 0: no promise was broken. 1: one was, or a figure is above its limit. 2: wrong usage, or
this machine cannot build the network.`;

export interface ZoneOptions extends Plan {
  readonly geography: Geography;
  readonly ignoresTimes: boolean;
  readonly seed: number;
  readonly partitions: number;
  readonly clients: number;
  readonly keep: boolean;
  readonly mutation: string | null;
}

/** Null when help is asked for. */
export function readOptions(parameters: readonly string[]): ZoneOptions | null {
  const { values } = parseArgs({
    args: [...parameters],
    options: {
      zones: { type: 'boolean' },
      nodes: { type: 'string', default: '6' },
      'round-trips': { type: 'string', default: '30,120,150' },
      'leader-zones': { type: 'string', default: 'c,a' },
      lose: { type: 'string', default: ZONES.join() },
      faults: { type: 'string', default: LOSS_NAMES.join() },
      'no-rolling-restart': { type: 'boolean', default: false },
      'ignore-times': { type: 'boolean', default: false },
      seed: { type: 'string', default: '1' },
      clients: { type: 'string', default: '8' },
      partitions: { type: 'string' },
      keep: { type: 'boolean', default: false },
      mutation: { type: 'string' },
      help: { type: 'boolean', short: 'h' },
    },
  });
  if (values.help === true) return null;
  const { nodes } = values;
  if (!['3', '6', '9'].includes(nodes)) throw new Error(`--nodes: expected 3, 6 or 9, found "${nodes}"`);
  const mutation = mutationOf(values.mutation, (text) => process.stderr.write(text));
  const seed = wholeNumber('seed', values.seed);
  return {
    geography: new Geography(Number(nodes) / ZONES.length, roundTripsOf(values['round-trips'])),
    hasRollingRestart: !values['no-rolling-restart'],
    leaderZones: someOf(ZONES, 'leader-zones', values['leader-zones']),
    lostZones: someOf(ZONES, 'lose', values.lose),
    losses: someOf(LOSS_NAMES, 'faults', values.faults),
    ignoresTimes: values['ignore-times'],
    seed,
    partitions: partitionCountOf(values.partitions, seed),
    clients: wholeNumber('clients', values.clients),
    keep: values.keep,
    mutation,
  };
}

function someOf<Name extends string>(names: readonly Name[], flag: string, text: string): Name[] {
  const chosen = text.split(',') as Name[];
  const strange = chosen.find((name) => !names.includes(name));
  if (strange !== undefined) throw new Error(`--${flag}: expected some of ${names.join(', ')}, found "${strange}"`);
  return chosen;
}

function roundTripsOf(text: string): number[] {
  const times = text.split(',').map(Number);
  if (times.length === LINKS.length && times.every((ms) => ms >= 1 && ms <= MAX_ROUND_TRIP_MS)) return times;
  throw new Error(`--round-trips: expected ${LINKS.length} numbers from 1 to ${MAX_ROUND_TRIP_MS}, found "${text}"`);
}

function wholeNumber(flag: string, text: string): number {
  if (!/^\d+$/.test(text)) throw new Error(`--${flag}: expected a whole number, found "${text}"`);
  return Number(text);
}
