import { parseArgs } from 'node:util';
import { wholeNumber } from '../whole-number.ts';
import { FAULTS, ROLES, type Fault, type Role, type Timing } from './trial.ts';

export const USAGE = `npm run chaos -- --one-down [--faults A,B] [--roles leader,follower] [--partitions 1,4] [--seconds 8] [--ignore-times]

Runs three real nodes, and fails one node in each trial. Programs with the TypeScript client must go on:
no call fails, no lock is lost, no write runs twice, and no watch skips or repeats a change.

  --faults A,B      only these faults (all)
  --roles A,B       the role of the failing node in partition 0 (leader,follower)
  --partitions A,B  one cluster for each of these partition counts (1,4)
  --seconds S       how long the programs call during each fault (8)
  --ignore-times    do not fail for long waits, and give locks a long ttl. For a busy machine

Faults:
${Object.entries(FAULTS)
  .map(([name, what]) => `  ${name.padEnd(12)}  ${what}`)
  .join('\n')}

Exit code 0: no promise was broken. 1: a promise was broken. 2: wrong usage.`;

export interface OneDownOptions extends Timing {
  readonly faults: readonly Fault[];
  readonly roles: readonly Role[];
  readonly partitionCounts: readonly number[];
}

/** Null when help is asked for. */
export function readOptions(parameters: readonly string[]): OneDownOptions | null {
  const faults = Object.keys(FAULTS) as Fault[];
  const { values } = parseArgs({
    args: [...parameters],
    options: {
      'one-down': { type: 'boolean' },
      faults: { type: 'string', default: faults.join() },
      roles: { type: 'string', default: ROLES.join() },
      partitions: { type: 'string', default: '1,4' },
      seconds: { type: 'string', default: '8' },
      'ignore-times': { type: 'boolean', default: false },
      help: { type: 'boolean', short: 'h' },
    },
  });
  if (values.help === true) return null;
  return {
    faults: someOf('faults', values.faults, faults),
    roles: someOf('roles', values.roles, ROLES),
    partitionCounts: values.partitions.split(',').map((count) => wholeNumber('partitions', count, 1, 64)),
    faultMs: wholeNumber('seconds', values.seconds, 1, 600) * 1000,
    ignoresTimes: values['ignore-times'],
  };
}

function someOf<Name extends string>(flag: string, text: string, names: readonly Name[]): Name[] {
  const chosen = text.split(',') as Name[];
  const unknown = chosen.find((name) => !names.includes(name));
  if (unknown === undefined) return chosen;
  throw new Error(`--${flag}: expected some of ${names.join(', ')}, found "${unknown}"`);
}
