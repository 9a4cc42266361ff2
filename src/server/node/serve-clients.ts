import { createFirstAdministrator } from '../../database/access/first-administrator.js';
import { Logins } from '../../database/access/logins.js';
import { RateLimits, type RateLimit } from '../../database/access/rate-limits.js';
import { LeaseBrowser } from '../../database/etcd/leases/lease-browser.js';
import type { PortName, PluginCalls } from '../api/operations/data-calls.js';
import { recorded } from '../api/operations/management/access-policy.js';
import type { DirectoryToken, RecordedChange } from '../api/operations/management/calls.js';
import type { AuditLog } from '../observability/audit-log.js';
import type { EtcdServer } from '../api/etcd/etcd-server.js';
import { startHttpServer } from '../api/http/http-server.js';
import { MetricsHistory, HISTORY } from '../observability/metrics-history.js';
import { startManagementServer } from '../api/management/management-server.js';
import { delaySeconds, type LoopDelay, type LoopDelaySummary } from '../observability/loop-delay.js';
import type { Metrics } from '../observability/metrics.js';
import { SlowRequests, RecentSlowRequests } from '../observability/slow-requests.js';
import { clusterMapFields } from '../api/binary/cluster-map-answer.js';
import { TcpServer } from '../api/binary/tcp-server.js';
import type { Logger } from '../../base/logger.js';
import { jsonProblem } from '../../encoding/codec/json-scan.js';
import { STATUS } from '../api/management/cluster-status.js';
import type { Clock } from '../../ports/clock.js';
import type { Grpc } from '../../ports/grpc.js';
import type { ConsoleFile, Http } from '../../ports/http.js';
import type { Network } from '../../ports/network.js';
import type { Passwords } from '../../ports/passwords.js';
import type { Random } from '../../ports/random.js';
import {
  observeBackup,
  observeGroups,
  observeReadTimestamps,
  observeLeases,
  observeMoves,
  observeParts,
  observePeers,
  observeScans,
  observeSchemas,
  observeTransactions,
  observeVersion,
  observeWatches,
} from '../observability/cluster-metrics.js';
import { observeFeeds } from '../observability/feed-metrics.js';
import { observeMirror } from '../observability/mirror-metrics.js';
import { monitorLeaders, monitorWrites, type Monitor } from './monitors.js';
import type { Node } from './node.js';
import type { PluginStatus } from '../../ports/plugins.js';
import { observePlugins } from '../observability/plugin-metrics.js';
import {
  observeProcess,
  residentBytes,
  observeEncryption,
  type ObservedProcess,
} from '../observability/process-metrics.js';
import { observeIndexes, observeQueries } from '../observability/query-metrics.js';
import { observeZones } from '../observability/zone-metrics.js';

/** The plugins of a node, as its ports use them. */
interface ServedPlugins extends PluginCalls, PluginStatus {
  stop(timeoutMs: number): Promise<void>;
  close(): void;
}

export interface ClientOptions extends Pick<ObservedProcess, 'startedAtMs' | 'diskSpace'> {
  readonly host: string;
  readonly httpPort: number;
  readonly clientPort: number;
  readonly managementHost: string;
  readonly managementPort: number;
  readonly advertiseHost: string;
  readonly maxValueBytes: number;
  readonly corsOrigins: readonly string[];
  readonly allowedHosts: readonly string[];
  /** The nodes of the cluster, as far as the options name them. */
  readonly cluster: readonly { readonly host: string }[];
  /** 0: no request is logged as slow. */
  readonly slowRequestMs: number;
  /** The limit for each user or anonymous address, or null for none. */
  readonly rateLimit: RateLimit | null;
  /** Null: requests are not recorded. */
  readonly audit: AuditLog | null;
  /** Absent or null without plugins. The caller starts them, and they stop with the ports. */
  readonly plugins?: ServedPlugins | null;
  readonly network: Network;
  readonly dataHttp: Http;
  readonly managementHttp: Http;
  /** Null without an etcd port. */
  readonly etcd: { readonly port: number; readonly grpc: Grpc } | null;
  readonly passwords: Passwords;
  readonly directoryToken: DirectoryToken;
  /** The password of the first administrator, from --admin-password-file. */
  readonly adminPassword?: string | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly loopDelay: LoopDelaySummary;
  /** The history resets this histogram at each of its steps. */
  readonly historyLoopDelay: LoopDelay;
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
  /** Keeps serving, including new connections, but closes each HTTP connection after its next response. */
  retire(): void;
  /** Takes no more requests. Resolves when those in progress are answered or the time is over. */
  drain(timeoutMs: number): Promise<void>;
  /** Reads the files of the certificate again for the HTTP ports. */
  renewCertificate(): Promise<void>;
  /** Ends all connections at once. */
  close(): void;
}

/** Opens the ports for clients. Rejects with `configuration` if one is taken; then none is open. */
export async function serveClients(node: Node, options: ClientOptions): Promise<ClientListeners> {
  const { host, network, clock, random, logger, metrics, maxValueBytes, corsOrigins } = options;
  const { service, membership, host: groups } = node;
  const monitors = startMonitors(node, options);
  observe(node, options);
  // The node prints URLs with its own host names, so those names are always allowed.
  const members = options.cluster.map((member) => member.host);
  const allowedHosts = [host, options.advertiseHost, ...members, ...options.allowedHosts];
  const slowRequestLog = new SlowRequests({ thresholdMs: options.slowRequestMs || Infinity, clock, logger });
  const slowRequests = new RecentSlowRequests(slowRequestLog, clock);
  const { access } = node;
  const { audit, plugins = null } = options;
  const logins = new Logins(access, options.passwords, clock);
  const onChanged = (change: RecordedChange): void => recordChange(change, options);
  const accessCalls = { access, logins, directoryToken: options.directoryToken, onChanged };
  const ports: Partial<Record<PortName | 'etcd', number>> = {};
  const common = {
    openPorts: { clusterId: node.identity.clusterId, ports },
    service,
    storeBegin: () => node.historyBegin.revision,
    schemas: node.schemas,
    indexes: node.indexes,
    etcdKeyspace: node.etcd.keyspace,
    plugins,
    maxValueBytes,
    access: access.known,
    metrics,
    clock,
    random,
    logger,
    slowRequests,
    audit,
    // All ports share the limits, so that a client gains nothing by using several ports.
    rateLimits: new RateLimits(options.rateLimit),
    corsOrigins,
  };
  const history = historyOf(node, options);
  node.peers.serve(HISTORY, async () => ({ nodeId: service.nodeId, samples: history.samples }));
  const open: { close(): void }[] = [...monitors, slowRequestLog, history];
  const close = (): void => {
    plugins?.close();
    for (const part of open.splice(0).reverse()) part.close();
  };
  if (options.adminPassword !== undefined) {
    const attempts = createFirstAdministrator({
      access,
      logins,
      clock,
      logger,
      password: options.adminPassword,
      store: (change) => recorded(accessCalls, BY_PASSWORD_FILE, access.change('', change), () => change),
      onCreated: () => options.directoryToken.used(),
    });
    open.push({ close: () => attempts.cancel() });
  }
  try {
    const http = await startHttpServer({
      ...common,
      logins,
      host,
      managementHost: options.managementHost,
      port: options.httpPort,
      http: options.dataHttp,
      allowedHosts,
    });
    open.push(http);
    ports.http = http.port;
    const tcp = await TcpServer.listen({
      ...common,
      network,
      host,
      port: options.clientPort,
      clusterMap: () =>
        clusterMapFields(
          membership.map,
          groups.groups.map((group) => groups.leaderOf(group)),
        ),
      checkJson: jsonProblem,
      source: node.mirror.source,
      limits: { maxValueBytes },
    });
    // After `drain` nothing is left to close.
    open.push({ close: () => void tcp.close(0) });
    ports.client = tcp.port;
    let etcd: EtcdServer | null = null;
    if (options.etcd !== null) {
      const { EtcdServer } = await import('../api/etcd/etcd-server.js');
      etcd = await EtcdServer.listen({
        ...common,
        ...options.etcd,
        host,
        allowedHosts,
        advertiseHost: options.advertiseHost,
        etcd: node.etcd,
        accessCalls,
        feeds: node.feeds,
        features: node.version,
        peers: node.peers,
        membership,
      });
      open.push(etcd);
      ports.etcd = etcd.port;
    }
    const management = await startManagementServer({
      ...common,
      host: options.managementHost,
      port: options.managementPort,
      http: options.managementHttp,
      allowedHosts: [options.managementHost, ...allowedHosts],
      members: membership,
      settings: node.settings,
      backups: node.backups,
      feeds: node.feeds,
      mirror: node.mirror,
      etcdLeases: new LeaseBrowser(node.etcd.keyspace, node.etcd.lessor, service),
      etcdEndpoints: async (authority) => etcd?.endpoints(authority) ?? [],
      accessCalls,
      askStatus: (nodeId, timeoutMs) => node.peers.call(STATUS, nodeId, null, timeoutMs),
      askHistory: (nodeId, timeoutMs) => node.peers.call(HISTORY, nodeId, null, timeoutMs),
      upgrade: () => node.upgrade.run(),
      compact: () => node.engine.compact(),
      history,
      recentSlowRequests: slowRequests,
      consoleFiles: options.consoleFiles,
    });
    open.push(management);
    ports.management = management.port;
    return {
      httpPort: http.port,
      clientPort: tcp.port,
      managementPort: management.port,
      etcdPort: etcd?.port ?? null,
      retire() {
        http.retire();
        management.retire();
      },
      renewCertificate: async () => {
        await Promise.all([http.renew(), management.renew()]);
      },
      drain: async (timeoutMs) => {
        const overMs = clock.monotonicMs() + timeoutMs;
        const leftMs = (): number => Math.max(0, overMs - clock.monotonicMs());
        const drainData = (limitMs: number): Promise<void> => {
          node.queries.drain(limitMs);
          return tcp.close(limitMs);
        };
        // Plugins need the client port to finish their calls and release their locks, so it closes after them.
        const afterPlugins = plugins?.stop(timeoutMs * PLUGINS_SHARE_OF_SHUTDOWN).then(() => drainData(leftMs()));
        await Promise.all([afterPlugins ?? drainData(timeoutMs), http.drain(timeoutMs), etcd?.drain(timeoutMs)]);
        // The management port closes last, so that readyz can report the shutdown.
        await management.drain(leftMs());
      },
      close,
    };
  } catch (error) {
    close();
    throw error;
  }
}

/** Changes of rights are recorded even if requests are not. */
function recordChange(change: RecordedChange, { audit, logger }: ClientOptions): void {
  const what = 'access changed';
  if (audit === null || !audit.record({ what, ...change })) logger.info(change, what);
}

/** Logs when partitions lose their leaders, or writes are refused. */
function startMonitors(node: Node, { clock, logger }: ClientOptions): Monitor[] {
  const { host, localService, peers } = node;
  const leaders = monitorLeaders({
    partitions: host.groups.length,
    leaderless: () => localService.leaderlessPartitions(),
    silentNodes: () => peers.stats().peers.flatMap(({ nodeId, up }) => (up ? [] : [nodeId])),
    clock,
    logger,
  });
  return [leaders, monitorWrites(() => host.proposing.trouble(), clock, logger)];
}

function historyOf(
  { engine, log }: Node,
  { clock, metrics, historyLoopDelay, diskSpace }: ClientOptions,
): MetricsHistory {
  return new MetricsHistory({
    clock,
    traffic: metrics.traffic,
    diskSpace,
    gauges() {
      const { levels, compactionWrittenBytes } = engine.stats();
      const loopDelayP99Ms = historyLoopDelay.count === 0 ? null : delaySeconds(historyLoopDelay.percentile(99)) * 1000;
      historyLoopDelay.reset();
      return {
        logBytes: log.sizeBytes,
        tableBytes: levels.reduce((sum, { bytes }) => sum + bytes, 0),
        compactedBytes: compactionWrittenBytes,
        memoryBytes: residentBytes(),
        loopDelayP99Ms,
      };
    },
  });
}

function observe(node: Node, options: ClientOptions): void {
  const { metrics, audit, loopDelay, clock, startedAtMs, diskSpace } = options;
  observePeers(metrics, () => node.peers.stats());
  observeReadTimestamps(metrics, node.timestamps, node.fences);
  observeParts(metrics, node.parts);
  observeScans(metrics, node.scanPool);
  observeTransactions(metrics, node.transactions, node.timestamps);
  observeWatches(metrics, node.watches);
  observeLeases(metrics, node.etcd.lessor);
  observeSchemas(metrics, node.schemas.known);
  observeQueries(metrics, node.queries);
  observeIndexes(metrics, node.indexes);
  if (node.backups !== null) observeBackup(metrics, node.identity.clusterId, node.backups);
  if (node.feeds !== null) observeFeeds(metrics, node.identity.clusterId, node.feeds);
  observeMirror(metrics, node.identity.clusterId, () => node.mirror.status());
  observePlugins(metrics, node.identity.clusterId, options.plugins ?? null);
  metrics.observeNode(node, loopDelay);
  observeGroups(metrics, node.host.groups);
  observeMoves(metrics, node.membership);
  observeZones(metrics, node.identity.clusterId, () => node.membership.zones);
  observeEncryption(metrics, () => node.encryption.status());
  observeVersion(metrics, node.version);
  observeAudit(metrics, audit);
  observeProcess(metrics, { service: node.service, clock, startedAtMs, diskSpace });
}

function observeAudit(metrics: Metrics, audit: AuditLog | null): void {
  const help = 'With --audit-log: lines that were not written, as the disk was full or too slow';
  metrics.counterOf('cairn_audit_lost_lines_total', help, () => audit?.lostLines ?? 0);
}
