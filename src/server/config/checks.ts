// Checks of options against each other. Above all, a node that other machines can reach must have
// TLS or be told `--insecure`.

import { CairnError } from '../../base/errors.ts';
import { hostName, isLoopback } from '../../base/host-name.ts';
import { checkMirror } from './mirror.ts';
import { OPTIONS, type Config } from './options.ts';

/** Throws CairnError 'configuration' for options that contradict or need each other. */
export function checkConfig(config: Config): void {
  checkCluster(config);
  checkDiscover(config);
  checkPorts(config);
  checkTls(config);
  checkAccess(config);
  checkEncryption(config);
  checkMirror(config);
  checkEtcd(config);
}

function checkEtcd({ etcdClientCa, etcdPort, tlsCert }: Config): void {
  if (etcdClientCa === '' || (etcdPort !== null && tlsCert !== '')) return;
  const missing = etcdPort === null ? 'etcd-port' : 'tls-cert';
  throw new CairnError('configuration', `--etcd-client-ca requires --${missing}`);
}

function checkEncryption({ encryptionKeyFile, encryptionKeyCommand }: Config): void {
  if (encryptionKeyFile === '' || encryptionKeyCommand === '') return;
  const problem = 'set only one of them (check the flags, the variables and the file of --config)';
  throw new CairnError('configuration', `--encryption-key-file and --encryption-key-command: ${problem}`);
}

function checkCluster(config: Config): void {
  const { cluster, nodeId, join } = config;
  if (join.length > 0 && cluster.length > 0) {
    throw new CairnError(
      'configuration',
      '--join and --cluster cannot be combined: use --cluster to form a new cluster, and --join to join a running one',
    );
  }
  if (cluster.length > 0 && !cluster.some((member) => member.nodeId === nodeId)) {
    const names = cluster.map((member) => member.nodeId).join(', ');
    throw new CairnError(
      'configuration',
      `--cluster must list this node, "${nodeId}" (--node-id), but lists only ${names}`,
    );
  }
}

function checkDiscover({ discover, cluster, join, nodeId, peerPort }: Config): void {
  if (discover.length === 0) return;
  if (cluster.length > 0 || join.length > 0) {
    throw new CairnError('configuration', '--discover cannot be combined with --cluster or --join, which it replaces');
  }
  const own = discover.find((member) => member.nodeId === nodeId);
  if (own === undefined) {
    const names = discover.map((member) => member.nodeId).join(', ');
    throw new CairnError(
      'configuration',
      `--discover must list this node, "${nodeId}" (--node-id), but lists only ${names}`,
    );
  }
  if (own.port !== peerPort) {
    throw new CairnError(
      'configuration',
      `--discover gives this node, "${nodeId}", the port ${own.port}, but its --peer-port is ${peerPort}; ` +
        'use the same port in both',
    );
  }
}

function checkTls(config: Config): void {
  const { tlsCert, tlsKey, tlsCa, tlsServerCert, tlsServerKey, peerTls, cluster, join, discover } = config;
  const hasOthers = cluster.length > 1 || join.length > 0 || discover.length > 1;
  mustBePair('tls', tlsCert, tlsKey);
  mustBePair('tls-server', tlsServerCert, tlsServerKey);
  if (tlsServerCert !== '' && tlsCert === '') {
    const text = '--tls-cert is also required; if the node has only one certificate, pass it as --tls-cert';
    throw new CairnError('configuration', `--tls-server-cert: ${text}`);
  }
  // --tls-ca without --tls-cert is allowed, because client commands may share the configuration.
  if (tlsCert !== '' && tlsCa === '' && peerTls !== 'off' && hasOthers) {
    const text = 'a cluster also requires --tls-ca, with which its nodes verify each other';
    const remedy =
      '`cairn cert` creates their certificates; pass a certificate from a public authority as --tls-server-cert';
    throw new CairnError('configuration', `--tls-cert: ${text}. ${remedy}`);
  }
}

function mustBePair(flagStart: string, cert: string, key: string): void {
  if ((cert === '') === (key === '')) return;
  const [given, missing] = cert === '' ? ['key', 'cert'] : ['cert', 'key'];
  throw new CairnError('configuration', `--${flagStart}-${given} requires --${flagStart}-${missing}`);
}

/** Whether other machines can reach the ports for clients. */
export function isReachable({ host, managementHost }: Pick<Config, 'host' | 'managementHost'>): boolean {
  return !isLoopback(hostName(host)) || !isLoopback(hostName(managementHost));
}

/** Whether an option names a way to authenticate, and so shows that the operator wants no anonymous clients. */
export function asksForAuthentication({ adminPasswordFile, jwtKeys, etcdClientCa }: Config): boolean {
  return adminPasswordFile !== '' || jwtKeys !== '' || etcdClientCa !== '';
}

function checkAccess(config: Config): void {
  const { host, managementHost, insecure, tlsCert, peerTls, jwtKeys, jwtIssuer, jwtAudience } = config;
  const names = { 'jwt-keys': jwtKeys, 'jwt-issuer': jwtIssuer, 'jwt-audience': jwtAudience };
  const missing = Object.entries(names).find(([, value]) => value === '');
  const given = Object.entries(names).find(([, value]) => value !== '');
  if (missing !== undefined && given !== undefined) {
    throw new CairnError('configuration', `--${given[0]} requires --${missing[0]}`);
  }
  if (config.jwtRolesClaim !== '' && jwtKeys === '') {
    throw new CairnError('configuration', '--jwt-roles-claim requires --jwt-keys');
  }
  const isHere = URL.canParse(jwtKeys) && isLoopback(hostName(new URL(jwtKeys).host));
  const isPlain = /^http:\/\//i.test(jwtKeys) && !isHere;
  if (isPlain) throw new CairnError('configuration', '--jwt-keys: expected https:// or a file, found http://');
  if (insecure || !isReachable(config) || (tlsCert !== '' && peerTls === 'required')) return;
  const [flag, address] = isLoopback(hostName(host)) ? ['management-host', managementHost] : ['host', host];
  const found = tlsCert === '' ? 'no --tls-cert' : `--peer-tls ${peerTls}`;
  throw new CairnError(
    'configuration',
    `--${flag} ${address}: other machines can reach this node, so it requires TLS, but has ${found}. ` +
      '`cairn cert` creates certificates. To let anyone who can reach a port use it, pass --insecure',
  );
}

function checkPorts(config: Config): void {
  const flags = new Map<number, string>();
  const hosts = [config.host, config.managementHost].map(hostName);
  // Two addresses can have the same port.
  const isApart = hosts[0] !== hosts[1] && !hosts.some((name) => ['0.0.0.0', '[::]', 'localhost'].includes(name));
  for (const name of ['httpPort', 'managementPort', 'clientPort', 'peerPort', 'etcdPort'] as const) {
    if (isApart && name === 'managementPort') continue;
    const { flag } = OPTIONS[name];
    const value = config[name];
    if (value === null) continue;
    const other = flags.get(value);
    if (value !== 0 && other !== undefined) {
      throw new CairnError('configuration', `--${flag} ${value}: --${other} has the same port; each needs its own`);
    }
    flags.set(value, flag);
  }
}
