import { UsersMark } from '../access/users-mark.js';
import { AUTH_CONFIG, type AuthConfig } from '../access/auth-config.js';
import { Access } from '../access/access.js';
import { Authenticator, type AuthenticatorOptions } from '../access/authenticator.js';
import { OpenStreams } from '../access/open-streams.js';
import { Backups, type BackupsOptions } from '../backup/backups.js';
import { BACKUP_PLAN } from '../backup/plan.js';
import { BACKUP_WRITERS } from '../backup/write/writers.js';
import { settingsOf } from '../backup/format/settings.js';
import { DEFAULT_TUNING, type BackupTuning } from '../backup/write/tuning.js';
import { CairnError } from '../base/errors.js';
import { HIGHEST_VERSION } from '../base/versions.js';
import type { GroupHost } from '../groups/group-host.js';
import type { RaftTransport } from '../groups/host/raft-transport.js';
import { CLUSTER_MAP, isOfThisMachine, type ClusterMap, type NodeDescriptor } from '../cluster/members/cluster-map.js';
import { ClusterVersion } from '../cluster/members/cluster-version.js';
import { LeaderCache } from '../cluster/members/leader-cache.js';
import { KnownNodes } from '../cluster/members/known-nodes.js';
import { isDocumentInTail, MetaDocument } from '../cluster/settings.js';
import { Membership } from '../cluster/members/membership.js';
import type { Contact } from '../cluster/members/node-identity.js';
import { REPORT } from '../cluster/members/node-report.js';
import { MEMBERSHIP } from '../cluster/members/requests.js';
import { Upgrade } from '../cluster/members/upgrade.js';
import type { PeerAddress } from '../peers/host.js';
import type { PeerLimits } from '../peers/limits.js';
import { PeerTransport } from '../peers/transport.js';
import type { Network } from '../ports/network.js';
import { NO_MEMBER } from '../raft/entry.js';
import { TIMEOUT_MS } from '../reads/timestamps/all-reached.js';
import { CommitFences } from '../reads/timestamps/commit-fences.js';
import { INSTANT } from '../reads/timestamps/timestamp-round.js';
import { ReadTimestamps } from '../reads/timestamps/read-timestamps.js';
import { NodeService } from '../service/node-service.js';
import { HistoryBegin } from '../reads/history-begin.js';
import { PART, PartReads, type PartReadsOptions } from '../reads/parts/part-reads.js';
import { PartServer } from '../reads/parts/part-server.js';
import { RunReads } from '../reads/runs/run-reads.js';
import { RUN } from '../reads/runs/run-rpc.js';
import { RunServer } from '../reads/runs/run-server.js';
import type { PartitionMap } from '../cluster/partition-map.js';
import { IdempotencyReservations } from '../writes/idempotency/reservations.js';
import { RoutedService, type RoutedServiceOptions } from '../service/routing/routed-service.js';
import { SchemaCache } from '../schemas/schema-cache.js';
import { LongChecks } from '../schemas/long-checks.js';
import { SCHEMA_SET, type SchemaSet } from '../schemas/schema-set.js';
import { Schemas } from '../schemas/schemas.js';
import type { NodeStatus } from '../service/service.js';
import { LeaderCalls } from '../cluster/leader-rpc.js';
import { Transactions } from '../transactions/transactions.js';
import { Consumers } from '../watch/consumer.js';
import { Watches } from '../watch/watches.js';
import { registerRpcs } from './register-rpcs.js';
import { claimIdentity, contactsOf, type PlaceOptions } from './claim-identity.js';
import { isOfFormat1, upgradeFormat1 } from './format-1/upgrade.js';
import { openLocalNode, type LocalNode, type LocalNodeOptions } from './local-node.js';
import { nodeStatus } from './node-status.js';

/** When a node is silent for this long, other nodes get its replicas. */
const DEAD_AFTER_MS = 5 * 60_000;
const AUTH_MAX_AGE_MS = 60_000;

export interface NodeOptions
  extends PlaceOptions, Omit<LocalNodeOptions, 'identity' | 'transport' | 'directory' | 'missingMembers'> {
  readonly network: Network;
  /** Where this node listens for the others; port 0: any free one. */
  readonly host: string;
  readonly peerPort: number;
  /** Where others reach it; '': at `host`. */
  readonly advertiseHost: string;
  /** Where clients of the binary protocol reach it; 0 until that is open. */
  readonly clientPort: () => number;
  readonly maxValueBytes: number;
  readonly deadAfterMs?: number;
  /** Default: nobody has to say who he is, until the cluster turns authentication on. */
  readonly access?: Partial<Pick<AuthenticatorOptions, 'isForced' | 'maxAgeMs' | 'foreign'>>;
  /** For `NodeStatus`. */
  readonly about: Pick<NodeStatus, 'version' | 'startedAtMs' | 'httpLibrary'>;
  /** Called when the groups are open, before the node connects to others. */
  readonly onOpened?: (node: LocalNode) => Promise<void> | void;
  /** Where backups can be kept. Without it this node keeps none. */
  readonly backups?: Pick<BackupsOptions, 'openTarget' | 'compressor'>;
  /** The node was removed from its cluster and must be stopped. */
  readonly onRemoved: () => void;
  /** Sizes that users have no option for; the simulator makes them tiny. */
  readonly tuning?: LocalNodeOptions['tuning'] & {
    readonly peers?: Partial<PeerLimits>;
    readonly routed?: Pick<RoutedServiceOptions, 'maxCalls' | 'maxBytes'>;
    readonly parts?: Pick<PartReadsOptions, 'pageBytes'>;
    readonly backups?: Partial<BackupTuning>;
    /** Wraps the transport of the groups. The simulator loses single messages there. */
    readonly carry?: (transport: RaftTransport) => RaftTransport;
  };
}

/** A running node. serve-clients.ts opens its ports for clients. */
export interface Node extends LocalNode {
  /** Over this node's own groups. */
  readonly localService: NodeService;
  /** Over the whole cluster. */
  readonly service: RoutedService;
  readonly peers: PeerTransport;
  readonly membership: Membership;
  readonly version: ClusterVersion;
  readonly upgrade: Upgrade;
  readonly holds: CommitFences;
  readonly instants: ReadTimestamps;
  readonly parts: PartReads;
  readonly transactions: Transactions;
  readonly watches: Watches;
  readonly consumers: Consumers;
  readonly historyBegin: HistoryBegin;
  readonly schemas: Schemas;
  readonly access: Access;
  readonly backups: Backups | null;
}

/** What a node has before it meets the others. */
interface NodeCore {
  readonly local: LocalNode;
  readonly contacts: readonly Contact[];
  readonly version: ClusterVersion;
  readonly known: KnownNodes;
  readonly peers: PeerTransport;
  readonly directory: LeaderCache;
}

/**
 * Starts a node: its identity, then its data and groups, then its services and its connections to
 * the other nodes. No other process may use the data directory. Rejects with `configuration` if the
 * directory does not fit the options.
 */
export async function openNode(options: NodeOptions): Promise<Node> {
  const { dataDir, host, advertiseHost, peerPort, clock, random, logger, network, tuning } = options;
  const disk = options.disk.blocking;
  const claimed = await claimIdentity({ ...options, own: { host: advertiseHost || host, port: peerPort }, disk });
  const identity = isOfFormat1(claimed) ? await upgradeFormat1(options, claimed) : claimed;
  const contacts = contactsOf(options, identity);
  const highest = options.highestVersion ?? HIGHEST_VERSION;
  const version = new ClusterVersion({ identity, highest, dataDir, disk, logger });
  const known = new KnownNodes({ identity, contacts, version, dataDir, disk, logger });
  const isAlone = (): boolean => !known.others.some((other) => peers.isUp(other));
  const peers: PeerTransport = new PeerTransport({
    ...identity,
    network,
    clock,
    random,
    host,
    port: peerPort,
    version,
    mapEpoch: () => known.mapEpoch,
    advertised: () => ownAddress(options, contacts, peers.port),
    addresses: () => known.addresses,
    otherAddresses: (other) => toldAddresses(options, other, isAlone()),
    admit: (peer) => known.admit(peer),
    logger,
    ...(tuning?.peers === undefined ? {} : { limits: tuning.peers }),
  });
  const directory = new LeaderCache({
    clock,
    others: () => known.others,
    ask: (nodeId, timeoutMs) => peers.ask(REPORT, nodeId, null, timeoutMs),
  });
  const local = await openLocalNode({
    ...options,
    identity,
    transport: tuning?.carry?.(peers) ?? peers,
    directory,
    missingMembers: () => known.missingMembers,
    // Compactions drop no history before the consumers have their holds.
    keepFrom: 0,
  });
  try {
    await options.onOpened?.(local);
    return await startServices(options, { local, contacts, version, known, peers, directory });
  } catch (error) {
    directory.close();
    await peers.close();
    await local.close();
    throw error;
  }
}

/** Makes the services, listens, and connects to the other nodes. */
async function startServices(options: NodeOptions, beginnings: NodeCore): Promise<Node> {
  const { nodeId, dataDir, clock, logger, requestTimeoutMs, tuning } = options;
  const { local, contacts, version, known, peers, directory } = beginnings;
  const { host } = local;
  if (!host.meta.isPresent && host.meta.lastMemberId !== NO_MEMBER) {
    const problem = `${dataDir}: node "${nodeId}" was removed from its cluster; with an empty --data-dir it can join again`;
    throw new CairnError('configuration', problem);
  }
  const map = partitionMap(nodeId, host, directory);
  const { document, knownSchemas } = await openSchemas(options, beginnings);
  const transactions = await Transactions.open({
    ...options,
    host,
    engine: local.engine,
    map,
    ask: (...question) => peers.ask(...question),
    maxEntryBytes: local.maxEntryBytes,
    features: version,
    schemas: knownSchemas,
  });
  const calls = new LeaderCalls({ map, clock, ask: (...question) => peers.ask(...question) });
  const claims = new IdempotencyReservations({
    maxValueBytes: options.maxValueBytes,
    maxEntryBytes: local.maxEntryBytes,
    partitionCount: host.groups.length,
    writer: transactions.writer,
    features: version,
    calls,
    clock,
  });
  const schemas = new Schemas({
    ...options,
    host,
    document,
    known: knownSchemas,
    writer: transactions.writer,
    calls,
    ask: (...question) => peers.ask(...question),
  });
  const clusterMap = await openClusterMap(options, beginnings);
  const membership = openMembership(options, beginnings, clusterMap);
  const upgrade = new Upgrade({
    ...options,
    host,
    version,
    map: clusterMap,
    ask: (...question) => peers.ask(...question),
  });
  const access = await openAccess(options, beginnings);
  const reads = openReads(options, beginnings, transactions);
  const historyBegin = new HistoryBegin({
    map: () => membership.map,
    identity: local.identity,
    host,
    engine: local.engine,
    clock,
    requestTimeoutMs,
  });
  const localService = new NodeService({
    ...options,
    ...local,
    ...reads,
    historyBegin,
    transactions,
    accessProblem: () => access.known.problem,
    status: () =>
      nodeStatus({
        ...options.about,
        node: local,
        dataDir,
        advertiseHost: ownAddress(options, contacts, 0).host,
        clusterVersion: version,
        peers: known.others.map((other) => peerStatus(peers, other)),
        directory,
      }),
  });
  const watches = new Watches({
    nodeId,
    host,
    engine: local.engine,
    clock,
    records: transactions.records,
    openScan: (scan) => localService.openScan(scan),
    ask: (...question) => peers.ask(...question),
    ...reads,
  });
  const service = new RoutedService({
    local: localService,
    watches: { open: async (watch) => watches.open({ ...watch, since: await historyBegin.since(watch.since) }) },
    claims,
    map,
    openStreams: new OpenStreams(access.known),
    ask: (...question) => peers.ask(...question),
    clock,
    requestTimeoutMs,
    onWrite: (partition) => host.writeOrigins.cameThrough(partition, nodeId),
    ...tuning?.routed,
  });
  const consumers = new Consumers({ ...options, host, engine: local.engine, watches });
  const backups = await openBackups(options, beginnings, {
    // Not over `service`: that ends what has no user when authentication is turned on.
    service: localService,
    consumers,
    settings: () => settingsOf(document.current, access.known.set),
  });
  registerRpcs(options, {
    host,
    localService,
    map,
    membership,
    version,
    upgrade,
    peers,
    transactions,
    claims,
    watches,
    schemas,
    access,
    backups,
    ...reads,
  });
  access.start();
  backups?.start();
  consumers.start();
  await listen(options, beginnings, membership);
  directory.start(() => host.groups.some(({ isCurrent, raft }) => !isCurrent || raft.leader === NO_MEMBER));
  if (known.missingMembers.length > 0) {
    const text = 'a new data directory takes part when it has met every member once';
    logger.info({ members: known.missingMembers }, text);
  }
  return {
    ...local,
    get isDiskHanging() {
      return local.isDiskHanging;
    },
    localService,
    service,
    peers,
    membership,
    version,
    upgrade,
    ...reads,
    transactions,
    watches,
    consumers,
    historyBegin,
    schemas,
    access,
    backups,
    async close() {
      backups?.close();
      access.close();
      consumers.close();
      watches.close();
      await local.close();
      transactions.close();
      membership.close();
      directory.close();
      await peers.close();
    },
  };
}

/** Reads the schemas that this node knows, and follows their changes. */
async function openSchemas(
  { executor, clock, logger }: NodeOptions,
  { local: { host, engine } }: NodeCore,
): Promise<{ readonly document: MetaDocument<SchemaSet>; readonly knownSchemas: SchemaCache }> {
  const knownSchemas = new SchemaCache({ longChecks: new LongChecks(executor, clock), clock, logger });
  const onChanged = (set: SchemaSet): void => knownSchemas.changed(set);
  const document = await MetaDocument.open({ host, engine, kind: SCHEMA_SET, onChanged, logger });
  return { document, knownSchemas };
}

/** Reads the users and roles that this node knows, and follows their changes. */
async function openAccess(options: NodeOptions, { local, version, known, peers }: NodeCore): Promise<Access> {
  const { host, engine, identity } = local;
  const { clock, logger, access } = options;
  const isBehind = isDocumentInTail(host.meta, AUTH_CONFIG) || known.isJoining;
  const settings = { isForced: false, maxAgeMs: AUTH_MAX_AGE_MS, foreign: null, isBehind, ...access };
  // Tokens end by it. A node whose clock is ahead would refuse all logins.
  const clusterClock = { wallMs: () => host.clusterClocks.wallMs, monotonicMs: () => clock.monotonicMs() };
  const knownAccess = new Authenticator({ ...settings, clusterId: identity.clusterId, clock: clusterClock });
  const mark = new UsersMark(options.disk.blocking, options.dataDir, logger);
  const onChanged = (set: AuthConfig): void => {
    if (set.users.length > 0) mark.set();
    knownAccess.changed(set);
  };
  const document = await MetaDocument.open({ host, engine, kind: AUTH_CONFIG, onChanged, logger });
  // A table or the end of the log may be gone. The node would take authentication for off, and let everybody in.
  if (mark.isSet && !knownAccess.hasUsers) knownAccess.forgot(document.isUnreadable);
  return new Access({
    ...options,
    host,
    document,
    known: knownAccess,
    others: () => known.others,
    features: version,
    ask: (...question) => peers.ask(...question),
  });
}

/** Makes what keeps the backup of the cluster up to date. */
async function openBackups(
  { backups, ...options }: NodeOptions,
  { local, version, peers }: NodeCore,
  { service, consumers, settings }: Pick<BackupsOptions, 'service' | 'consumers'> & { readonly settings: () => string },
): Promise<Backups | null> {
  if (backups === undefined) return null;
  const { host, engine, identity } = local;
  const { logger } = options;
  const onChanged = (): void => undefined;
  return new Backups({
    ...options,
    ...backups,
    tuning: { ...DEFAULT_TUNING, ...options.tuning?.backups },
    clusterId: identity.clusterId,
    host,
    service,
    consumers,
    document: await MetaDocument.open({ host, engine, kind: BACKUP_PLAN, onChanged, logger }),
    writers: await MetaDocument.open({ host, engine, kind: BACKUP_WRITERS, onChanged, logger }),
    settings: () => ({ text: settings(), revision: host.now() }),
    features: version,
    ask: (...question) => peers.ask(...question),
  });
}

/** Reads the cluster map that this node knows, and follows its changes. */
function openClusterMap(
  { logger }: NodeOptions,
  { local: { host, engine }, known, peers }: NodeCore,
): Promise<MetaDocument<ClusterMap>> {
  return MetaDocument.open({
    host,
    engine,
    kind: CLUSTER_MAP,
    onChanged: (changed) => {
      known.mapChanged(changed);
      peers.refresh();
    },
    logger,
  });
}

/** Makes what keeps the cluster map and moves replicas. */
function openMembership(options: NodeOptions, beginnings: NodeCore, map: MetaDocument<ClusterMap>): Membership {
  const { nodeId, clock, logger, requestTimeoutMs } = options;
  const { local, contacts, version, known, peers, directory } = beginnings;
  const { host, identity } = local;
  const self = { nodeId, incarnation: identity.incarnation };
  const facts = (): NodeDescriptor => ({
    ...self,
    ...ownAddress(options, contacts, peers.port),
    clientPort: options.clientPort(),
  });
  return new Membership({
    self,
    clusterId: identity.clusterId,
    partitions: host.groups.length,
    replicationFactor: identity.replicationFactor,
    host,
    map,
    clock,
    logger,
    facts,
    founders: () => known.foundersMet(facts()),
    createdAt: identity.createdAt,
    version,
    isUp: (other) => peers.isUp(other),
    directory,
    ask: (other, question, timeoutMs) => peers.ask(MEMBERSHIP, other, question, timeoutMs),
    deadAfterMs: options.deadAfterMs ?? DEAD_AFTER_MS,
    requestTimeoutMs,
    onRemoved: options.onRemoved,
  });
}

/** From now on the other nodes reach this one. */
function listen(
  { logger, onFatal }: NodeOptions,
  { local: { host }, known, peers, directory }: NodeCore,
  membership: Membership,
): Promise<void> {
  return peers.listen({
    onMessages: (from, messages) => host.receive(from, messages),
    beforeSending: () => host.beforeSending(),
    onBulk: (_from, header, stream) => host.receiveBulk(header, stream),
    onPeerUp: (peer) => {
      logger.info({ peer }, 'peer connected');
      directory.connected(peer);
      known.welcomedBy(peer);
    },
    onPeerDown: (peer) => {
      logger.warn({ peer }, 'peer lost');
      host.peerDown(peer);
    },
    wallClock: () => host.wallClock,
    onClock: (peer, wallClock) => host.clusterClocks.heard(peer, wallClock),
    onRemoved: () => membership.leaveCluster(),
    onFatal,
  });
}

/** Makes what reads several partitions at one instant. */
function openReads(
  { nodeId, clock, random, requestTimeoutMs, executor, tuning }: NodeOptions,
  { local: { host, engine }, directory, peers }: NodeCore,
  transactions: Transactions,
): {
  holds: CommitFences;
  instants: ReadTimestamps;
  parts: PartReads;
  partServer: PartServer;
  runs: RunReads;
  runServer: RunServer;
} {
  const { gate } = transactions;
  const holds = new CommitFences(host, clock, (groups, revision) => transactions.homesOf(groups, revision));
  const instants = new ReadTimestamps({
    nodeId,
    host,
    engine,
    holds,
    ask: (other, question, timeoutMs) => peers.ask(INSTANT, other, question, timeoutMs),
    clock,
    random,
    requestTimeoutMs,
    directory,
    patienceMs: TIMEOUT_MS,
  });
  const partServer = new PartServer({ host, engine, clock, gate });
  const parts = new PartReads({
    nodeId,
    host,
    engine,
    directory,
    server: partServer,
    ask: (other, question, timeoutMs) => peers.ask(PART, other, question, timeoutMs),
    clock,
    requestTimeoutMs,
    gate,
    ...tuning?.parts,
  });
  const runServer = new RunServer({ host, engine, executor, clock, gate });
  const runs = new RunReads({
    nodeId,
    parts,
    server: runServer,
    ask: (other, question, timeoutMs) => peers.ask(RUN, other, question, timeoutMs),
  });
  return { holds, instants, parts, partServer, runs, runServer };
}

/**
 * Where others reach this node: the address in --cluster, otherwise --advertise-host or --host. If
 * --host names no address for others, such as 0.0.0.0, the host that the node joined with counts. The
 * port is that in --cluster, or else the one that it listens on.
 */
export function ownAddress(
  { cluster, nodeId, advertiseHost, host }: Pick<NodeOptions, 'cluster' | 'nodeId' | 'advertiseHost' | 'host'>,
  contacts: readonly Contact[],
  listeningPort: number,
): PeerAddress {
  const founder = cluster.find((member) => member.nodeId === nodeId);
  if (founder !== undefined) return { host: founder.host, port: founder.port || listeningPort };
  const before = contacts.find((contact) => contact.nodeId === nodeId);
  const known = isOfThisMachine(host) ? before?.host : host;
  return { host: advertiseHost || known || host, port: listeningPort };
}

/**
 * Where another node may be if it is not where the cluster map says. If all nodes have moved, only the
 * options have their new addresses. `--join` does not say whose address it is, so it counts only while
 * this node is connected to no other one.
 */
function toldAddresses({ cluster, join }: NodeOptions, nodeId: string, isAlone: boolean): readonly PeerAddress[] {
  return isAlone && join.length > 0 ? join : cluster.filter((member) => member.nodeId === nodeId);
}

function peerStatus(peers: PeerTransport, nodeId: string): NodeStatus['peers'][number] {
  const highestVersion = peers.highestVersionOf(nodeId);
  return {
    nodeId,
    isUp: peers.isUp(nodeId),
    roundTripMs: peers.roundTripMs(nodeId),
    ...(highestVersion !== null && { highestVersion }),
  };
}

/** What the groups and the directory know of leaders and replicas. */
function partitionMap(nodeId: string, host: GroupHost, directory: LeaderCache): PartitionMap {
  return {
    get isAlone() {
      return host.isAlone;
    },
    leaderOf: (partition) => {
      const group = host.groups[partition]!;
      const leader = host.leaderOf(group);
      if (leader === null && !group.isCurrent) directory.hurry();
      const cannotWrite = !group.isServing || group.raft.transferee !== NO_MEMBER;
      if (leader === null || (leader === nodeId && cannotWrite)) return null;
      return { nodeId: leader, isLocal: leader === nodeId };
    },
    isLed: (partition) => host.leaderOf(host.groups[partition]!) !== null,
    hasReplica: (partition) => host.groups[partition]!.isCurrent,
    hasData: (partition) => host.groups[partition]!.isPresent && host.groups[partition]!.appliedRevision > 0,
    holdersOf: (partition) => directory.holdersOf(partition),
    refused: (partition, refusedBy, leader) => {
      if (!host.groups[partition]!.isCurrent) directory.refused(partition, refusedBy, leader);
    },
  };
}
