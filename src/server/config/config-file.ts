/**
 * Reads the YAML file of `--config`. YAML turns `node-id: 007` into the number 7, so an option that takes text gets the
 * text as written. Earlier releases used YAML's value, and their data directories may depend on that. So the file is
 * read in both ways, and `earlier-reading.ts` chooses between them.
 */
import { createRequire } from 'node:module';
import { homedir } from 'node:os';
import { CairnError } from '../../base/errors.ts';
import { decodeAsciiFormat, decodeUserText, NotTextError, readUserBytes } from '../../platform/disk/user-text.ts';
import type { OptionDefinition } from './option-definition.ts';
import { inSetting, isMapping, readPluginSettings, type PluginSettings } from './plugins.ts';

/** The text of each option as its flag would have it, by the name of the flag. */
export type FileValues = Readonly<Record<string, string>>;

export interface ConfigFile {
  readonly written: FileValues;
  /** The values as releases up to 0.1.1 read them. Null if they could not read the file. */
  readonly earlier: FileValues | null;
  /** Why the file is not UTF-8, or null. Its values have U+FFFD in the place of such bytes. */
  readonly encodingProblem: string | null;
  /** The mapping under `plugins`. Its names are the text of that option. */
  readonly plugins: PluginSettings;
}

type Members = Readonly<Record<string, unknown>>;

const SWITCH_WORDS: Readonly<Record<string, string>> = { yes: 'true', on: 'true', no: 'false', off: 'false' };

/** Throws CairnError 'configuration'. */
export function readConfigFile(path: string, options: readonly OptionDefinition[]): ConfigFile {
  try {
    const bytes = readUserBytes(path);
    const { typed, verbatim } = parse(decodeAsciiFormat(bytes, path));
    const plugins = inSetting('plugins', () => pluginsOf(typed['plugins']));
    const written = mapValues(typed, (name) => {
      if (name === 'plugins' && plugins !== null) return [...plugins.keys()].join(',');
      const option = options.find(({ flag }) => flag === name);
      // The caller rejects an unknown option, and suggests the nearest name.
      return option === undefined ? '' : textOf(option, typed[name], verbatim[name]);
    });
    return {
      written,
      earlier: earlierValues(bytes),
      encodingProblem: encodingProblem(bytes, path),
      plugins: plugins ?? new Map(),
    };
  } catch (error) {
    const [reason] = (error as Error).message.split('\n');
    const message = `--config ${error instanceof NotTextError ? '' : `${path}: `}${reason}`;
    throw new CairnError('configuration', message, { cause: error });
  }
}

/** Returns the settings under `plugins`. Null if that key is absent, or is a plain list as in the flag. */
function pluginsOf(value: unknown): PluginSettings | null {
  if (value === null) return new Map();
  if (Array.isArray(value) && value.some(isMapping))
    throw new Error('write each plugin as a "name:" line, without a leading "-"');
  return isMapping(value) ? readPluginSettings(value) : null;
}

/** `typed` has numbers and booleans, and `verbatim` the text that stands for them. */
function parse(text: string): { readonly typed: Members; readonly verbatim: Members } {
  // Loaded only here: it takes 30 ms, and most nodes have no such file.
  const { parseDocument, visit } = createRequire(import.meta.url)('yaml') as typeof import('yaml');
  const document = parseDocument(text);
  const [error] = document.errors;
  if (error?.code === 'BAD_ALIAS') throw new Error(`line ${error.linePos?.[0].line}: YAML needs quotes around "*"`);
  if (error !== undefined) throw error;
  const typed: unknown = document.toJS() ?? {};
  if (typeof typed !== 'object' || Array.isArray(typed)) {
    throw new Error(`expected "option: value" lines, found ${Array.isArray(typed) ? 'a list' : typeof typed}`);
  }
  visit(document, {
    Scalar(_key, scalar) {
      if (scalar.value !== null) scalar.value = scalar.source;
    },
  });
  return { typed: typed as Members, verbatim: (document.toJS() ?? {}) as Members };
}

function textOf(option: OptionDefinition, typed: unknown, verbatim: unknown): string {
  const { flag, isList, isPath, isSwitch } = option;
  if (isList && Array.isArray(verbatim) && verbatim.every((item) => typeof item === 'string')) {
    return verbatim.join(',');
  }
  if (typeof verbatim !== 'string') {
    const found = verbatim === null ? 'none; YAML needs quotes around "~" and "null"' : JSON.stringify(verbatim);
    throw new Error(`${flag}: expected one value${isList ? ' or a list of values' : ''}, found ${found}`);
  }
  if (isPath) return verbatim.replace(/^~(?=\/|$)/, () => homedir());
  if (isSwitch) return SWITCH_WORDS[verbatim.toLowerCase()] ?? String(typed);
  // A number may have any notation of YAML, such as 0x1F90.
  const meaning = parsed(option, String(typed));
  const isNumber = typeof meaning === 'number';
  return isNumber || (meaning !== undefined && parsed(option, verbatim) === undefined) ? String(typed) : verbatim;
}

/** Undefined if the option does not take the text. */
function parsed(option: OptionDefinition, text: string): unknown {
  try {
    return option.parse(text);
  } catch {
    return undefined;
  }
}

function earlierValues(bytes: Buffer): FileValues | null {
  try {
    const { typed } = parse(bytes.toString('utf8'));
    return mapValues(typed, (name) => String(typed[name]));
  } catch {
    return null;
  }
}

function encodingProblem(bytes: Buffer, path: string): string | null {
  try {
    decodeUserText(bytes, path);
    return null;
  } catch (error) {
    return `--config ${(error as Error).message}`;
  }
}

function mapValues(members: Members, valueOf: (name: string) => string): FileValues {
  return Object.fromEntries(Object.keys(members).map((name) => [name, valueOf(name)]));
}
