// Makes a `Config` from its sources. A flag overrides an environment variable, which overrides the
// configuration file, which overrides the default.

import { CairnError } from '../../base/errors.ts';
import { checkConfig } from './checks.ts';
import { readConfigFile, type ConfigFile, type FileValues } from './config-file.ts';
import { defaultSizes, LARGE_MACHINE, type Machine } from './default-sizes.ts';
import { chooseReading } from './earlier-reading.ts';
import { EDGE_SIZES, edgePartitions, isEdge } from './mirror.ts';
import type { OptionDefinition } from './option-definition.ts';
import {
  environmentName,
  isNearMiss,
  lettersOf,
  nearestOption,
  nearMissProblem,
  readEnvironment,
  type Environment,
  type ReadEnvironment,
} from './option-names.ts';
import { OPTIONS, type Config, type OptionName } from './options.ts';
import { originWarning } from './parsers.ts';
import { namesPlugin, parsePlugins, type PluginSettings } from './plugins.ts';

const OPTION_NAMES = Object.keys(OPTIONS) as OptionName[];

const DEFINITIONS: readonly OptionDefinition[] = Object.values(OPTIONS);
const FLAGS: readonly string[] = DEFINITIONS.map(({ flag }) => flag);
/** Kubernetes compacts every 5 minutes, to the revision of its previous round. */
const KUBERNETES_HISTORY_MS = 10 * 60_000;

/** Where the values come from. The names of `flags` have no leading dashes. */
export interface ConfigSources {
  readonly flags: Readonly<Record<string, string | undefined>>;
  readonly environment: Environment;
  /** `--config`: a YAML file whose keys are the flags' names. */
  readonly file?: string | undefined;
  /** The machine determines the default sizes. Default: a large machine. */
  readonly machine?: Machine;
  /** Receives the problems that do not prevent a start. */
  readonly warn?: (text: string) => void;
}

/** Throws CairnError 'configuration' with the option, its source, what was expected and found. */
export function loadConfig(sources: ConfigSources): Config {
  const fileName = sources.file ?? sources.environment['CAIRN_CONFIG'];
  const file = fileName === undefined || fileName === '' ? null : readConfigFile(fileName, DEFINITIONS);
  const pluginSettings: PluginSettings = file?.plugins ?? new Map();
  const environment = ownVariables(sources, pluginSettings);
  const fileValues = file === null ? {} : valuesOfFile(file, fileName!, sources, environment);
  refuseUnknown(Object.keys(sources.flags), '');
  refuseUnknown(Object.keys(fileValues), `${fileName}: `);
  refuseNearMisses(sources, fileValues);
  const sizes = defaultSizes(sources.machine ?? LARGE_MACHINE);
  const values: Partial<Record<OptionName, unknown>> = {};
  const edgeSizes: { [Name in keyof typeof EDGE_SIZES | 'scanWorkers']?: number } = {};
  for (const name of OPTION_NAMES) {
    const option: OptionDefinition = OPTIONS[name];
    const fromFlag = sources.flags[option.flag];
    const fromEnvironment = foreignValue(option, environment) === null ? environment.get(option.flag) : undefined;
    const [text, source] =
      fromFlag !== undefined
        ? [fromFlag, `--${option.repeatedFlag ?? option.flag}`]
        : fromEnvironment !== undefined
          ? [fromEnvironment, environmentName(option.flag)]
          : fileValues[option.flag] !== undefined
            ? [fileValues[option.flag]!, `${fileName}: ${option.flag}`]
            : [option.defaultText, ''];
    if (text === '' && option.defaultText === '' && source === '') {
      values[name] = 'unset' in option ? option.unset : option.isList ? [] : '';
      continue;
    }
    if (source === '' && (name === 'memtableSizeBytes' || name === 'blockCacheSizeBytes')) {
      values[name] = sizes[name];
      edgeSizes[name] = Math.min(sizes[name], EDGE_SIZES[name]);
      continue;
    }
    if (source === '' && name === 'logSegmentSizeBytes') edgeSizes[name] = EDGE_SIZES[name];
    try {
      values[name] = name === 'plugins' ? parsePlugins(text, pluginSettings) : option.parse(text);
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : String(cause);
      throw new CairnError('configuration', `${source}: ${reason}`, { cause });
    }
  }
  const scanWorkers = values.workers === 0 ? sizes.scanWorkers : values.workers;
  if (values.workers === 0) edgeSizes.workers = edgeSizes.scanWorkers = EDGE_SIZES.workers;
  if (values.workers === 0) values.workers = sizes.workers;
  const config = { ...values, scanWorkers } as unknown as Config;
  checkConfig(config);
  if (!isEdge(config)) return config;
  const partitions = config.partitions || edgePartitions(config.dataDir, config.join.length > 0);
  return { ...config, ...edgeSizes, partitions };
}

function ownVariables({ flags, environment, warn }: ConfigSources, plugins: PluginSettings): ReadEnvironment['values'] {
  const values = new Map(readEnvironment(environment, FLAGS).values);
  // The Compose files set CAIRN_DISCOVER, and an override file adds its settings to theirs.
  const preferred = ['cluster', 'join'].find((flag) => flags[flag] ?? values.get(flag));
  if (preferred !== undefined && values.delete('discover')) {
    warn?.(`CAIRN_DISCOVER is ignored, because --${preferred} or ${environmentName(preferred)} is set`);
  }
  const text = values.get('plugins');
  if (text !== undefined && !namesPlugin(text, plugins)) {
    values.delete('plugins');
    warn?.(
      'CAIRN_PLUGINS is ignored, because it names no plugin; use NAME=MODULE, ' +
        'models or a plugin of the configuration file',
    );
  }
  return values;
}

function valuesOfFile(
  file: ConfigFile,
  path: string,
  { flags, warn = () => undefined }: ConfigSources,
  environment: ReadEnvironment['values'],
): FileValues {
  const effective = (values: FileValues, flag: string): string =>
    flags[flag] ?? environment.get(flag) ?? values[flag] ?? DEFINITIONS[FLAGS.indexOf(flag)]!.defaultText;
  return chooseReading(file, { path, options: DEFINITIONS, effective, warn });
}

/** Returns the variables that begin with CAIRN_ but are no options, and "did you mean" hints for them. */
export function ignoredVariables(environment: Environment): Pick<ReadEnvironment, 'ignored' | 'hints'> {
  return readEnvironment(environment, FLAGS);
}

/** Returns warnings about settings that are valid, but are probably mistakes. */
export function configWarnings(config: Config, environment: Environment): string[] {
  const { values } = readEnvironment(environment, FLAGS);
  const foreign = OPTION_NAMES.map((name) => foreignValue(OPTIONS[name], values));
  const warnings = [...foreign, ...config.corsOrigins.map(originWarning), etcdHistoryWarning(config)];
  return warnings.filter((warning) => warning !== null);
}

function etcdHistoryWarning({ etcdPort, historyWindowMs }: Config): string | null {
  if (etcdPort === null || historyWindowMs >= KUBERNETES_HISTORY_MS) return null;
  const effect =
    'paged lists and resumed watches on the etcd port may fail with "required revision has been compacted"';
  return `--history-window is below the 10 minutes that Kubernetes expects: ${effect}`;
}

/** Returns a warning if the variable of an option seems to belong to another program, otherwise null. */
function foreignValue(option: OptionDefinition, values: ReadEnvironment['values']): string | null {
  const text = values.get(option.flag);
  try {
    if (option.hasCommonName === true && text !== undefined) option.parse(text);
    return null;
  } catch {
    // Without the value, which may be a URL with a password.
    return `${environmentName(option.flag)} is ignored: its value is not valid for --${option.flag}`;
  }
}

/**
 * A node must not start without an option that a misspelt variable was meant to set. If the option is set anyway, the
 * variable probably serves a script, as CAIRN_ENCRYPTION_KEY may serve --encryption-key-command.
 */
function refuseNearMisses({ flags, environment, file }: ConfigSources, fileValues: FileValues): void {
  const { ignored, values } = readEnvironment(environment, FLAGS);
  const given: ConfigSources['flags'] = { ...flags, config: file };
  const options = [...DEFINITIONS, { flag: 'config', isPath: true } as const];
  for (const variable of ignored) {
    const meant = options.filter((option) => isNearMiss(variable, option)).map(({ flag }) => flag);
    const isSet = (flag: string): boolean => {
      if (given[flag] !== undefined) return true;
      // The image sets CAIRN_DATA_DIR, and CAIRN_DATADIR can only be meant to override it.
      if (lettersOf(variable) === lettersOf(environmentName(flag))) return false;
      return values.has(flag) || flag in fileValues || (flag === 'config' && Boolean(environment['CAIRN_CONFIG']));
    };
    if (meant.length === 0 || meant.some(isSet)) continue;
    const remedy = 'Correct its name, or unset it for this node';
    throw new CairnError('configuration', `${nearMissProblem(variable, meant)} ${remedy}`);
  }
}

function refuseUnknown(names: readonly string[], source: string): void {
  const name = names.find((each) => !FLAGS.includes(each));
  if (name === undefined) return;
  const nearest = nearestOption(name, FLAGS);
  const hint = nearest === null ? '' : `; did you mean "${nearest}"?`;
  throw new CairnError('configuration', `${source}unknown option "${name}"${hint}`);
}
