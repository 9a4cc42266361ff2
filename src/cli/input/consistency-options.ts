import { Option, type Command } from 'commander';
import { wholeNumber } from './numbers.ts';

/** `withClient` passes these options to the client, so they apply to all reads of a command. */
export interface ConsistencyFlags {
  readonly consistency?: 'linearizable' | 'stale';
  readonly minRevision?: number;
}

export function addConsistencyOptions(command: Command): Command {
  const consistency =
    'read consistency; "stale" allows outdated results: a mirror answers from its own data, ' +
    'and a cluster answers a get of one key even without a majority';
  const minRevision = 'allow an outdated (stale) result, provided that it includes all changes up to this revision';
  return command
    .addOption(new Option('--consistency <level>', consistency).choices(['linearizable', 'stale']))
    .addOption(
      new Option('--min-revision <revision>', minRevision).argParser(wholeNumber(1)).implies({ consistency: 'stale' }),
    );
}
