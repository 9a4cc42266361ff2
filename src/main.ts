import { readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { monitorEventLoopDelay, type ELDHistogram } from 'node:perf_hooks';
import { packageFile } from './base/package-file.ts';
import type { ExternalIssuer } from './database/access/external-issuer.ts';
import { passwordProblem } from './database/access/logins.ts';
import type { NodeOptions } from './server/node/node-options.ts';
import { AuditLog } from './server/observability/audit-log.ts';
import { LOOP_DELAY_RESOLUTION_MS, LoopDelaySummary } from './server/observability/loop-delay.ts';
import { Metrics } from './server/observability/metrics.ts';
import { CairnError } from './base/errors.ts';
import { PLAIN } from './base/key-id.ts';
import type { Logger } from './base/logger.ts';
import type { KeyList } from './encoding/codec/encryption-keys.ts';
import type { Config } from './server/config/options.ts';
import { asksForAuthentication, isReachable } from './server/config/checks.ts';
import { defaultSizes, LARGE_MACHINE, MIN_MEMORY_SHARE, type Machine } from './server/config/default-sizes.ts';
import { EDGE_SIZES, isEdge } from './server/config/mirror.ts';
import { readCheckedIdentity } from './server/node/claim-identity.ts';
import { bufferPool } from './base/pooled-buffer.ts';
import { memoryAccount } from './server/node/memory-account.ts';
import type { NodeJobs } from './server/node/node-jobs.ts';
import { openNode, type Node } from './server/node/node.ts';
import { ReopeningNode } from './server/node/reopening-node.ts';
import { RequestGate } from './server/api/request-gate.ts';
import type { RequestHold } from './database/splits/participant.ts';
import { MemoryBudget } from './ports/memory-budget.ts';
import { QueuePool } from './ports/queue-pool.ts';
import type { JobHold } from './replication/cluster/mirror-role.ts';
import { Plugins } from './plugins/host/plugins.ts';
import { serveClients, type ClientListeners, type ClientOptions } from './server/node/serve-clients.ts';
import { GzipCompressor } from './platform/backup/compressor.ts';
import { openTarget } from './platform/backup/open-target.ts';
import { AdminToken } from './platform/secrets/admin-token.ts';
import { Argon2Passwords } from './platform/secrets/argon2-passwords.ts';
import { NodeAppendFile } from './platform/disk/node-append-file.ts';
import { BLOCK_READER_THREADS, NodeBlockReaderThread } from './platform/threads/block-reader-thread.ts';
import { readConsole } from './platform/http/console-folder.ts';
import { DataDirectoryLock } from './platform/disk/data-directory-lock.ts';
import { DescriptorReserve } from './platform/disk/descriptor-reserve.ts';
import { chooseServer } from './platform/http/choose-server.ts';
import { NodeHttp } from './platform/http/node-http.ts';
import { LOG_THREADS, LogThreadWriter } from './platform/threads/log-thread-writer.ts';
import { ExpiryMonitor } from './platform/network/certificate-expiry.ts';
import { MirrorCaExpiries, openSourceAccess } from './platform/network/mirror-source.ts';
import { collectWhenIdle } from './platform/process/idle-collection.ts';
import { paceCollections } from './platform/process/collection-pacing.ts';
import { collectClosedNode } from './platform/process/closed-node-collection.ts';
import { collectUnderPressure } from './platform/process/pressure-collection.ts';
import { concurrentDiskReads } from './platform/process/machine-limits.ts';
import { JwtKeys } from './platform/secrets/jwt-keys.ts';
import { keepFieldsFast } from './platform/process/fast-fields.ts';
import { disablePretenuring } from './platform/process/pretenuring.ts';
import { keepTicksFast } from './platform/process/fast-ticks.ts';
import { markStart } from './ports/clock.ts';
import { NodeClock } from './platform/node-clock.ts';
import { diskSpace } from './platform/disk/disk-space.ts';
import { NodeDisk } from './platform/disk/node-disk.ts';
import { NodeNetwork } from './platform/network/node-network.ts';
import { NodeRandom } from './platform/node-random.ts';
import { NodeTls } from './platform/network/node-tls.ts';
import { startPageReaderThread } from './platform/threads/page-reader-thread.ts';
import { readPoolCode } from './platform/threads/thread-code.ts';
import { PiscinaExecutor } from './platform/threads/piscina-executor.ts';
import { leaveRemovedWorkingDirectory } from './platform/threads/working-directory.ts';
import { NodePluginProcesses } from './platform/plugins/plugin-process.ts';
import { probeHandles } from './platform/network/plain-sockets.ts';
import { sendQueueBytes } from './platform/network/send-queues.ts';
import { readPasswordFile } from './platform/secrets/password-file.ts';
import { readNodeKeys } from './platform/secrets/read-keys.ts';
import { NodeSinks } from './platform/sinks/node-sinks.ts';
import { ThrottledWarnings } from './replication/peers/throttled-warnings.ts';
import { Shutdown } from './server/node/shutdown.ts';
import type { NodeService } from './database/service/node-service.ts';

export interface RunningNode {
  readonly httpPort: number;
  readonly managementPort: number;
  readonly clientPort: number;
  readonly peerPort: number;
  /** Null without --etcd-port. */
  readonly etcdPort: number | null;
  /** A split replaces this node, and with it `service` and `settings`. */
  readonly current: Node;
  readonly service: NodeService;
  readonly settings: Node['settings'];
  /** As readyz says, without the check `connections`. A mirror is ready after its first copy. */
  readonly isReady: boolean;
  /**
   * A write to the log does not return. Such a process can only be killed, as process.exit waits
   * for the thread that hangs.
   */
  readonly isDiskHanging: boolean;
  /** Tests make these two calls as a split does. */
  holdRequests(): RequestHold;
  reopen(): Promise<void>;
  /** Reopens the file of --audit-log after log rotation. */
  reopenAuditLog(): void;
  /**
   * Drains, finishes what was accepted, closes everything. Resolves when the data directory is free
   * again.
   */
  stop(): Promise<void>;
}

/** The process that a node runs in. */
export interface Surroundings {
  readonly machine: Machine;
  /** Where the logger writes to. */
  readonly output: { readonly lostLines: number };
  /** The encryption keys, if the caller has already read them. Keys from a pipe can be read only once. */
  readonly encryptionKeys?: KeyList | undefined;
  /** Makes a start fail that still waits for the nodes of --discover or --join. */
  readonly stopSignal?: AbortSignal;
}

const VERSION = (JSON.parse(readFileSync(packageFile('package.json'), 'utf8')) as { version: string }).version;

/** How long the sockets may take to close when the disk hangs. */
const CLOSING_MS = 500;
/** An edge ends the threads of a pool that has had no job for this long. */
const EDGE_IDLE_MS = 5000;
const POOL_CODE = readPoolCode();

/**
 * Starts one node from its configuration, with the real disk, clock, network and threads. Rejects
 * with a CairnError, and touches nothing, if the HTTP server can't run here, a port is taken, or the
 * data directory is locked, of another format, of another node, or needs a key that is missing.
 * `onFatal`: the running node can't go on, and the process must end at once. `onRemoved`: the node
 * was removed from its cluster and must be stopped.
 */
export async function startNode(
  config: Config,
  logger: Logger,
  onFatal: (error: Error) => void,
  onRemoved: () => void,
  surroundings: Surroundings = { machine: LARGE_MACHINE, output: { lostLines: 0 } },
): Promise<RunningNode> {
  const { machine, output, encryptionKeys, stopSignal } = surroundings;
  const startedAtMs = markStart(new NodeClock());
  await prepareFastPaths(logger);
  const httpServer = chooseServer(config.httpServer);
  await checkPorts(config);
  const keys = encryptionKeys ?? (await readNodeKeys(config, (text) => logger.warn({}, text)));
  const options = { ...config, mirrorFrom: await mirrorFromOf(config), ...(keys && { encryptionKeys: keys }) };
  const adminPassword = adminPasswordOf(config);
  const clock = new NodeClock();
  const tls = config.tlsCert === '' ? null : new NodeTls(config, logger, clock);
  const { budgetBytes, queuePoolBytes, spareBufferBytes } = memoryAccount(machine);
  bufferPool.maxSpareBytes = spareBufferBytes;
  const queuePool = new QueuePool(queuePoolBytes);
  const plugins = pluginsOf(config, machine, queuePool, tls, clock, logger);
  const disk = new NodeDisk();
  // Before the lock file is made, so that a refusal leaves the directory as it was.
  readCheckedIdentity(disk.blocking, options);
  const open: (() => Promise<void> | void)[] = [];
  const closeAll = async (): Promise<void> => {
    for (let close = open.pop(); close !== undefined; close = open.pop()) await close();
  };
  try {
    const audit = await openAuditLog(config, clock, logger);
    // Closed last, as the end of connections is recorded too.
    if (audit !== null) open.push(() => audit.close());
    const lock = DataDirectoryLock.acquire(config.dataDir);
    open.push(() => lock.release());
    open.push(leaveRemovedWorkingDirectory());
    const executor = executorOf(config);
    open.push(() => executor.close());
    let node: ReopeningNode | null = null;
    let clients: ClientListeners | null = null;
    let shutdown: Shutdown | null = null;
    const countTables = (): number => node?.current.engine.damage.liveTables().length ?? 0;
    // Queries, scans and pages each have `scanWorkers` threads. One more thread flushes, and one reads blocks.
    const threads = config.workers + 3 * Math.max(1, config.scanWorkers) + 2;
    const descriptors = new DescriptorReserve(logger, countTables, threads);
    open.push(() => descriptors.close());
    const foreignKeys = config.jwtKeys === '' ? null : await JwtKeys.open(config.jwtKeys, logger, clock);
    if (foreignKeys !== null) open.push(() => foreignKeys.close());
    const memory = new MemoryBudget(budgetBytes, clock, queuePool);
    const gate = new RequestGate(clock, queuePool);
    const ports = { disk, clock, random: new NodeRandom(), logger, queuePool };
    const metrics = metricsOf(output);
    const parts = { config, machine, ports, tls, executor, descriptors, memory, gate, metrics, open };
    node = await openReopeningNode(parts, onFatal, {
      ...options,
      isDirectoryInPlace: () => lock.isInPlace(),
      stopSignal,
      clientPort: () => clients?.clientPort ?? 0,
      servedRequests: () => metrics.traffic.series,
      access: {
        isForced: !config.insecure && isReachable(config),
        // A mirror has its users from its source, which also decides whether they need tokens.
        expectsUsers: asksForAuthentication(config) && config.mirrorFrom.length === 0,
        createsAdministrator: adminPassword !== undefined,
        maxAgeMs: config.authMaxAgeMs,
        foreign: foreignKeys === null ? null : foreignIssuer(config, foreignKeys),
      },
      about: () => ({ version: VERSION, startedAtMs: startedAtMs(), httpLibrary: httpServer.description }),
      onHangingDisk: () => endHangingProcess(ports, clients, node),
      prepareRemoval: (epoch) => shutdown?.prepareRemoval(epoch) ?? true,
      onRemoved,
    });
    const directoryToken = new AdminToken(config.dataDir, keys !== undefined && keys.writingId !== PLAIN);
    clients = await openClientPorts(parts, node, httpServer, {
      audit,
      plugins,
      directoryToken,
      adminPassword,
      startedAtMs,
    });
    const { description, reason } = httpServer;
    logger.info({ reason }, `the HTTP port uses ${description}`);
    await startServing(parts, node, clients, plugins);
    shutdown = new Shutdown({ ...config, node, clients, clock, onFatal });
    return runningNode(shutdown, node, clients, audit, closeAll);
  } catch (error) {
    await closeAll();
    throw error;
  }
}

/** What the process keeps while its node closes and opens again. */
interface ProcessParts {
  readonly config: Config;
  readonly machine: Machine;
  readonly ports: { disk: NodeDisk; clock: NodeClock; random: NodeRandom; logger: Logger; queuePool: QueuePool };
  readonly tls: NodeTls | null;
  readonly executor: PiscinaExecutor<NodeJobs>;
  readonly descriptors: DescriptorReserve;
  readonly memory: MemoryBudget;
  readonly gate: RequestGate;
  readonly metrics: Metrics;
  /** The calls that close what is open. The last one is called first. */
  readonly open: (() => Promise<void> | void)[];
}

type PortOptions = keyof ProcessParts['ports'] | 'network' | 'executor' | 'logWriter' | 'onReopen' | 'onFatal';

async function openReopeningNode(
  { config, machine, ports, tls, executor, descriptors, memory, gate, metrics, open }: ProcessParts,
  onFatal: (error: Error) => void,
  options: Omit<NodeOptions, PortOptions>,
): Promise<ReopeningNode> {
  const { clock, logger } = ports;
  // The block reader's thread would take as much memory as the whole cache of such a node.
  const isSmallEdge = isEdge(config) && config.blockCacheSizeBytes <= EDGE_SIZES.blockCacheSizeBytes;
  const isSmall = isSmallEdge || config.scanWorkers === 0;
  const nodeOptions: Omit<NodeOptions, 'logWriter' | 'onReopen'> = {
    ...options,
    ...ports,
    network: new NodeNetwork({
      ...tls?.ofPeerPort(new ThrottledWarnings(logger, clock)),
      descriptors,
      users: 'peers',
    }),
    connectionProblem: () => descriptors.problem,
    executor,
    workers: config.scanWorkers,
    // One worker stays free for backups, snapshots and long schema checks.
    compactionThreads: Math.max(1, config.workers - 1),
    concurrentReads: concurrentDiskReads(process.env),
    memoryShare: isSmall ? MIN_MEMORY_SHARE : defaultSizes(machine).memoryShare,
    memory,
    tableMetas: new Map(),
    onReopenSoon() {
      LOG_THREADS.preload();
      if (!isSmall) BLOCK_READER_THREADS.preload();
    },
    isHolding: () => gate.isHolding,
    ...(!isSmall && { pageThreads: { start: startPageReaderThread, maxThreads: config.scanWorkers } }),
    onFatal,
    onLogWrite: (durationMs, bytes, records) => metrics.logWrite(durationMs, bytes, records),
    backups: { openTarget, compressor: new GzipCompressor() },
    feeds: { sinks: new NodeSinks({ allow: config.feedAllow, dataDir: config.dataDir, clock }) },
  };
  const onReaderFailure = (error: unknown): void =>
    logger.warn({ error: String(error) }, "the block reader's thread has failed, so reads from tables are slower");
  const node = await ReopeningNode.open({
    ...ports,
    gate,
    open: (hooks, previous) =>
      openNode({
        ...nodeOptions,
        ...hooks,
        // The other nodes know the port that was picked for 0.
        peerPort: previous?.peers.port ?? config.peerPort,
        isStartStored: previous?.timelines.isStored === true,
        closedLogEnd: previous?.log.end,
        logWriter: new LogThreadWriter(),
        ...(!isSmall && { blockReaderThread: new NodeBlockReaderThread(onReaderFailure) }),
      }),
    // The next opening needs the metadata files, and only this node can still rewrite them.
    beforeClose: ({ integrity }) => integrity.beforeStop(),
    onReopened: collectClosedNode,
    onFatal(error) {
      // A node that waits for its cluster gives up when the process stops.
      if (error !== options.stopSignal?.reason) onFatal(error);
    },
  });
  open.push(() => node.close());
  tls?.followMembers(() => (node.current.membership.map?.nodes ?? node.current.identity.members).length > 1);
  return node;
}

async function openClientPorts(
  { config, machine, ports, tls, descriptors, memory, gate, metrics, open }: ProcessParts,
  node: ReopeningNode,
  httpServer: ReturnType<typeof chooseServer>,
  options: Pick<ClientOptions, 'audit' | 'adminPassword' | 'startedAtMs'> & {
    directoryToken: AdminToken;
    plugins: Plugins | null;
  },
): Promise<ClientListeners> {
  // They start in the same loop turn, so their timers also fire together and wake the process once.
  const loopDelay = new LoopDelaySummary(ports.clock, () => startLoopDelay(open));
  const historyLoopDelay = startLoopDelay(open);
  open.push(() => loopDelay.close());
  options.directoryToken.open(node.current.access.known.hasUsers, ports.logger);
  descriptors.start();
  keepFieldsFast();
  disablePretenuring();
  if (isEdge(config)) open.push(collectWhenIdle());
  open.push(collectUnderPressure(machine.memoryBytes, memory), paceCollections(machine.memoryBytes));
  const httpOptions = { certificate: tls?.forClients ?? null, descriptors };
  const served = await serveClients(node.current, {
    ...config,
    ...ports,
    ...options,
    gate,
    cluster: [...config.cluster, ...config.discover],
    network: new NodeNetwork({ ...tls?.ofClientPort(), descriptors, sendQueueBytes }),
    dataHttp: httpServer.make(httpOptions),
    managementHttp: new NodeHttp({ ...httpOptions, isUrgent: true }),
    etcd: await etcdPortOf(config, tls, descriptors),
    passwords: new Argon2Passwords(),
    metrics,
    loopDelay,
    historyLoopDelay,
    diskSpace: () => diskSpace(config.dataDir),
    consoleFiles: readConsole(),
  });
  open.push(() => served.close());
  return served;
}

async function startServing(
  { config, ports: { clock, logger }, tls, metrics, open }: ProcessParts,
  node: ReopeningNode,
  served: ClientListeners,
  plugins: Plugins | null,
): Promise<void> {
  const expiries = monitorExpiries(config, tls, metrics, clock, logger);
  open.push(() => expiries.close());
  if (tls !== null) {
    tls.watch(() => served.renewCertificate());
    open.push(() => tls.close());
  }
  await node.current.membership.start();
  plugins?.start(served.clientPort, () => node.current.service.readiness().ready, jobHoldOf(node));
  node.serve(served);
}

function executorOf(config: Config): PiscinaExecutor<NodeJobs> {
  return new PiscinaExecutor<NodeJobs>({
    ...POOL_CODE,
    backgroundThreads: config.workers,
    scanThreads: Math.max(1, config.scanWorkers),
    ...(isEdge(config) && { idleMs: EDGE_IDLE_MS }),
  });
}

function metricsOf(output: Surroundings['output']): Metrics {
  const metrics = new Metrics();
  metrics.counterOf(
    'cairn_output_lost_lines_total',
    'Log lines that were dropped, because standard output did not accept them fast enough',
    () => output.lostLines,
  );
  return metrics;
}

function endHangingProcess(
  { clock, logger }: ProcessParts['ports'],
  clients: ClientListeners | null,
  node: ReopeningNode | null,
): void {
  logger.error({}, 'a write to the write-ahead log has not returned for 30 s: the disk hangs, so the node exits');
  // The system keeps the sockets open until the thread that hangs has ended, which may be never.
  clients?.close();
  void node?.current.peers.close();
  // The data directory stays locked: the write may still reach the disk.
  // Not process.exit, which waits for that thread.
  clock.setTimer(CLOSING_MS, () => {
    process.kill(process.pid, 'SIGKILL');
    // Linux ignores that signal if the node is PID 1 of a container.
    process.abort();
  });
}

/** Undefined without --admin-password-file. Throws CairnError 'configuration' if the file has no valid password. */
function adminPasswordOf({ adminPasswordFile }: Config): string | undefined {
  if (adminPasswordFile === '') return undefined;
  const password = readPasswordFile(adminPasswordFile, '--admin-password-file');
  const problem = passwordProblem(password);
  if (problem !== null) throw new CairnError('configuration', `--admin-password-file: ${problem}`);
  return password;
}

/** Undefined without `--mirror-from`. Rejects with `configuration` if the token or the CA can't be read. */
async function mirrorFromOf(config: Config): Promise<NodeOptions['mirrorFrom']> {
  const { mirrorFrom: endpoints, mirrorPrefixes, standby, mirrorMaxStalenessMs: maxStalenessMs } = config;
  if (endpoints.length === 0) return undefined;
  const access = await openSourceAccess(config.mirrorTokenFile, config.mirrorCa, config.insecure);
  return {
    endpoints,
    ...access,
    prefixes: mirrorPrefixes.length === 0 ? [''] : mirrorPrefixes,
    standby,
    maxStalenessMs,
  };
}

function monitorExpiries(
  { mirrorCa }: Config,
  tls: NodeTls | null,
  metrics: Metrics,
  clock: NodeClock,
  logger: Logger,
): ExpiryMonitor {
  const sources = [tls, mirrorCa === '' ? null : new MirrorCaExpiries(mirrorCa)].filter((source) => source !== null);
  const monitor = new ExpiryMonitor(sources, clock, logger);
  const help =
    "With TLS: the earliest expiry time among this node's certificate, its chain and its CAs, in seconds since 1970";
  metrics.gaugeOf('cairn_certificate_expiry_timestamp_seconds', help, () => monitor.firstExpiryMs / 1000);
  return monitor;
}

/** Returns null without --etcd-port. Such a node loads neither gRPC nor `node:http2`. */
async function etcdPortOf(
  { etcdPort, etcdClientCa }: Config,
  tls: NodeTls | null,
  descriptors: DescriptorReserve,
): Promise<ClientOptions['etcd']> {
  if (etcdPort === null) return null;
  const { NodeGrpc } = await import('./platform/grpc/node-grpc.ts');
  const grpc = new NodeGrpc({ ...tls?.ofEtcdPort(), descriptors });
  return { port: etcdPort, grpc, needsCredential: etcdClientCa !== '' };
}

/** Returns null without plugins. Throws CairnError 'configuration' if the module of a plugin can't be found. */
function pluginsOf(
  config: Config,
  machine: Machine,
  queuePool: QueuePool,
  tls: NodeTls | null,
  clock: NodeClock,
  logger: Logger,
): Plugins | null {
  if (config.plugins.length === 0) return null;
  const processes = new NodePluginProcesses({
    ...config,
    memoryLimitBytes: machine.memoryBytes,
    certificates: tls?.forClients ?? null,
    clock,
    logger,
  });
  return new Plugins(config.plugins, { ...config, processes, queuePool, clock, logger });
}

/** The plugins outlive a reopening, so their hold follows the current node. */
function jobHoldOf(node: ReopeningNode): JobHold {
  const current = (): JobHold => node.current.mirror.role.jobHold;
  return {
    get isPossible() {
      return current().isPossible;
    },
    get reason() {
      return current().reason;
    },
    pass: (...parameters) => current().pass(...parameters),
  };
}

function foreignIssuer({ jwtIssuer, jwtAudience, jwtRolesClaim }: Config, keys: JwtKeys): ExternalIssuer {
  return {
    issuer: jwtIssuer,
    audience: jwtAudience,
    ...(jwtRolesClaim !== '' && { rolesClaim: jwtRolesClaim }),
    keys: () => keys.keys,
    refresh: () => keys.refresh(),
  };
}

/** Two optimisations use undocumented parts of Node.js. A node also works without them. */
async function prepareFastPaths(logger: Logger): Promise<void> {
  const paths = { ticks: await keepTicksFast(), sockets: await probeHandles() };
  if (paths.ticks && paths.sockets) return;
  logger.warn(
    { ...paths, nodeJs: process.version },
    'a speed optimisation is unavailable with this Node.js version or system; the node works correctly, ' +
      'but requests cost more CPU time',
  );
}

/** Adds the call that stops the histogram to `open`. */
function startLoopDelay(open: (() => unknown)[]): ELDHistogram {
  const delay = monitorEventLoopDelay({ resolution: LOOP_DELAY_RESOLUTION_MS });
  delay.enable();
  open.push(() => delay.disable());
  return delay;
}

/** Returns null without --audit-log. Rejects with `configuration` if the file can't be opened. */
async function openAuditLog({ auditLog, nodeId }: Config, clock: NodeClock, logger: Logger): Promise<AuditLog | null> {
  if (auditLog === '') return null;
  try {
    return new AuditLog({ nodeId, file: await NodeAppendFile.open(auditLog), clock, logger });
  } catch (error) {
    const problem = `--audit-log ${auditLog}: cannot open the file for writing: ${(error as Error).message}`;
    throw new CairnError('configuration', problem, { cause: error });
  }
}

function runningNode(
  shutdown: Shutdown,
  node: ReopeningNode,
  served: ClientListeners,
  audit: AuditLog | null,
  closeAll: () => Promise<void>,
): RunningNode {
  return {
    httpPort: served.httpPort,
    managementPort: served.managementPort,
    peerPort: node.current.peers.port,
    clientPort: served.clientPort,
    etcdPort: served.etcdPort,
    get current() {
      return node.current;
    },
    get service() {
      return node.current.localService;
    },
    get settings() {
      return node.current.settings;
    },
    get isReady() {
      return node.current.service.readiness().ready;
    },
    get isDiskHanging() {
      return node.current.isDiskHanging;
    },
    holdRequests: () => node.holdRequests(),
    reopen: () => node.reopen(),
    reopenAuditLog: () => audit?.reopen(),
    async stop() {
      await shutdown.stop();
      await closeAll();
    },
  };
}

/** Opens and closes each port, so that one in use is found before the data directory is touched. */
async function checkPorts(config: Config): Promise<void> {
  const wanted: readonly (readonly [string, string, number])[] = [
    ['http-port', config.host, config.httpPort],
    ['management-port', config.managementHost, config.managementPort],
    ['client-port', config.host, config.clientPort],
    ['peer-port', config.host, config.peerPort],
    ['etcd-port', config.host, config.etcdPort ?? 0],
  ];
  for (const [flag, host, port] of wanted) if (port !== 0) await tryPort(flag, host, port);
}

function tryPort(flag: string, host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const probe = createServer();
    probe.once('error', (error: NodeJS.ErrnoException) => {
      const reason = error.code === 'EADDRINUSE' ? 'is taken by another process' : `can't be opened: ${error.message}`;
      reject(new CairnError('configuration', `--${flag}: port ${port} on ${host} ${reason}`, { cause: error }));
    });
    probe.listen({ host, port, exclusive: true }, () => probe.close(() => resolve()));
  });
}
