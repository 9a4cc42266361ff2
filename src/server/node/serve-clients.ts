import { createFirstAdministrator } from '../../database/access/first-administrator.ts';
import { Logins } from '../../database/access/logins.ts';
import { RateLimits, type RateLimit } from '../../database/access/rate-limits.ts';
import { LeaseBrowser } from '../../database/etcd/leases/lease-browser.ts';
import type { PortName, PluginCalls } from '../api/operations/data-calls.ts';
import { recorded } from '../api/operations/management/access-policy.ts';
import type { DirectoryToken, RecordedChange } from '../api/operations/management/calls.ts';
import type { EtcdServer, EtcdServerOptions } from '../api/etcd/etcd-server.ts';
import { startHttpServer, type HttpServerOptions, type SwitchedServer } from '../api/http/http-server.ts';
import { HISTORY, type MetricsHistory } from '../observability/metrics-history.ts';
import { CutOff } from '../api/cut-off.ts';
import type { RequestGate } from '../api/request-gate.ts';
import { startManagementServer, type ManagementServerOptions } from '../api/management/management-server.ts';
import { LoadProfiler } from '../observability/load-profiler.ts';
import { SlowRequests, RecentSlowRequests } from '../observability/slow-requests.ts';
import { clusterMapFields, votersOf, type ClusterMapFields } from '../api/binary/cluster-map-answer.ts';
import { TcpServer, type TcpServerOptions } from '../api/binary/tcp-server.ts';
import type { Logger } from '../../base/logger.ts';
import { jsonProblem } from '../../encoding/codec/json-scan.ts';
import { STATUS } from '../api/management/cluster-status.ts';
import type { ConsoleFile, Http } from '../../ports/http.ts';
import type { Network } from '../../ports/network.ts';
import type { Passwords } from '../../ports/passwords.ts';
import type { Random } from '../../ports/random.ts';
import { serveDiagnosis } from './diagnosis.ts';
import { monitorLeaders, monitorTokens, monitorWrites, type Monitor } from './monitors.ts';
import type { Node } from './node.ts';
import type { PluginStatus } from '../../ports/plugins.ts';
import type { QueuePool } from '../../ports/queue-pool.ts';
import { registerMetrics, startHistory, type ObserveOptions } from './observe-node.ts';

/** The plugins of a node, as its ports use them. */
interface ServedPlugins extends PluginCalls, PluginStatus {
  stop(timeoutMs: number): Promise<void>;
  close(): void;
}

export interface ClientOptions extends ObserveOptions {
  readonly host: string;
  readonly httpPort: number;
  readonly clientPort: number;
  readonly managementHost: string;
  readonly managementPort: number;
  readonly advertiseHost: string;
  readonly maxValueBytes: number;
  readonly queuePool: QueuePool;
  readonly corsOrigins: readonly string[];
  readonly allowedHosts: readonly string[];
  readonly trustedProxies: readonly string[];
  /** The nodes of the cluster, as far as the options name them. */
  readonly cluster: readonly { readonly host: string }[];
  /** 0: no request is logged as slow. */
  readonly slowRequestMs: number;
  /** The limit for each user or anonymous address, or null for none. */
  readonly rateLimit: RateLimit | null;
  /** Absent or null without plugins. The caller starts them, and they stop with the ports. */
  readonly plugins?: ServedPlugins | null;
  readonly gate: RequestGate;
  readonly network: Network;
  readonly dataHttp: Http;
  readonly managementHttp: Http;
  /** Null without an etcd port. */
  readonly etcd: Pick<EtcdServerOptions, 'port' | 'grpc' | 'needsCredential'> | null;
  readonly passwords: Passwords;
  readonly directoryToken: DirectoryToken;
  /** The password of the first administrator, from --admin-password-file. */
  readonly adminPassword?: string | undefined;
  readonly random: Random;
  readonly logger: Logger;
  readonly consoleFiles: readonly ConsoleFile[];
}

/** Plugins get this share of the shutdown timeout, so that a hanging plugin leaves time for other clients. */
const PLUGINS_SHARE_OF_SHUTDOWN = 0.8;
/** The caller in the audit log, for changes that no client has requested. */
const BY_PASSWORD_FILE = { identity: null, address: '', requestId: 'admin-password-file' };

/** The ports that clients and operators use. */
export interface ClientListeners {
  readonly httpPort: number;
  readonly clientPort: number;
  readonly managementPort: number;
  readonly etcdPort: number | null;
  /**
   * Connects a node that has just reopened to the ports, for the calls of other nodes. The result makes the ports serve
   * that node. Call it while the gate holds requests.
   */
  prepare(node: Node): () => void;
  /** Keeps serving, including new connections, but closes each HTTP connection after its next response. */
  retire(isRetired?: boolean): void;
  /** Takes no more requests. Resolves when those in progress are answered or the time is over. */
  drain(timeoutMs: number): Promise<void>;
  /** Like `drain`, but the management port stays open. */
  drainData(timeoutMs: number): Promise<void>;
  /** Reads the files of the certificate again for the HTTP ports. */
  renewCertificate(): Promise<void>;
  /** Ends all connections at once. */
  close(): void;
}

type PortNumbers = Partial<Record<PortName | 'etcd', number>>;
type LastingParts = ReturnType<typeof lastingParts>;
type SharedOptions = ReturnType<typeof sharedOptions>;

interface Servers {
  readonly http: SwitchedServer<HttpServerOptions>;
  readonly tcp: TcpServer;
  readonly etcd: EtcdServer | null;
  readonly management: SwitchedServer<ManagementServerOptions>;
}

/** The node that the ports serve. What outlives a reopening reaches the node only through this object. */
interface Served {
  node: Node;
  /** The jobs that end with the node. */
  jobs: Monitor[];
}

/** Opens the ports for clients. If a port is taken, closes the other ports and rejects with `configuration`. */
export async function serveClients(node: Node, options: ClientOptions): Promise<ClientListeners> {
  const served: Served = { node, jobs: [] };
  const parts = lastingParts(served, options);
  const { ports, history } = parts;
  const shared = sharedOptions(node, parts, options);
  serveHistory(node, history);
  observe(served, shared, options);
  const open: { close(): void }[] = [parts.slowRequestLog, parts.profiler, history];
  const close = (): void => {
    options.plugins?.close();
    for (const part of [...open.splice(0).reverse(), ...served.jobs.splice(0)]) part.close();
  };
  try {
    const http = await startHttpServer(httpOptions(options, shared));
    open.push(http);
    ports.http = http.port;
    const tcp = await TcpServer.listen(clientPortOptions(node, options, shared));
    // After `drain` nothing is left to close.
    open.push({ close: () => void tcp.close(0) });
    ports.client = tcp.port;
    const etcd = await openEtcdPort(node, options, shared);
    if (etcd !== null) {
      open.push(etcd);
      ports.etcd = etcd.port;
    }
    const management = await startManagementServer(managementOptions(node, options, shared, history, etcd));
    open.push(management);
    ports.management = management.port;
    const servers = { http, tcp, etcd, management };
    return {
      ...listenersOf(served, options, servers, parts.profiler),
      prepare: (reopened) => prepare(reopened, served, parts, options, servers),
      close,
    };
  } catch (error) {
    close();
    throw error;
  }
}

function prepare(
  node: Node,
  served: Served,
  parts: LastingParts,
  options: ClientOptions,
  servers: Servers,
): () => void {
  const { http, tcp, etcd, management } = servers;
  const shared = sharedOptions(node, parts, options);
  for (const job of served.jobs.splice(0)) job.close();
  serveHistory(node, parts.history);
  etcd?.servePeers(etcdOptions(node, options, shared));
  return () => {
    served.node = node;
    observe(served, shared, options);
    http.switchTo(httpOptions(options, shared));
    tcp.switchTo(clientPortOptions(node, options, shared));
    etcd?.switchTo(etcdOptions(node, options, shared));
    management.switchTo(managementOptions(node, options, shared, parts.history, etcd));
  };
}

/** What the ports remember across a reopening. The caller fills in `ports` as each port opens. */
function lastingParts(served: Served, options: ClientOptions) {
  const { clock, logger } = options;
  const access = {
    get known() {
      return served.node.access.known;
    },
    randomText: (bytes: number) => served.node.access.randomText(bytes),
    refuseOnEdge: () => served.node.access.refuseOnEdge(),
  };
  const slowRequestLog = new SlowRequests({ thresholdMs: options.slowRequestMs || Infinity, clock, logger });
  const ports: PortNumbers = {};
  return {
    ports,
    cutOff: new CutOff(),
    logins: new Logins(access, options.passwords, clock, options.queuePool),
    // All ports share the limits, so that a client gains nothing by using several ports.
    rateLimits: new RateLimits(options.rateLimit),
    slowRequestLog,
    slowRequests: new RecentSlowRequests(slowRequestLog, clock),
    profiler: new LoadProfiler(clock, options.random),
    history: startHistory(() => served.node, options),
  };
}

function serveHistory({ peers, identity: { nodeId } }: Node, history: MetricsHistory): void {
  peers.serve(HISTORY, async () => ({ nodeId, samples: history.samples }));
}

/** Starts the metrics and the jobs of the served node. */
function observe(served: Served, shared: SharedOptions, options: ClientOptions): void {
  const { metrics, adminPassword } = options;
  metrics.replaceNodeMetrics(() => registerMetrics(served.node, shared.logins, options));
  served.jobs = startMonitors(served.node, shared.cutOff, options);
  served.jobs.push(monitorTokens(shared.access.tokensInUse, options.clock, options.logger));
  if (adminPassword !== undefined) served.jobs.push(startFirstAdministrator(shared, adminPassword));
}

/** The options that all ports share. */
function sharedOptions(node: Node, parts: LastingParts, options: ClientOptions) {
  const { ports, cutOff, logins, rateLimits, slowRequests, profiler } = parts;
  const { host, gate, clock, random, logger, metrics, maxValueBytes, corsOrigins, audit, plugins = null } = options;
  const onChanged = (change: RecordedChange): void => recordChange(change, options);
  return {
    openPorts: { clusterId: node.identity.clusterId, ports },
    service: node.service,
    memory: node.memory,
    gate,
    cutOff,
    storeBegin: () => node.historyBegin.revision,
    dataOrigin: () => `${node.identity.clusterId} ${node.mirror.source.promotionCount}`,
    clockSteps: () => node.engine.clockSteps,
    historyFloor: () => node.engine.history.floor,
    hasStalledWrites: () => node.host.proposing.refusal()?.code === 'overloaded',
    schemas: node.schemas,
    indexes: node.indexes,
    etcdKeyspace: node.etcd.keyspace,
    plugins,
    maxValueBytes,
    access: node.access.known,
    metrics,
    clock,
    random,
    logger,
    slowRequests,
    profiler,
    diagnosis: serveDiagnosis(node, { profiler, slowRequests, clock }),
    trustedProxies: options.trustedProxies,
    audit,
    rateLimits,
    corsOrigins,
    host,
    // The node prints URLs with its own host names, so those names are always allowed.
    allowedHosts: [
      host,
      options.advertiseHost,
      ...options.cluster.map((member) => member.host),
      ...options.allowedHosts,
    ],
    logins,
    accessCalls: { access: node.access, logins, directoryToken: options.directoryToken, onChanged },
  };
}

function httpOptions({ managementHost, httpPort, dataHttp }: ClientOptions, shared: SharedOptions): HttpServerOptions {
  return { ...shared, managementHost, port: httpPort, http: dataHttp };
}

function clientPortOptions(node: Node, options: ClientOptions, shared: SharedOptions): TcpServerOptions {
  return {
    ...shared,
    network: options.network,
    port: options.clientPort,
    clusterMap: () => clusterMapOf(node),
    checkJson: jsonProblem,
    source: node.mirror.source,
    catalog: { schemas: shared.schemas, indexes: shared.indexes },
    limits: { maxValueBytes: options.maxValueBytes },
  };
}

/** The calls at a node whose disk hangs wait as if it had no leader, so it names none, and its clients may leave. */
export function clusterMapOf({ host, membership, copies, directory, peers }: Node): ClusterMapFields {
  return clusterMapFields(
    membership.map,
    host.groups.map((group) => (host.isLogHanging ? null : host.leaderOf(group))),
    (member) => copies.isCurrentAddress(member),
    // A replica that is catching up may not know its voters, so it names none, and no client returns to its node.
    host.groups.map((group) => (host.catchUp.isLagging(group) ? [] : votersOf(group, directory))),
    peers.peerIds.filter((nodeId) => !peers.isResponding(nodeId)),
  );
}

async function openEtcdPort(node: Node, options: ClientOptions, shared: SharedOptions): Promise<EtcdServer | null> {
  if (options.etcd === null) return null;
  const { EtcdServer } = await import('../api/etcd/etcd-server.ts');
  return EtcdServer.listen(etcdOptions(node, options, shared));
}

/** Call it only if the node has an etcd port. */
function etcdOptions(node: Node, options: ClientOptions, shared: SharedOptions): EtcdServerOptions {
  return {
    ...shared,
    ...options.etcd!,
    advertiseHost: options.advertiseHost,
    queuePool: options.queuePool,
    etcd: node.etcd,
    feeds: node.feeds,
    peers: node.peers,
    membership: node.membership,
  };
}

function managementOptions(
  node: Node,
  options: ClientOptions,
  shared: SharedOptions,
  history: MetricsHistory,
  etcd: EtcdServer | null,
): ManagementServerOptions {
  return {
    ...shared,
    host: options.managementHost,
    port: options.managementPort,
    http: options.managementHttp,
    allowedHosts: [options.managementHost, ...shared.allowedHosts],
    members: node.membership,
    settings: node.settings,
    backups: node.backups,
    feeds: node.feeds,
    mirror: node.mirror,
    etcdLeases: new LeaseBrowser(node.etcd.keyspace, node.etcd.lessor, node.service),
    etcdEndpoints: async (authority) => etcd?.endpoints(authority) ?? [],
    askStatus: (nodeId, timeoutMs) => node.peers.call(STATUS, nodeId, null, timeoutMs),
    askHistory: (nodeId, timeoutMs) => node.peers.call(HISTORY, nodeId, null, timeoutMs),
    upgrade: () => node.upgrade.run(),
    splits: node.splits,
    integrity: node.integrity,
    compact: () => node.compact(),
    history,
    recentSlowRequests: shared.slowRequests,
    consoleFiles: options.consoleFiles,
  };
}

function listenersOf(
  served: Served,
  options: ClientOptions,
  servers: Servers,
  profiler: LoadProfiler,
): Omit<ClientListeners, 'prepare' | 'close'> {
  const { http, tcp, etcd, management } = servers;
  let drained: Promise<void> | undefined;
  const drainData = (timeoutMs: number): Promise<void> => (drained ??= drain(served.node, options, servers, timeoutMs));
  return {
    httpPort: http.port,
    clientPort: tcp.port,
    managementPort: management.port,
    etcdPort: etcd?.port ?? null,
    retire(isRetired) {
      http.retire(isRetired);
      management.retire(isRetired);
    },
    renewCertificate: async () => {
      await Promise.all([http.renew(), management.renew()]);
    },
    drainData,
    async drain(timeoutMs) {
      const overMs = options.clock.monotonicMs() + timeoutMs;
      await drainData(timeoutMs);
      profiler.close();
      // The management port closes last, so that readyz can report the shutdown.
      await management.drain(Math.max(0, overMs - options.clock.monotonicMs()));
    },
  };
}

async function drain(
  node: Node,
  { clock, plugins }: ClientOptions,
  servers: Servers,
  timeoutMs: number,
): Promise<void> {
  const { http, tcp, etcd } = servers;
  const overMs = clock.monotonicMs() + timeoutMs;
  const leftMs = (): number => Math.max(0, overMs - clock.monotonicMs());
  const drainData = (limitMs: number): Promise<void> => {
    node.queries.drain(limitMs);
    return tcp.close(limitMs);
  };
  // Plugins need the client port to finish their calls and release their locks, so it closes after them.
  const afterPlugins = plugins?.stop(timeoutMs * PLUGINS_SHARE_OF_SHUTDOWN).then(() => drainData(leftMs()));
  await Promise.all([afterPlugins ?? drainData(timeoutMs), http.drain(timeoutMs), etcd?.drain(timeoutMs)]);
}

function startFirstAdministrator({ accessCalls, clock, logger }: SharedOptions, password: string): { close(): void } {
  const { access, logins, directoryToken } = accessCalls;
  const attempts = createFirstAdministrator({
    access,
    logins,
    clock,
    logger,
    password,
    store: (change) => recorded(accessCalls, BY_PASSWORD_FILE, access.change('', change), () => change),
    onCreated: () => directoryToken.used(),
  });
  return { close: () => attempts.cancel() };
}

/** Changes of rights are recorded even if requests are not. */
function recordChange(change: RecordedChange, { audit, logger }: ClientOptions): void {
  const what = 'access changed';
  if (audit === null || !audit.record({ what, ...change })) logger.info(change, what);
}

/** Logs when partitions lose their leaders, or writes are refused. Both are expected while requests are held. */
function startMonitors(node: Node, cutOff: CutOff, { gate, clock, logger }: ClientOptions): Monitor[] {
  const { host, localService, peers } = node;
  const leaders = monitorLeaders({
    partitions: host.groups.length,
    leaderless: () => {
      const leaderless = gate.isHolding ? 0 : localService.leaderlessPartitions();
      // If only some partitions lack a leader, no node may be ready, and a caller that leaves could not come back.
      cutOff.observe(leaderless === host.groups.length && localService.isCutOff, clock.monotonicMs());
      return leaderless;
    },
    silentNodes: () => peers.stats().peers.flatMap(({ nodeId, up }) => (up ? [] : [nodeId])),
    clock,
    logger,
  });
  return [leaders, monitorWrites(() => (gate.isHolding ? null : host.proposing.trouble()), clock, logger)];
}
