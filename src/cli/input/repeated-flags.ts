// Commander keeps only the last value of a flag that is given twice. Scripts use that to override
// a default, so it is no error. But no value may be dropped in silence: a list takes all values,
// and any other flag gets a warning.
import { Option, type Command } from 'commander';

/** The warning for each flag of a command that has lost a value. */
const WARNINGS = new WeakMap<Command, Map<Option, string>>();

/** A list with commas, which a repeated flag extends. An empty value clears the list. */
export class ListOption extends Option {
  constructor(flags: string, description: string, parse: (list: string) => unknown = String) {
    super(flags, description);
    let entries: string[] = [];
    this.argParser((text: string) => {
      entries = text === '' ? [] : [...entries, ...text.split(',').filter((entry) => !entries.includes(entry))];
      return parse(entries.join(','));
    });
  }
}

/** Must be called before the command line is parsed. It covers the subcommands too. */
export function trackRepeatedFlags(command: Command): void {
  const warnings = new Map<Option, string>();
  WARNINGS.set(command, warnings);
  for (const option of command.options) {
    const texts = new Set<string | undefined>();
    command.on(`option:${option.name()}`, (text: string | undefined) => {
      texts.add(text);
      if (texts.size === 1 || keepsEarlierValues(command, option, text)) return;
      const effect = option instanceof ListOption ? 'its empty value clears the list' : 'only its last value is used';
      // The values are not shown, as they may be secrets.
      warnings.set(option, `${option.long} is given more than once, and ${effect}`);
    });
  }
  for (const subcommand of command.commands) trackRepeatedFlags(subcommand);
}

export function repeatedFlagWarnings(command: Command): string[] {
  return [...(WARNINGS.get(command)?.values() ?? [])];
}

/** The parser of a repeatable flag returns an array. */
function keepsEarlierValues(command: Command, option: Option, text: string | undefined): boolean {
  return option instanceof ListOption ? text !== '' : Array.isArray(command.getOptionValue(option.attributeName()));
}

/** A parser for an option that may be repeated. */
export function repeated<T>(parse: (text: string) => T): (text: string, before?: readonly T[]) => T[] {
  return (text, before = []) => [...before, parse(text)];
}
