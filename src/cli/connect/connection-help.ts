// Most commands share about ten options that say how to reach a cluster. The help lists them under
// their own heading and last, so that the options of the command itself come first.
import { Help, Option, type Command } from 'commander';

const HEADING = 'Connection options:';

export function connectionOption(flags: string, description: string): Option {
  return new Option(flags, description).helpGroup(HEADING);
}

/** Replaces Commander's `groupItems`, which orders the groups by their first definition. */
export function groupWithConnectionLast<T extends Command | Option>(
  defined: T[],
  visible: T[],
  headingOf: (item: T) => string,
): Map<string, T[]> {
  const groups = [...new Help().groupItems(defined, visible, headingOf)];
  return new Map(groups.toSorted(([a], [b]) => Number(a === HEADING) - Number(b === HEADING)));
}
