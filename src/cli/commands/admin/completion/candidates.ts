import type { Argument, Command, Option } from 'commander';

export interface Candidate {
  readonly word: string;
  readonly description: string;
}

/** The shell itself completes files and folders. Only the cluster knows its zones. */
export type Completion = 'files' | 'folders' | 'zones' | readonly Candidate[];

/** Names of values, as in `--tls-ca <file>`. */
const FILES = /\bfiles?\b|^(?:target|path)$|backup$|^command$/;
/** Names of options and arguments, as in `--data-dir`. */
const FOLDERS = /\b(?:folder|dir)$/;

/**
 * The words of a command line up to the cursor, without quotes. The last one is being typed, and
 * may be ''.
 */
export function wordsOf(line: string): string[] {
  const found = [...line.matchAll(/(?:[^\s'"\\]|\\[^]?|'[^']*'?|"(?:[^"\\]|\\[^]?)*"?)+/g)];
  const words = found.map(([word]) => word.replaceAll(/\\([^])|['"]/g, '$1'));
  const last = found.at(-1);
  return last !== undefined && last.index + last[0].length === line.length ? words : [...words, ''];
}

/** Returns the completions of the last word. `words` follow `cairn`, and `program` has the commands they name. */
export function complete(program: Command, words: readonly string[], contexts: () => readonly Candidate[]): Completion {
  const typed = words.at(-1) ?? '';
  const { command, waiting, position, hasOptions } = read(program, words.slice(0, -1));
  const valuesOf = (source: Option | Argument | undefined, begin: string): Completion => {
    if (source === undefined) return [];
    const name = 'flags' in source ? (/[<[](.*)[>\]]/.exec(source.flags)?.[1] ?? '') : source.name();
    if (source.argChoices !== undefined) return startingWith(source.argChoices.map(plain), begin);
    if (name === 'context') return startingWith(contexts(), begin);
    if (command.name() === 'leader-zone' && name === 'zone') return 'zones';
    if (FOLDERS.test(source.name())) return 'folders';
    return FILES.test(name) ? 'files' : [];
  };
  if (waiting !== undefined) return valuesOf(waiting, typed);
  const help = command.createHelp();
  if (hasOptions && typed.startsWith('-')) {
    const [, flag, value = ''] = /^(--[^=]+)=(.*)$/.exec(typed) ?? [];
    if (flag !== undefined) return valuesOf(optionOf(command, flag), value);
    const options = help.visibleOptions(command);
    return startingWith(
      options.map(({ long, short, description }) => ({ word: long ?? short!, description })),
      typed,
    );
  }
  if (command.commands.length > 0) {
    return startingWith(
      help.visibleCommands(command).map((each) => ({ word: each.name(), description: each.description() })),
      typed,
    );
  }
  const last = command.registeredArguments.at(-1);
  return valuesOf(command.registeredArguments[position] ?? (last?.variadic === true ? last : undefined), typed);
}

interface Position {
  command: Command;
  /** The option whose value comes next. */
  waiting: Option | undefined;
  /** The index of the next argument. */
  position: number;
  /** False after `--`. */
  hasOptions: boolean;
}

function read(program: Command, words: readonly string[]): Position {
  const at: Position = { command: program, waiting: undefined, position: 0, hasOptions: true };
  for (const word of words) {
    const child = at.command.commands.find((each) => each.name() === word);
    if (at.waiting !== undefined) at.waiting = undefined;
    else if (at.hasOptions && word === '--') at.hasOptions = false;
    else if (at.hasOptions && /^-./.test(word)) {
      const option = optionOf(at.command, word);
      if (option?.required === true) at.waiting = option;
    } else if (child !== undefined) at.command = child;
    else if (at.command.commands.length === 0) at.position++;
  }
  return at;
}

/** An option may precede its command, so the options of subcommands are searched too. */
function optionOf(command: Command, flag: string): Option | undefined {
  const own = command.options.find(({ long, short }) => long === flag || short === flag);
  return own ?? command.commands.map((child) => optionOf(child, flag)).find((option) => option !== undefined);
}

function plain(word: string): Candidate {
  return { word, description: '' };
}

export function startingWith(candidates: readonly Candidate[], begin: string): Candidate[] {
  return candidates.filter(({ word }) => word.startsWith(begin));
}
