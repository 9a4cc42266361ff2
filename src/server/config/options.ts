// Every option of `cairn serve` is one entry of `OPTIONS`. The flags, the environment variables,
// the keys of a configuration file, `--help` and the type `Config` all follow from this table.

import { RateLimit } from '../../database/access/rate-limits.ts';
import { commaList } from '../../base/comma-list.ts';
import { parseAddresses, parseMembers } from '../../replication/cluster/members/members.ts';
import { parseMirrorPrefixes, parseSourceAddresses } from './mirror.ts';
import type { OptionDefinition } from './option-definition.ts';
import {
  absolutePath,
  anyText,
  checkAllowed,
  durationMs,
  host,
  integerIn,
  matching,
  mebibytes,
  oneOf,
  optionalPath,
  parseHosts,
  parseNetworks,
  parsePartitionCount,
  port,
  trueOrFalse,
  normalOrigin,
} from './parsers.ts';
import { parsePlugins } from './plugins.ts';

/** TLS between nodes. `optional` accepts both, while the nodes of a running cluster change over. */
const PEER_TLS = ['off', 'optional', 'required'] as const;

/** The servers of the HTTP port. The management port always uses the built-in server. */
export const HTTP_SERVERS = ['auto', 'uws', 'node'] as const;
export type HttpServerName = (typeof HTTP_SERVERS)[number];

export const LOG_LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

function portOption(flag: string, defaultText: string, help: string) {
  return { flag, placeholder: '<port>', defaultText, help, parse: port } as const;
}

function optionalText(flag: string, help: string, placeholder: string) {
  return { flag, placeholder, defaultText: '', help, parse: anyText } as const;
}

/** An option that names a file, and is '' when it is not given. */
function optionalFile(flag: string, help: string) {
  return { ...optionalText(flag, help, '<file>'), parse: optionalPath, isPath: true } as const;
}

/** All options, in the order of `--help`. */
export const OPTIONS = {
  nodeId: {
    flag: 'node-id',
    placeholder: '<id>',
    defaultText: 'n1',
    help: 'name of this node, unique in its cluster; it is stored in the data directory, and cannot be changed later',
    parse: matching(/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/, '1 to 63 letters, digits, dots, dashes or underscores'),
  },
  dataDir: {
    flag: 'data-dir',
    placeholder: '<path>',
    defaultText: './data',
    help: 'directory for all data; each node needs its own',
    parse: absolutePath,
    isPath: true,
  },
  host: {
    flag: 'host',
    placeholder: '<host>',
    defaultText: '127.0.0.1',
    help:
      'address to listen on; 0.0.0.0 listens on all interfaces. ' +
      'Any address other than loopback requires either TLS or --insecure',
    parse: host,
  },
  advertiseHost: optionalText(
    'advertise-host',
    'host name by which other nodes and clients reach this node (default: --host)',
    '<host>',
  ),
  httpPort: portOption('http-port', '8080', 'port of the HTTP API; 0 picks a free port'),
  httpServer: {
    flag: 'http-server',
    placeholder: '<server>',
    defaultText: 'auto',
    help:
      'HTTP server library for the HTTP port: "uws" (uWebSockets.js), "node" (built in), or "auto", ' +
      'which uses "uws" if it loads on this machine',
    parse: oneOf(HTTP_SERVERS),
    hasCommonName: true,
  },
  managementPort: portOption(
    'management-port',
    '8081',
    'port for the console, health checks, metrics and cluster status',
  ),
  managementHost: {
    flag: 'management-host',
    placeholder: '<host>',
    defaultText: '127.0.0.1',
    help: 'address that the management port listens on',
    parse: host,
  },
  clientPort: portOption(
    'client-port',
    '9090',
    'port of the binary protocol, which the client library and the cairn command use',
  ),
  peerPort: portOption('peer-port', '9091', 'port for messages between nodes'),
  etcdPort: {
    ...portOption(
      'etcd-port',
      '',
      "port of etcd's v3 API (gRPC and JSON), usually 2379; 0 picks a free port (default: off)",
    ),
    unset: null,
  },
  cluster: {
    flag: 'cluster',
    placeholder: '<members>',
    defaultText: '',
    help: 'initial nodes of a new cluster; give every node the same list: n1=host:9091,n2=host:9091,n3=host:9091',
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
  discover: {
    flag: 'discover',
    placeholder: '<members>',
    defaultText: '',
    help:
      'all nodes of the cluster, as n1=host:9091,n2=host:9091. ' +
      'A new node joins the cluster that these nodes run; if all of them are new, they form a cluster. ' +
      'Use it instead of --cluster and --join',
    parse: parseMembers,
    isList: true,
  },
  zone: {
    flag: 'zone',
    placeholder: '<name>',
    defaultText: '',
    help: 'rack, data centre or region of this node; replicas are spread over zones once every node has a zone',
    parse: matching(/^([A-Za-z0-9][A-Za-z0-9._-]{0,62})?$/, '1 to 63 letters, digits, dots, dashes or underscores'),
  },
  deadAfterMs: {
    flag: 'dead-after',
    placeholder: '<duration>',
    defaultText: '5m',
    help: 'if a node does not respond for this long, its replicas move to other nodes, provided that there are enough nodes',
    parse: durationMs(1000),
  },
  partitions: {
    flag: 'partitions',
    placeholder: '<count>',
    defaultText: '',
    help:
      'number of partitions of a new cluster, a power of two up to 256; turns automatic splits off ' +
      '(default: a small cluster starts with 1, and splits as it grows; a standby starts with 64; an edge mirror keeps 1)',
    parse: parsePartitionCount,
    unset: 0,
  },
  replicationFactor: {
    flag: 'replication-factor',
    placeholder: '<count>',
    defaultText: '',
    help:
      'number of nodes that store a copy of each partition, if the cluster has that many nodes; ' +
      'fixed when the data directory is created (default: 3)',
    parse: integerIn(1, 7),
    unset: 0,
  },
  memtableSizeBytes: {
    flag: 'memtable-size-mb',
    placeholder: '<MiB>',
    defaultText: '100',
    help:
      'size of the memtable, which buffers writes in memory. ' +
      'The default is reduced on a machine with less than 1.4 GiB of memory, ' +
      'and is 8 MiB on an edge mirror (see --mirror-from)',
    parse: mebibytes(1, 1024),
  },
  blockCacheSizeBytes: {
    flag: 'block-cache-size-mb',
    placeholder: '<MiB>',
    defaultText: '256',
    help:
      'size of the cache for data read from disk. ' +
      'The default is 256 MiB on a machine with 1.4 to 4 GiB of memory, and less on a smaller machine. ' +
      'A larger machine uses 1/16 of its memory, up to 4096 MiB. An edge mirror uses 16 MiB',
    parse: mebibytes(1, 65_536),
  },
  logSegmentSizeBytes: {
    flag: 'log-segment-size-mb',
    placeholder: '<MiB>',
    defaultText: '64',
    help:
      'size of each write-ahead log file, whose disk space is reserved in advance; ' +
      'on an edge mirror the default is 18 MiB',
    // A segment must have room for the largest entry (17 MiB) and its headers.
    parse: mebibytes(18, 1024),
  },
  historyWindowMs: {
    flag: 'history-window',
    placeholder: '<duration>',
    defaultText: '10m',
    help: 'how long old versions of keys are kept, for reads of the past and resumed watches',
    parse: durationMs(0),
  },
  maxValueBytes: {
    flag: 'max-value-mb',
    placeholder: '<MiB>',
    defaultText: '1',
    help: 'maximum size of a value',
    parse: mebibytes(1, 16),
  },
  workers: {
    flag: 'workers',
    placeholder: '<count>',
    defaultText: '0',
    help:
      'number of threads for compactions and backups; as many additional threads run queries and counts, and as ' +
      'many run exports. 0 picks 1 to 4, depending on the available cores',
    parse: integerIn(0, 64),
  },
  shutdownNoticeMs: {
    flag: 'shutdown-notice',
    placeholder: '<duration>',
    defaultText: '0s',
    help:
      'how long the node keeps serving after SIGTERM, or before its removal. ' +
      'During this time /readyz responds with 503, ' +
      'so that load balancers stop using the node',
    parse: durationMs(0),
  },
  shutdownTimeoutMs: {
    flag: 'shutdown-timeout',
    placeholder: '<duration>',
    defaultText: '10s',
    help: 'how long a node that is shutting down waits for running requests to finish',
    parse: durationMs(1),
  },
  requestTimeoutMs: {
    flag: 'request-timeout',
    placeholder: '<duration>',
    defaultText: '10s',
    help: 'how long a request may take; a write that is not durable by then gets status 504, and its outcome is unknown',
    parse: durationMs(1),
  },
  slowRequestMs: {
    flag: 'slow-request-ms',
    placeholder: '<duration>',
    defaultText: '1000',
    help:
      'log requests that take at least this long, without their keys and values; ' +
      'a number without a unit is milliseconds, and 0 turns this log off',
    parse: durationMs(0, 'ms'),
  },
  corsOrigins: {
    flag: 'cors-origin',
    placeholder: '<origins>',
    defaultText: '',
    help:
      'origins of the web pages that may call the HTTP ports from a browser (CORS), separated by commas, ' +
      'such as https://app.example; * for all',
    parse: (text: string) => commaList(text).map(normalOrigin),
    isList: true,
  },
  allowedHosts: {
    flag: 'allow-host',
    placeholder: '<names>',
    defaultText: '',
    help:
      'additional host names that this node accepts in the Host header of HTTP requests, separated by commas: ' +
      'db.example',
    parse: parseHosts,
    isList: true,
  },
  trustedProxies: {
    flag: 'trusted-proxy',
    placeholder: '<addresses>',
    defaultText: '',
    help:
      'IP addresses or networks of your HTTP proxies, separated by commas: 10.0.0.5,10.1.0.0/24. ' +
      "Only their X-Forwarded-For header is taken as the client's address",
    parse: parseNetworks,
    isList: true,
  },
  feedAllow: {
    flag: 'feed-allow',
    placeholder: '<addresses>',
    defaultText: '',
    help: 'URLs, S3 prefixes and folders to which feeds may deliver, separated by commas; each allows the paths below it (default: none)',
    parse: (text: string) => commaList(text).map(checkAllowed),
    isList: true,
  },
  mirrorFrom: {
    flag: 'mirror-from',
    placeholder: '<addresses>',
    defaultText: '',
    help:
      'make this node a mirror of the cluster with these client ports: host:9090,host:9090. ' +
      'A new node becomes an edge (a local copy for reads), or with --standby a standby (a copy that can take over)',
    parse: parseSourceAddresses,
    isList: true,
  },
  mirrorTokenFile: optionalFile(
    'mirror-token-file',
    'file with the token with which this mirror authenticates to its source cluster; ' +
      'the file is read again for each connection',
  ),
  mirrorPrefixes: {
    flag: 'mirror-prefix',
    placeholder: '<prefixes>',
    defaultText: '',
    help:
      'key prefixes that an edge mirror copies from its source, separated by commas, at most 100. ' +
      'After a restart with other prefixes, ' +
      'the edge copies the added prefixes and drops the removed ones (default: all keys)',
    parse: parseMirrorPrefixes,
    isList: true,
  },
  mirrorCa: {
    flag: 'mirror-ca',
    placeholder: '<file>',
    defaultText: '',
    help: "connect to the source with TLS: certificate of the authority that signed the source's certificate (PEM)",
    // An empty text, as from a variable that is not set, must not turn TLS off.
    parse: absolutePath,
    isPath: true,
  },
  mirrorMaxStalenessMs: {
    flag: 'mirror-max-staleness',
    placeholder: '<duration>',
    defaultText: 'none',
    help:
      'how far a mirror may fall behind its source and still serve watches and reads with consistency=stale; ' +
      'beyond that it rejects them with status 503. At least 2s, or "none" for no limit',
    // A mirror hears from its source once a second, so a lower limit would refuse reads on a sound link.
    parse: (text: string) => (text === 'none' ? Infinity : durationMs(2000)(text)),
  },
  standby: {
    flag: 'standby',
    placeholder: '<name>',
    defaultText: '',
    help:
      'with --mirror-from: run as a standby, ' +
      'which copies all data of the source cluster and can be promoted to replace it. ' +
      'The source lists the standby under this name',
    parse: matching(/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/, '1 to 63 letters, digits, dots, dashes or underscores'),
  },
  plugins: {
    flag: 'plugins',
    repeatedFlag: 'plugin',
    placeholder: '<name[=module]>',
    defaultText: '',
    help:
      'run a plugin, given as NAME=FILE (bank=./bank.mjs), as NAME=PACKAGE, ' +
      'or as "models" for the built-in plugin of that name; repeat the option for several plugins (default: none)',
    parse: parsePlugins,
    isList: true,
  },
  tlsCert: optionalFile(
    'tls-cert',
    'certificate of this node (PEM), which turns on TLS for all ports. `cairn cert` creates certificates; ' +
      'a node without a cluster can also use a certificate from elsewhere. ' +
      'A replaced file is reloaded without a restart',
  ),
  tlsKey: optionalFile('tls-key', 'private key of --tls-cert (PEM)'),
  tlsCa: optionalFile(
    'tls-ca',
    'certificate of the authority that signed the certificates of all nodes; needed in a cluster',
  ),
  tlsServerCert: optionalFile(
    'tls-server-cert',
    'separate certificate for the HTTP, management, client and etcd ports, for example from a public authority (default: --tls-cert)',
  ),
  tlsServerKey: optionalFile('tls-server-key', 'private key of --tls-server-cert (PEM)'),
  etcdClientCa: optionalFile(
    'etcd-client-ca',
    'certificate (PEM) of an additional authority whose client certificates the etcd port accepts; ' +
      "a client certificate's Common Name is taken as the user name. The port then rejects anonymous clients. " +
      'Turns authentication on in a cluster that has no users yet',
  ),
  peerTls: {
    flag: 'peer-tls',
    placeholder: '<mode>',
    defaultText: 'required',
    help:
      'whether a node with --tls-cert uses TLS with other nodes: "required", ' +
      '"optional" (also accepts nodes without TLS) or "off"',
    parse: oneOf(PEER_TLS),
  },
  encryptionKeyFile: {
    flag: 'encryption-key-file',
    placeholder: '<file>',
    defaultText: '',
    help: 'encrypt the data directory with the keys in this file, one per line, from `cairn key new`; the first key encrypts new data, and all keys decrypt',
    // An empty text, as from a variable that is not set, must not turn encryption off.
    parse: absolutePath,
    isPath: true,
  },
  encryptionKeyCommand: {
    flag: 'encryption-key-command',
    placeholder: '<command>',
    defaultText: '',
    help:
      'instead of --encryption-key-file: a shell command that prints the encryption keys within 30 s, ' +
      'for example from a KMS',
    parse: matching(/\S/, 'a command'),
  },
  upgradeData: {
    flag: 'upgrade-data',
    placeholder: '',
    defaultText: 'false',
    help:
      'raise a data directory from before cluster version 20, which cannot be undone. Stop all nodes and copy their ' +
      'directories first. No effect at version 20 or later',
    parse: trueOrFalse,
    isSwitch: true,
  },
  insecure: {
    flag: 'insecure',
    placeholder: '',
    defaultText: 'false',
    help:
      'allow listening on addresses other than loopback without TLS and authentication; ' +
      'anyone who can reach a port can then use it. A mirror may then also send its token without TLS',
    parse: trueOrFalse,
    isSwitch: true,
  },
  adminPasswordFile: optionalFile(
    'admin-password-file',
    'instead of `cairn init`: if the cluster has no users, ' +
      'create the administrator "admin" with the password in this file, and turn authentication on',
  ),
  authMaxAgeMs: {
    flag: 'auth-max-age',
    placeholder: '<duration>',
    defaultText: '60s',
    help:
      'with authentication: how long a node that is cut off from the cluster keeps trusting its copy of the users ' +
      'and rights. After that it rejects requests; "never" keeps serving without a limit',
    parse: (text: string) => (text === 'never' ? Infinity : durationMs(10_000)(text)),
  },
  jwtKeys: {
    flag: 'jwt-keys',
    placeholder: '<file|url>',
    defaultText: '',
    help:
      'public keys (JWKS) of another issuer whose tokens this node accepts; needs --jwt-issuer and --jwt-audience. ' +
      'Turns authentication on in a cluster that has no users yet',
    parse: (text: string) => (/^https?:\/\//i.test(text) ? text : optionalPath(text)),
    isPath: true,
  },
  jwtIssuer: optionalText('jwt-issuer', 'required "iss" claim of tokens that --jwt-keys verifies', '<issuer>'),
  jwtAudience: optionalText('jwt-audience', 'required "aud" claim of tokens that --jwt-keys verifies', '<audience>'),
  jwtRolesClaim: optionalText(
    'jwt-roles-claim',
    "name of the JWT claim that lists the user's Cairn roles, in tokens that --jwt-keys verifies; " +
      'for example "roles" or "resource_access.cairn.roles" (default: none)',
    '<claim>',
  ),
  rateLimit: {
    flag: 'rate-limit',
    placeholder: '<requests>',
    defaultText: '',
    help: 'maximum request rate of each user, or of each address for anonymous requests: 5000/s or 300/m; the limit applies to each node separately (default: no limit)',
    parse: (text: string) => RateLimit.parse(text),
    unset: null,
  },
  auditLog: optionalFile(
    'audit-log',
    'append a line of JSON to this file for each request, with its user, operation and time, ' +
      'but no stored values; SIGHUP reopens the file, for logrotate',
  ),
  logLevel: {
    flag: 'log-level',
    placeholder: '<level>',
    defaultText: 'info',
    help: LOG_LEVELS.join(', '),
    parse: oneOf(LOG_LEVELS),
  },
} as const satisfies Record<string, OptionDefinition>;

export type OptionName = keyof typeof OPTIONS;

type ValueOf<Option extends OptionDefinition> =
  | ReturnType<Option['parse']>
  | (Option extends { unset: null } ? null : never);

/** The value of each option. An option that has no default and is not given has its `unset` value. */
export type Config = { readonly [Name in OptionName]: ValueOf<(typeof OPTIONS)[Name]> } & {
  /** The threads for scans, which follow from `workers`. With 0, the node has no threads for any reads. */
  readonly scanWorkers: number;
};
