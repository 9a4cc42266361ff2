// Which plugins a node runs. `--plugin` or CAIRN_PLUGINS replaces the list of the configuration
// file, as with every other option. A plugin that they name keeps its settings from the file, as
// only the file can have `options`.

import { homedir } from 'node:os';
import { commaList } from '../../base/comma-list.ts';
import type { PluginDefinition } from '../../ports/plugins.ts';
import { nearestOption } from './option-names.ts';
import { absolutePath, integerIn } from './parsers.ts';

const MAX_PLUGINS = 32;
const DEFAULT_MEMORY_MB = 256;
/** A name is a segment of paths and keys, and a label of metrics. */
const NAME = /^[A-Za-z][A-Za-z0-9_-]{0,62}$/;
const BUILT_IN: readonly string[] = ['models'];
const SETTINGS = ['module', 'options', 'token-file', 'memory-mb'];
const parseMemoryMb = integerIn(32, 65_536);

/** The plugins of the configuration file, by name. */
export type PluginSettings = ReadonlyMap<string, PluginDefinition>;

/** Parses `NAME[=MODULE]` with commas between them. */
export function parsePlugins(text: string, settings?: PluginSettings): readonly PluginDefinition[] {
  const plugins = commaList(text).map((entry) => {
    const [name = '', ...rest] = entry.split('=');
    const plugin = settings?.get(name) ?? withDefaults(name);
    const module = rest.length === 0 ? plugin.module : rest.join('=');
    if (module !== '' || (rest.length === 0 && BUILT_IN.includes(name))) return { ...plugin, module };
    const problem = `the plugin needs a module, as in ${name}=./${name}.mjs or as "module" in the configuration file`;
    throw new Error(`${name}: ${problem}; only ${BUILT_IN.join(', ')} comes with Cairn`);
  });
  const twice = plugins.find(({ name }, i) => plugins.findIndex((other) => other.name === name) < i);
  if (twice !== undefined) throw new Error(`the plugin name ${twice.name} is used twice`);
  if (plugins.length > MAX_PLUGINS) throw new Error(`expected at most ${MAX_PLUGINS} plugins, found ${plugins.length}`);
  return plugins;
}

/**
 * Whether the text of CAIRN_PLUGINS is meant for Cairn. Releases without plugins ignore this
 * variable, so another program may own it.
 */
export function namesPlugin(text: string, settings: PluginSettings): boolean {
  return commaList(text).some((entry) => /^[\w-]+=/.test(entry) || BUILT_IN.includes(entry) || settings.has(entry));
}

/** Reads the mapping under `plugins:` of the file. */
export function readPluginSettings(mapping: Readonly<Record<string, unknown>>): PluginSettings {
  const entries = Object.entries(mapping).map(([name, settings]): [string, PluginDefinition] => {
    const plugin = withDefaults(name);
    return [name, inSetting(name, () => withSettings(plugin, settings ?? {}))];
  });
  return new Map(entries);
}

/** Puts the name of a setting in front of the error that `read` throws. */
export function inSetting<T>(name: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    throw new Error(`${name}: ${(cause as Error).message}`, { cause });
  }
}

export function isMapping(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

function withDefaults(name: string): PluginDefinition {
  if (NAME.test(name)) return { name, module: '', options: {}, tokenFile: '', memoryMb: DEFAULT_MEMORY_MB };
  const expected = 'expected a name of up to 63 letters, digits, dashes or underscores that begins with a letter';
  throw new Error(`${expected}, as in bank=./bank.mjs, found ${JSON.stringify(name)}`);
}

function withSettings(plugin: PluginDefinition, settings: unknown): PluginDefinition {
  if (!isMapping(settings))
    throw new Error(`expected a mapping with ${SETTINGS.join(', ')}, found ${kindOf(settings)}`);
  const unknown = Object.keys(settings).find((name) => !SETTINGS.includes(name));
  if (unknown !== undefined) {
    const nearest = nearestOption(unknown, SETTINGS);
    const hint =
      nearest === null ? 'the settings of the plugin itself go below "options"' : `did you mean "${nearest}"?`;
    throw new Error(`expected ${SETTINGS.join(', ')}, found ${JSON.stringify(unknown)}; ${hint}`);
  }
  const read = <T>(name: string, parse: (value: unknown) => T, unset: T): T =>
    settings[name] === undefined ? unset : inSetting(name, () => parse(settings[name]));
  return {
    name: plugin.name,
    module: read('module', pathOf, plugin.module),
    options: read('options', optionsOf, plugin.options),
    tokenFile: read('token-file', (value) => absolutePath(pathOf(value)), plugin.tokenFile),
    memoryMb: read('memory-mb', memoryMbOf, plugin.memoryMb),
  };
}

function pathOf(value: unknown): string {
  if (typeof value !== 'string' || value === '') throw new Error(`expected a path, found ${kindOf(value)}`);
  return value.replace(/^~(?=\/|$)/, () => homedir());
}

function memoryMbOf(value: unknown): number {
  return parseMemoryMb(typeof value === 'string' ? value : JSON.stringify(value));
}

/** Options reach the plugin's process as JSON, so values that JSON would silently change are rejected. */
function optionsOf(value: unknown): Readonly<Record<string, unknown>> {
  if (value === null) return {};
  if (!isMapping(value)) throw new Error(`expected a mapping, found ${kindOf(value)}`);
  JSON.stringify(value, function (this: Readonly<Record<string, unknown>>, name: string, converted: unknown) {
    const member = this[name];
    const isOtherObject = typeof member === 'object' && member !== null && !Array.isArray(member) && !isMapping(member);
    if (!isOtherObject && (typeof member !== 'number' || Number.isFinite(member))) return converted;
    throw new Error(`expected JSON-serializable values, found another value at ${JSON.stringify(name)}`);
  });
  return value;
}

/** Describes a value without showing it, because options may contain secrets. */
function kindOf(value: unknown): string {
  if (value === null || value === '') return 'nothing';
  if (typeof value === 'object') return Array.isArray(value) ? 'a list' : 'a mapping';
  return typeof value === 'string' ? 'text' : `a ${typeof value}`;
}
