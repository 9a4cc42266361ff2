import { CairnError } from './base/errors.js';
import { parseDuration, type DurationUnit } from './base/times.js';
import { parseAddresses, parseMembers, type Member } from './cluster/members/members.js';
import type { PeerAddress } from './peers/host.js';
import { readConfigFile, type FileValues } from './config/config-file.js';
import { defaultSizes, LARGE_MACHINE, type Machine } from './config/default-sizes.js';
import { chooseReading, storedIdentity } from './config/earlier-reading.js';
import type { OptionDefinition } from './config/option-definition.js';
import {
  environmentName,
  nearestOption,
  readEnvironment,
  type Environment,
  type ReadEnvironment,
} from './config/option-names.js';
import { normalOrigin, originWarning } from './config/origins.js';
import { RateLimit } from './access/rate-limits.js';
import { hostName, isLoopback } from './base/host-name.js';

export type { OptionDefinition };

export interface Config {
  readonly nodeId: string;
  readonly dataDir: string;
  readonly host: string;
  /** '' when the option is not given. */
  readonly advertiseHost: string;
  readonly httpPort: number;
  readonly httpServer: HttpServerName;
  readonly managementPort: number;
  readonly managementHost: string;
  readonly clientPort: number;
  readonly peerPort: number;
  /** Empty for a single node. */
  readonly cluster: readonly Member[];
  /** Peer addresses of nodes in a running cluster to join; empty: none. */
  readonly join: readonly PeerAddress[];
  /** A node that nobody has heard from for this long is replaced. */
  readonly deadAfterMs: number;
  /** 0: as stored in the data directory, or 64 for a new one. */
  readonly partitions: number;
  /** 0: as stored in the data directory, or 3 for a new one. */
  readonly replicationFactor: number;
  readonly memtableSizeBytes: number;
  readonly blockCacheSizeBytes: number;
  readonly logSegmentSizeBytes: number;
  readonly historyWindowMs: number;
  readonly maxValueBytes: number;
  readonly workers: number;
  readonly shutdownNoticeMs: number;
  readonly shutdownTimeoutMs: number;
  readonly requestTimeoutMs: number;
  /** 0: slow requests are not logged. */
  readonly slowRequestMs: number;
  /** As browsers write them, or "*". */
  readonly corsOrigins: readonly string[];
  readonly allowedHosts: readonly string[];
  /** Files; '' without TLS. */
  readonly tlsCert: string;
  readonly tlsKey: string;
  readonly tlsCa: string;
  /** Files; '': clients see `tlsCert` too. */
  readonly tlsServerCert: string;
  readonly tlsServerKey: string;
  readonly peerTls: PeerTls;
  /** Others may reach this node although everybody may use it. */
  readonly insecure: boolean;
  readonly authMaxAgeMs: number;
  /** A file or a URL; '' without another issuer of tokens. */
  readonly jwtKeys: string;
  readonly jwtIssuer: string;
  readonly jwtAudience: string;
  /** '': its tokens give no roles. */
  readonly jwtRolesClaim: string;
  /** For each user, or each address without one; null: none. */
  readonly rateLimit: RateLimit | null;
  /** A file; '' without an audit log. */
  readonly auditLog: string;
  readonly logLevel: LogLevel;
}

/** Between nodes. `optional` accepts both, while the nodes of a running cluster change over. */
const PEER_TLS = ['off', 'optional', 'required'] as const;
export type PeerTls = (typeof PEER_TLS)[number];

/** Of the HTTP port. The management port always has Node's. */
export const HTTP_SERVERS = ['auto', 'uws', 'node'] as const;
export type HttpServerName = (typeof HTTP_SERVERS)[number];

export const LOG_LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

const MEBIBYTE = 1 << 20;

type Parser<T> = (text: string) => T;

function integer(least: number, most: number): Parser<number> {
  return (text) => {
    const value = Number(text);
    if (/^-?\d+$/.test(text) && value >= least && value <= most) return value;
    throw new Error(`expected an integer from ${least} to ${most}, found "${text}"`);
  };
}

function mebibytes(least: number, most: number): Parser<number> {
  const parse = integer(least, most);
  return (text) => parse(text) * MEBIBYTE;
}

/** A bare number has `unit`. */
function durationMs(least: number, unit: Extract<DurationUnit, 's' | 'ms'> = 's'): Parser<number> {
  return (text) => {
    const value = Math.round(parseDuration(text, unit) * (unit === 's' ? 1000 : 1));
    if (value >= least) return value;
    throw new Error(
      `expected a duration of at least ${least}ms such as 90 (90${unit}), 500ms, 10m or 30d, found "${text}"`,
    );
  };
}

function matching(pattern: RegExp, expected: string): Parser<string> {
  return (text) => {
    if (pattern.test(text)) return text;
    throw new Error(`expected ${expected}, found ${JSON.stringify(text)}`);
  };
}

function listed(text: string): string[] {
  return text
    .split(',')
    .map((entry) => entry.trim())
    .filter((entry) => entry !== '');
}

function parseHosts(text: string): string[] {
  return listed(text).map((entry) => {
    const hasPort = /^[^:]*:[^:]*$|\]:/.test(entry);
    if (hostName(entry) !== '' && !hasPort) return entry;
    throw new Error(`expected names of hosts without a port, such as db.example, found "${entry}"`);
  });
}

const port = integer(0, 65_535);

function parsePartitionCount(text: string): number {
  const value = integer(1, 256)(text);
  if ((value & (value - 1)) === 0) return value;
  throw new Error('expected a power of two from 1 to 256');
}

function oneOf<T extends string>(names: readonly T[]): Parser<T> {
  return (text) => {
    const name = names.find((known) => known === text);
    if (name !== undefined) return name;
    throw new Error(`expected one of ${names.join(', ')}, found "${text}"`);
  };
}

const host = matching(/^[^\s/]+$/, 'a host name or an IP address');

/** All options, in the order of `--help`. */
export const OPTIONS = {
  nodeId: {
    flag: 'node-id',
    placeholder: '<id>',
    defaultText: 'n1',
    help: 'name of this node, kept in its data directory',
    parse: matching(/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/, '1 to 63 letters, digits, dots, dashes or underscores'),
  },
  dataDir: {
    flag: 'data-dir',
    placeholder: '<path>',
    defaultText: './data',
    help: 'directory for all data; each node needs its own',
    parse: matching(/./, 'a path'),
    isPath: true,
  },
  host: {
    flag: 'host',
    placeholder: '<host>',
    defaultText: '127.0.0.1',
    help: 'address to listen on; 0.0.0.0 for all, which needs TLS, or --insecure',
    parse: host,
  },
  advertiseHost: {
    flag: 'advertise-host',
    placeholder: '<host>',
    defaultText: '',
    help: 'host name by which others reach this node (default: --host)',
    parse: (text: string) => text,
  },
  httpPort: {
    flag: 'http-port',
    placeholder: '<port>',
    defaultText: '8080',
    help: 'HTTP API; 0 picks a free port',
    parse: port,
  },
  httpServer: {
    flag: 'http-server',
    placeholder: '<server>',
    defaultText: 'auto',
    help: 'server of the HTTP port: uws (uWebSockets.js, faster), node (node:http), or auto: uws where a fit build of it runs',
    parse: oneOf(HTTP_SERVERS),
    hasCommonName: true,
  },
  managementPort: {
    flag: 'management-port',
    placeholder: '<port>',
    defaultText: '8081',
    help: 'the console, health checks, metrics, cluster status',
    parse: port,
  },
  managementHost: {
    flag: 'management-host',
    placeholder: '<host>',
    defaultText: '127.0.0.1',
    help: 'address that the management port listens on',
    parse: host,
  },
  clientPort: {
    flag: 'client-port',
    placeholder: '<port>',
    defaultText: '9090',
    help: 'binary protocol',
    parse: port,
  },
  peerPort: {
    flag: 'peer-port',
    placeholder: '<port>',
    defaultText: '9091',
    help: 'messages between nodes',
    parse: port,
  },
  cluster: {
    flag: 'cluster',
    placeholder: '<members>',
    defaultText: '',
    help: 'first nodes of a new cluster, the same list on each of them: n1=host:9091,n2=host:9091,n3=host:9091',
    parse: parseMembers,
    isList: true,
  },
  join: {
    flag: 'join',
    placeholder: '<addresses>',
    defaultText: '',
    help: 'nodes of a running cluster that this node joins: host:9091,host:9091 (ignored after it has joined)',
    parse: parseAddresses,
    isList: true,
  },
  deadAfterMs: {
    flag: 'dead-after',
    placeholder: '<duration>',
    defaultText: '5m',
    help: 'a node that does not answer for this long is replaced, if there are enough others',
    parse: durationMs(1000),
  },
  partitions: {
    flag: 'partitions',
    placeholder: '<count>',
    defaultText: '',
    help: 'slices of the key space, a power of two up to 256; fixed when the data directory is made (default: 64)',
    parse: parsePartitionCount,
  },
  replicationFactor: {
    flag: 'replication-factor',
    placeholder: '<count>',
    defaultText: '',
    help: 'copies of each partition once there are enough nodes; fixed when the data directory is made (default: 3)',
    parse: integer(1, 7),
  },
  memtableSizeBytes: {
    flag: 'memtable-size-mb',
    placeholder: '<MiB>',
    defaultText: '100',
    help: 'size of the writes kept in memory before they go to a table; the default shrinks below 1 GiB of memory',
    parse: mebibytes(1, 1024),
  },
  blockCacheSizeBytes: {
    flag: 'block-cache-size-mb',
    placeholder: '<MiB>',
    defaultText: '256',
    help: 'size of the table blocks kept in memory; the default shrinks below 1 GiB of memory',
    parse: mebibytes(1, 65_536),
  },
  logSegmentSizeBytes: {
    flag: 'log-segment-size-mb',
    placeholder: '<MiB>',
    defaultText: '64',
    help: 'size of each write-ahead log file, allocated ahead',
    // A segment must have room for the largest entry (17 MiB) and its headers.
    parse: mebibytes(18, 1024),
  },
  historyWindowMs: {
    flag: 'history-window',
    placeholder: '<duration>',
    defaultText: '10m',
    help: 'how long old versions can be read with at=',
    parse: durationMs(0),
  },
  maxValueBytes: {
    flag: 'max-value-mb',
    placeholder: '<MiB>',
    defaultText: '1',
    help: 'largest value',
    parse: mebibytes(1, 16),
  },
  workers: {
    flag: 'workers',
    placeholder: '<count>',
    defaultText: '0',
    help: 'threads for compactions and backups; 0: cores - 1, from 1 to 4, within the limits of a container (flushes have one more thread)',
    parse: integer(0, 64),
  },
  shutdownNoticeMs: {
    flag: 'shutdown-notice',
    placeholder: '<duration>',
    defaultText: '0s',
    help: 'how long the node still serves after SIGTERM while readyz answers 503, so that load balancers stop using it',
    parse: durationMs(0),
  },
  shutdownTimeoutMs: {
    flag: 'shutdown-timeout',
    placeholder: '<duration>',
    defaultText: '10s',
    help: 'how long SIGTERM waits for running requests',
    parse: durationMs(1),
  },
  requestTimeoutMs: {
    flag: 'request-timeout',
    placeholder: '<duration>',
    defaultText: '10s',
    help: 'how long a request may take; a write that is not durable by then is answered 504, outcome unknown',
    parse: durationMs(1),
  },
  slowRequestMs: {
    flag: 'slow-request-ms',
    placeholder: '<duration>',
    defaultText: '1000',
    help: 'log requests that take at least this long (a number is milliseconds), without key and value; 0: log none',
    parse: durationMs(0, 'ms'),
  },
  corsOrigins: {
    flag: 'cors-origin',
    placeholder: '<origins>',
    defaultText: '',
    help: 'sites whose web pages may call the HTTP ports, separated by commas: https://app.example; * for all',
    parse: (text: string) => listed(text).map(normalOrigin),
    isList: true,
  },
  allowedHosts: {
    flag: 'allow-host',
    placeholder: '<names>',
    defaultText: '',
    help: 'names by which clients and proxies call this node, separated by commas: db.example',
    parse: parseHosts,
    isList: true,
  },
  tlsCert: {
    flag: 'tls-cert',
    placeholder: '<file>',
    defaultText: '',
    help: 'certificate of this node (PEM): all ports speak TLS; `cairn cert` makes one, and a node alone takes any. A new file is taken without a restart',
    parse: (text: string) => text,
    isPath: true,
  },
  tlsKey: {
    flag: 'tls-key',
    placeholder: '<file>',
    defaultText: '',
    help: 'its private key',
    parse: (text: string) => text,
    isPath: true,
  },
  tlsCa: {
    flag: 'tls-ca',
    placeholder: '<file>',
    defaultText: '',
    help: 'certificate of the authority that has signed those of all nodes; needed in a cluster',
    parse: (text: string) => text,
    isPath: true,
  },
  tlsServerCert: {
    flag: 'tls-server-cert',
    placeholder: '<file>',
    defaultText: '',
    help: 'another certificate for the HTTP, management and client ports, as from a public authority (default: --tls-cert)',
    parse: (text: string) => text,
    isPath: true,
  },
  tlsServerKey: {
    flag: 'tls-server-key',
    placeholder: '<file>',
    defaultText: '',
    help: 'its private key',
    parse: (text: string) => text,
    isPath: true,
  },
  peerTls: {
    flag: 'peer-tls',
    placeholder: '<mode>',
    defaultText: 'required',
    help: 'between nodes, with --tls-cert: required; optional also accepts nodes without TLS; off',
    parse: oneOf(PEER_TLS),
  },
  insecure: {
    flag: 'insecure',
    placeholder: '',
    defaultText: 'false',
    help: 'listen on other addresses than loopback without TLS and authentication: whoever reaches a port may use it',
    parse: (text: string) => {
      if (text === 'true' || text === 'false') return text === 'true';
      throw new Error(`expected true or false, found "${text}"`);
    },
    isSwitch: true,
  },
  authMaxAgeMs: {
    flag: 'auth-max-age',
    placeholder: '<duration>',
    defaultText: '60s',
    help: 'with authentication: refuse requests when changes of rights could be unknown here for longer; never: go on',
    parse: (text: string) => (text === 'never' ? Infinity : durationMs(10_000)(text)),
  },
  jwtKeys: {
    flag: 'jwt-keys',
    placeholder: '<file|url>',
    defaultText: '',
    help: 'public keys (JWKS) of another issuer whose tokens this node accepts; needs --jwt-issuer and --jwt-audience',
    parse: (text: string) => text,
    isPath: true,
  },
  jwtIssuer: {
    flag: 'jwt-issuer',
    placeholder: '<issuer>',
    defaultText: '',
    help: 'what "iss" must be in those tokens',
    parse: (text: string) => text,
  },
  jwtAudience: {
    flag: 'jwt-audience',
    placeholder: '<audience>',
    defaultText: '',
    help: 'what "aud" must be in them',
    parse: (text: string) => text,
  },
  jwtRolesClaim: {
    flag: 'jwt-roles-claim',
    placeholder: '<claim>',
    defaultText: '',
    help: 'claim in them that names roles of this cluster, which the user then has: roles, or realm_access.roles (default: none)',
    parse: (text: string) => text,
  },
  rateLimit: {
    flag: 'rate-limit',
    placeholder: '<requests>',
    defaultText: '',
    help: 'most requests that this node takes from one user, or from one address without a user: 5000/s or 300/m; each node counts for itself (default: no limit)',
    parse: (text: string) => RateLimit.parse(text),
  },
  auditLog: {
    flag: 'audit-log',
    placeholder: '<file>',
    defaultText: '',
    help: 'add a line of JSON to this file for each request: who, what, when, never values; SIGHUP opens it again, for logrotate',
    parse: (text: string) => text,
    isPath: true,
  },
  logLevel: {
    flag: 'log-level',
    placeholder: '<level>',
    defaultText: 'info',
    help: LOG_LEVELS.join(', '),
    parse: oneOf(LOG_LEVELS),
  },
} as const satisfies Record<keyof Config, OptionDefinition>;

export type OptionName = keyof typeof OPTIONS;
const OPTION_NAMES = Object.keys(OPTIONS) as OptionName[];

const DEFINITIONS: readonly OptionDefinition[] = Object.values(OPTIONS);
const FLAGS: readonly string[] = DEFINITIONS.map(({ flag }) => flag);

/** Where the values come from. The names of `flags` have no leading dashes. */
export interface ConfigSources {
  readonly flags: Readonly<Record<string, string | undefined>>;
  readonly environment: Environment;
  /** `--config`: a YAML file whose keys are the flags' names. */
  readonly file?: string | undefined;
  /** Sets the defaults of sizes. Default: a large one. */
  readonly machine?: Machine;
  /** Gets what is wrong with the file, but does not stop a start. */
  readonly warn?: (text: string) => void;
}

/** Throws CairnError 'configuration' with the option, its source, what was expected and found. */
export function loadConfig(sources: ConfigSources): Config {
  const fileName = sources.file ?? sources.environment['CAIRN_CONFIG'];
  const environment = readEnvironment(sources.environment, FLAGS).values;
  const fileValues = fileName === undefined || fileName === '' ? {} : valuesOfFile(fileName, sources, environment);
  refuseUnknown(Object.keys(sources.flags), '');
  refuseUnknown(Object.keys(fileValues), `${fileName}: `);
  const sizes = defaultSizes(sources.machine ?? LARGE_MACHINE);
  const values: Partial<Record<OptionName, unknown>> = {};
  for (const name of OPTION_NAMES) {
    const option: OptionDefinition = OPTIONS[name];
    const fromFlag = sources.flags[option.flag];
    const fromEnvironment = foreignValue(option, environment) === null ? environment.get(option.flag) : undefined;
    const [text, source] =
      fromFlag !== undefined
        ? [fromFlag, `--${option.flag}`]
        : fromEnvironment !== undefined
          ? [fromEnvironment, environmentName(option.flag)]
          : fileValues[option.flag] !== undefined
            ? [fileValues[option.flag]!, `${fileName}: ${option.flag}`]
            : [option.defaultText, ''];
    if (text === '' && option.defaultText === '' && source === '') {
      values[name] = emptyValue(name);
      continue;
    }
    if (source === '' && (name === 'memtableSizeBytes' || name === 'blockCacheSizeBytes')) {
      values[name] = sizes[name];
      continue;
    }
    try {
      values[name] = option.parse(text);
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : String(cause);
      throw new CairnError('configuration', `${source}: ${reason}`, { cause });
    }
  }
  if (values.workers === 0) values.workers = sizes.workers;
  const config = values as unknown as Config;
  checkCluster(config);
  checkPorts(config);
  checkTls(config);
  checkAccess(config);
  return config;
}

function valuesOfFile(
  path: string,
  { flags, warn = () => undefined }: ConfigSources,
  environment: ReadEnvironment['values'],
): FileValues {
  const effective = (values: FileValues, flag: string): string =>
    flags[flag] ?? environment.get(flag) ?? values[flag] ?? DEFINITIONS[FLAGS.indexOf(flag)]!.defaultText;
  return chooseReading(readConfigFile(path, DEFINITIONS), { path, options: DEFINITIONS, effective, warn });
}

/** Variables that begin with CAIRN_ but are no options. */
export function ignoredVariables(environment: Environment): readonly string[] {
  return readEnvironment(environment, FLAGS).ignored;
}

/** A sentence for each of them that is nearly an option. */
export function variableHints(environment: Environment): readonly string[] {
  return readEnvironment(environment, FLAGS).hints;
}

/** What does not stop a start, but is probably a mistake. */
export function configWarnings({ corsOrigins }: Config, environment: Environment): string[] {
  const { values } = readEnvironment(environment, FLAGS);
  const foreign = OPTION_NAMES.map((name) => foreignValue(OPTIONS[name], values));
  return [...foreign, ...corsOrigins.map(originWarning)].filter((warning) => warning !== null);
}

/** The warning if the variable of an option is taken for that of another program, else null. */
function foreignValue(option: OptionDefinition, values: ReadEnvironment['values']): string | null {
  const text = values.get(option.flag);
  try {
    if (option.hasCommonName === true && text !== undefined) option.parse(text);
    return null;
  } catch {
    // Without the value, which may be a URL with a password.
    return `${environmentName(option.flag)} is ignored: its value is none that --${option.flag} takes`;
  }
}

/** The value of an option without a default that is not given. */
function emptyValue(name: OptionName): unknown {
  if (name === 'partitions' || name === 'replicationFactor') return 0;
  if (name === 'rateLimit') return null;
  return name === 'corsOrigins' || name === 'allowedHosts' || name === 'cluster' || name === 'join' ? [] : '';
}

function refuseUnknown(names: readonly string[], source: string): void {
  const name = names.find((each) => !FLAGS.includes(each));
  if (name === undefined) return;
  const nearest = nearestOption(name, FLAGS);
  const hint = nearest === null ? '' : `; did you mean "${nearest}"?`;
  throw new CairnError('configuration', `${source}unknown option "${name}"${hint}`);
}

function checkCluster(config: Config): void {
  const { cluster, nodeId, join } = config;
  if (join.length > 0 && cluster.length > 0) {
    throw new CairnError(
      'configuration',
      '--join and --cluster: expected one of them: a new cluster begins with --cluster, --join is for a running one',
    );
  }
  if (cluster.length > 0 && !cluster.some((member) => member.nodeId === nodeId)) {
    const names = cluster.map((member) => member.nodeId).join(', ');
    throw new CairnError(
      'configuration',
      `--cluster: expected this node, "${nodeId}" (--node-id), among its members, found ${names}`,
    );
  }
}

function checkTls({ tlsCert, tlsKey, tlsCa, tlsServerCert, tlsServerKey, peerTls, cluster, join }: Config): void {
  mustBePair('tls', tlsCert, tlsKey);
  mustBePair('tls-server', tlsServerCert, tlsServerKey);
  if (tlsServerCert !== '' && tlsCert === '') {
    const text = 'expected --tls-cert too, found none; a node with one certificate takes it as --tls-cert';
    throw new CairnError('configuration', `--tls-server-cert: ${text}`);
  }
  // A CA alone is for commands that talk to nodes, and may be there for those.
  if (tlsCert !== '' && tlsCa === '' && peerTls !== 'off' && (cluster.length > 1 || join.length > 0)) {
    const text = 'expected --tls-ca too, by which the nodes of a cluster know each other, found none';
    const remedy = '`cairn cert` makes their certificates; one of a public authority goes into --tls-server-cert';
    throw new CairnError('configuration', `--tls-cert: ${text}. ${remedy}`);
  }
}

function mustBePair(flagStart: string, cert: string, key: string): void {
  if ((cert === '') === (key === '')) return;
  const [given, missing] = cert === '' ? ['key', 'cert'] : ['cert', 'key'];
  throw new CairnError('configuration', `--${flagStart}-${given}: expected --${flagStart}-${missing} too, found none`);
}

/** Whether other machines can reach the ports for clients. */
export function isReachable({ host, managementHost }: Pick<Config, 'host' | 'managementHost'>): boolean {
  return !isLoopback(hostName(host)) || !isLoopback(hostName(managementHost));
}

/**
 * Whether the node serves the network without TLS and tokens although `--insecure` is not given. The release of
 * data format 1 had neither, so its directories start with their old flags.
 */
export function isOpenSinceFormat1(config: Config): boolean {
  return !config.insecure && config.tlsCert === '' && isReachable(config) && format1State(config.dataDir) !== null;
}

/**
 * Whether a data directory has format 1, or had it before its upgrade. Null if it is any other, or
 * can't be read.
 */
export function format1State(dataDir: string): 'due' | 'upgraded' | null {
  const identity = storedIdentity(dataDir);
  if (identity !== null && identity.format < 2) return 'due';
  return identity?.upgradedFrom === 1 ? 'upgraded' : null;
}

function checkAccess(config: Config): void {
  const { host, managementHost, insecure, tlsCert, peerTls, jwtKeys, jwtIssuer, jwtAudience } = config;
  const names = { 'jwt-keys': jwtKeys, 'jwt-issuer': jwtIssuer, 'jwt-audience': jwtAudience };
  const missing = Object.entries(names).find(([, value]) => value === '');
  const given = Object.entries(names).find(([, value]) => value !== '');
  if (missing !== undefined && given !== undefined) {
    throw new CairnError('configuration', `--${given[0]}: expected --${missing[0]} too, found none`);
  }
  if (config.jwtRolesClaim !== '' && jwtKeys === '') {
    throw new CairnError('configuration', '--jwt-roles-claim: expected --jwt-keys too, found none');
  }
  const isHere = URL.canParse(jwtKeys) && isLoopback(hostName(new URL(jwtKeys).host));
  const isPlain = /^http:\/\//i.test(jwtKeys) && !isHere;
  if (isPlain) throw new CairnError('configuration', '--jwt-keys: expected https:// or a file, found http://');
  if (insecure || !isReachable(config) || (tlsCert !== '' && peerTls === 'required')) return;
  if (isOpenSinceFormat1(config)) return;
  const [flag, address] = isLoopback(hostName(host)) ? ['management-host', managementHost] : ['host', host];
  const found = tlsCert === '' ? 'no --tls-cert' : `--peer-tls ${peerTls}`;
  throw new CairnError(
    'configuration',
    `--${flag} ${address}: other machines can reach this node, so expected TLS, found ${found}. ` +
      '`cairn cert` makes certificates. Or let everybody who reaches a port use it: --insecure',
  );
}

function checkPorts(config: Config): void {
  const flags = new Map<number, string>();
  const hosts = [config.host, config.managementHost].map(hostName);
  // Two addresses can have the same port.
  const isApart = hosts[0] !== hosts[1] && !hosts.some((name) => ['0.0.0.0', '[::]', 'localhost'].includes(name));
  for (const name of ['httpPort', 'managementPort', 'clientPort', 'peerPort'] as const) {
    if (isApart && name === 'managementPort') continue;
    const { flag } = OPTIONS[name];
    const value = config[name];
    const other = flags.get(value);
    if (value !== 0 && other !== undefined) {
      throw new CairnError('configuration', `--${flag} ${value}: --${other} has the same port; each needs its own`);
    }
    flags.set(value, flag);
  }
}
