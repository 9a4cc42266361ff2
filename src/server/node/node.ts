// This file assembles a node from ports that are real (main.ts) or simulated. It opens the data, builds one context,
// and opens each feature with that context, lowest layer first. Each feature opens its own settings and serves its own
// RPCs. The peer port opens last, so no request reaches a node that is only partly open.
import { Access } from '../../database/access/access.js';
import { OpenStreams } from '../../database/access/open-streams.js';
import { withBackupKey } from '../../streams/backup/backup-keys.js';
import { Backups } from '../../streams/backup/backups.js';
import { CairnError } from '../../base/errors.js';
import { ClockMonitor } from '../../replication/cluster/clock-monitor.js';
import type { ClusterContext } from '../../replication/cluster/context.js';
import { LeaderCalls } from '../../replication/cluster/leader-rpc.js';
import type { ClusterVersion } from '../../replication/cluster/members/cluster-version.js';
import type { CopyGuard } from '../../replication/cluster/members/copies/copy-guard.js';
import type { Membership } from '../../replication/cluster/members/membership.js';
import { openMembers } from '../../replication/cluster/members/open-members.js';
import type { Upgrade } from '../../replication/cluster/members/upgrade.js';
import { partitionMap, type PartitionMap } from '../../replication/cluster/partition-map.js';
import { Settings } from '../../replication/cluster/settings.js';
import { Timelines } from '../../replication/cluster/timelines.js';
import type { IndexSet } from '../../database/commands/index-set.js';
import { Etcd } from '../../database/etcd/etcd.js';
import { Feeds } from '../../streams/feeds/feeds.js';
import { Indexes } from '../../database/indexes/indexes.js';
import type { MirrorService } from '../../streams/mirror/mirror-service.js';
import { Mirror } from '../../streams/mirror/mirror.js';
import { Role } from '../../streams/mirror/role.js';
import { StandbyList } from '../../streams/mirror/standby/standby-list.js';
import type { PeerTransport } from '../../replication/peers/transport.js';
import { IndexPlanner } from '../../database/queries/planner/index-planner.js';
import { Queries } from '../../database/queries/queries.js';
import { NO_MEMBER } from '../../replication/raft/entry.js';
import { HistoryBegin } from '../../database/reads/history-begin.js';
import { MirrorView } from '../../database/reads/mirror-view.js';
import { openReads, type Reads } from '../../database/reads/open-reads.js';
import { openSchemaCache, Schemas } from '../../database/schemas/schemas.js';
import { NodeService } from '../../database/service/node-service.js';
import { RoutedService } from '../../database/service/routing/routed-service.js';
import type { EncryptionStatus } from '../../base/encryption-status.js';
import { ValueChecker } from '../../database/schemas/value-checker.js';
import { LeaderLocks } from '../../database/transactions/leader-locks.js';
import { OpenRecords } from '../../database/transactions/open-records.js';
import { Transactions } from '../../database/transactions/transactions.js';
import { Seals } from '../../database/splits/seals.js';
import { Splits } from '../../database/splits/splits.js';
import { DEFAULT_SPLIT_TUNING } from '../../database/splits/tuning.js';
import { campaignAfterSplit } from '../../replication/cluster/members/first-elections.js';
import { foundingPartitionsOf } from '../../replication/cluster/members/node-identity.js';
import { committedSplit } from '../../replication/cluster/members/prepared-split.js';
import type { PreparedSplit } from '../../replication/cluster/members/split-state.js';
import { Writer } from '../../database/writes/writer.js';
import { Consumers } from '../../database/watch/consumer.js';
import { ResumedWatches } from '../../database/watch/resumed-watches.js';
import { Watches } from '../../database/watch/watches.js';
import { IdempotencyReservations } from '../../database/writes/idempotency/reservations.js';
import { claimIdentity } from './claim-identity.js';
import { withRemedy } from './damage-remedy.js';
import { withDiscovered } from './discover-options.js';
import { isOfFormat1, upgradeFormat1 } from './format-1/upgrade.js';
import { Integrity } from './integrity/integrity.js';
import { enterFirstKey } from './keys-in-use.js';
import { openLocalNode, type LocalNode } from './local-node.js';
import type { NodeOptions } from './node-options.js';
import { nodeStatus, peerStatus } from './node-status.js';
import { listen, openPeerLinks, type PeerLinks } from './peer-links.js';
import { registerRpcs } from './register-rpcs.js';
import { DEFAULT_MEMORY_BUDGET_BYTES, MemoryBudget } from '../../ports/memory-budget.js';
import { QueuePool } from '../../ports/queue-pool.js';

/** A running node. serve-clients.ts opens its ports for clients. */
export interface Node extends LocalNode, Reads, Pick<PeerLinks, 'directory'> {
  /** The service for the groups of this node. */
  readonly localService: NodeService;
  /** The service for the whole cluster. */
  readonly service: MirrorService;
  readonly memory: MemoryBudget;
  readonly queuePool: QueuePool;
  readonly mirror: Mirror;
  readonly peers: PeerTransport;
  readonly membership: Membership;
  readonly copies: CopyGuard;
  readonly version: ClusterVersion;
  readonly upgrade: Upgrade;
  readonly splits: Splits;
  readonly settings: Settings;
  readonly writer: Writer;
  readonly transactions: Transactions;
  readonly queries: Queries;
  readonly watches: Watches;
  readonly consumers: Consumers;
  readonly historyBegin: HistoryBegin;
  readonly timelines: Timelines;
  readonly schemas: Schemas;
  readonly indexes: Indexes;
  readonly access: Access;
  readonly etcd: Etcd;
  readonly integrity: Integrity;
  readonly backups: Backups | null;
  readonly feeds: Feeds | null;
}

/** Everything that features may need when they open. The options of each feature name the members that it uses. */
interface NodeContext
  extends
    ClusterContext,
    Omit<NodeOptions, 'host' | 'maxEntryBytes' | 'memory' | 'queuePool'>,
    Pick<LocalNode, 'identity' | 'maxEntryBytes'>,
    Pick<PeerLinks, 'directory'> {
  readonly clusterId: string;
  readonly foundingPartitions: number;
  readonly settings: Settings;
  readonly map: PartitionMap;
  readonly calls: LeaderCalls;
  readonly mirrorView: MirrorView;
  readonly memory: MemoryBudget;
}

/**
 * Starts a node: its identity, then its data and groups, then its services and its connections to
 * the other nodes. No other process may use the data directory. Rejects with `configuration` if the
 * directory does not fit the options.
 */
export async function openNode(given: NodeOptions): Promise<Node> {
  const options = given.discover === undefined ? given : await withDiscovered(given);
  const { host, advertiseHost, peerPort, dataDir, encryptionKeys, tuning } = options;
  const disk = options.disk.blocking;
  const claimed = await claimIdentity({ ...options, own: { host: advertiseHost || host, port: peerPort }, disk });
  const upgraded = isOfFormat1(claimed) ? await upgradeFormat1(options, claimed) : claimed;
  const identity = enterFirstKey(disk, dataDir, upgraded, encryptionKeys);
  let links: PeerLinks;
  try {
    links = openPeerLinks(options, identity);
  } catch (error) {
    throw withRemedy(error, dataDir);
  }
  const { peers, known, directory } = links;
  const local = await openLocalNode({
    ...options,
    identity,
    ...(encryptionKeys && { keys: { ...encryptionKeys, incarnation: identity.incarnation } }),
    transport: tuning?.carry?.(peers) ?? peers,
    links: peers,
    roundTrips: peers.roundTrips,
    directory,
    features: links.version,
    missingMembers: () => known.missingMembers,
    // Compactions drop no history before the consumers have their retention holds.
    keepFrom: 0,
  });
  try {
    await options.onOpened?.(local);
    return await startServices(options, local, links, committedSplit(identity));
  } catch (error) {
    directory.close();
    await peers.close();
    await links.copies.close();
    await local.close();
    throw error;
  }
}

function contextOf(options: NodeOptions, local: LocalNode, links: PeerLinks): NodeContext {
  const { host, engine, identity, maxEntryBytes } = local;
  const { peers, version, known, directory } = links;
  const cluster = {
    ...options,
    host,
    engine,
    features: version,
    others: () => known.others,
    ask: peers.call.bind(peers),
    roundTrips: peers.roundTrips,
    serve: peers.serve.bind(peers),
    queuePool: options.queuePool ?? new QueuePool(),
  };
  const map = partitionMap(options.nodeId, host, directory, peers);
  return {
    ...cluster,
    identity,
    clusterId: identity.clusterId,
    foundingPartitions: foundingPartitionsOf(identity),
    maxEntryBytes,
    directory,
    settings: new Settings({ ...cluster, maxEntryBytes }),
    map,
    calls: new LeaderCalls({ ...cluster, map }),
    mirrorView: new MirrorView(options),
    memory:
      options.memory ??
      new MemoryBudget(options.memoryBudgetBytes ?? DEFAULT_MEMORY_BUDGET_BYTES, options.clock, cluster.queuePool),
  };
}

/** Opens the features, listens, and connects to the other nodes. `finished` is the split that this start has finished. */
async function startServices(
  options: NodeOptions,
  local: LocalNode,
  links: PeerLinks,
  finished: PreparedSplit | null,
): Promise<Node> {
  const { nodeId, dataDir } = options;
  const { version, known, peers, directory } = links;
  const { host } = local;
  if (!host.meta.isPresent && host.meta.lastMemberId !== NO_MEMBER) {
    const problem = `${dataDir}: node "${nodeId}" was removed from its cluster; with an empty --data-dir it can join again`;
    throw new CairnError('configuration', problem);
  }
  const context = contextOf(options, local, links);
  const schemaCache = await openSchemaCache(context);
  const records = await OpenRecords.open({ ...context, groups: host.groups });
  const locks = new LeaderLocks({ ...context, records });
  const seals = new Seals();
  const writer = new Writer({ ...context, locks, seals, validator: new ValueChecker(schemaCache.known) });
  const transactions = new Transactions({ ...context, records, locks, writer });
  const claims = new IdempotencyReservations({ ...context, partitionCount: host.groups.length, writer });
  const schemas = new Schemas({ ...context, ...schemaCache, writer });
  const indexes = new Indexes({ ...context, ...schemaCache, ...options.tuning?.indexes, writer, records, locks });
  let onMapChanged = (): void => {};
  const members = await openMembers({ ...context, ...links, onMapChanged: () => onMapChanged() });
  const { membership, upgrade } = members;
  await links.copies.start(local.log, membership.map?.nodes);
  const { isJoining } = known;
  const access = await Access.open({ ...context, isJoining });
  const role = await Role.open({ ...context, writer, lacksSettings: () => isJoining && access.known.ageMs === null });
  context.settings.role = role;
  const { revisionClock } = local;
  const historyBegin = new HistoryBegin({ ...context, map: () => membership.map });
  const beganAt = (): number | null => membership.map && historyBegin.revision;
  await ClockMonitor.start({ ...context, revisionClock, beganAt, isOff: options.tuning?.ignoresClockSteps });
  const reads = openReads({ ...context, peers }, transactions);
  const encryption = { status: (): EncryptionStatus => withBackupKey(local.encryption.status(), backups?.keyId) };
  const integrity = new Integrity({
    ...context,
    damage: local.engine.damage,
    isDirectoryInPlace: options.isDirectoryInPlace ?? (() => true),
    passMs: options.tuning?.scrubPassMs,
    pageBytes: options.tuning?.replicaReads?.pageBytes,
    onFatal: options.onFatal,
  });
  const localService = new NodeService({
    ...options,
    ...local,
    ...reads,
    roundTrips: peers.roundTrips,
    historyBegin,
    mirrorView: context.mirrorView,
    writer,
    transactions,
    accessProblem: () => access.problem,
    status: () =>
      nodeStatus({
        ...options.about(),
        node: { ...local, encryption },
        dataDir,
        integrity: integrity.status(),
        advertiseHost: links.address().host,
        clusterVersion: version,
        peers: known.others.map((other) => peerStatus(peers, host.health, other)),
        directory,
      }),
  });
  const watches = new Watches({
    ...options.tuning?.watches,
    ...context,
    ...reads,
    records,
    memoryShare: options.memoryShare ?? 1,
    openScan: (scan) => localService.openScan(scan),
  });
  const deliveredChanges = (): number => watches.deliveredChanges;
  const recovered = options.isStartStored === true ? null : local.recovered;
  const timelines = await Timelines.open({ ...context, recovered, deliveredChanges });
  const planner = new IndexPlanner({ ...context, indexes, groups: context.host.groups });
  const queries = new Queries({ ...context, ...reads, historyBegin, gate: transactions.gate, planner, indexes });
  const routed = new RoutedService({
    ...context,
    local: localService,
    queries,
    remoteGets: reads.remoteGets,
    watches: new ResumedWatches({ ...context, watches, timelines, historyBegin }),
    claims,
    openStreams: new OpenStreams(access.known),
    onWrite: (partition) => host.writeOrigins.cameThrough(partition, nodeId),
    ...options.tuning?.routed,
  });
  const consumers = new Consumers({ ...context, watches });
  const standbys = await StandbyList.open({ ...context, consumers, historyId: () => role.state.history?.id ?? null });
  const indexSet = (): IndexSet => schemaCache.known.indexes;
  const mirror = new Mirror({
    ...context,
    ...reads,
    role,
    membership,
    schemas,
    standbys,
    writer,
    records,
    indexSet,
    access,
    routed,
    localService,
    historyBegin,
    timelines,
    watches,
  });
  const { service } = mirror;
  const etcd = new Etcd({ ...context, ...reads, access, watches, writer, locks, service });
  // Backups use the local service, because `service` ends streams without a user when authentication is turned on.
  const backups =
    options.backups && (await Backups.open({ ...context, ...options.backups, service: localService, consumers }));
  const features = { localService, membership, writer, transactions, queries, watches, access, ...reads };
  const feeds =
    options.feeds &&
    (await Feeds.open({ ...context, ...features, sinks: options.feeds.sinks, historyBegin, service, consumers }));
  const splitTuning = { ...DEFAULT_SPLIT_TUNING, ...options.tuning?.splits };
  const splits = new Splits({ ...context, ...members, log: local.log, seals, writer, transactions, splitTuning });
  registerRpcs({ ...context, ...features, claims, splits });
  await timelines.start();
  access.start();
  backups?.start();
  feeds?.start();
  consumers.start(() => role.heldFrom);
  mirror.start();
  indexes.start();
  await listen(options, links, host, membership);
  void integrity.scrub.start();
  const campaigns = finished && campaignAfterSplit(host, options.clock, finished.leadsMeta === true);
  onMapChanged = () => splits.participant.reconcile();
  known.onSplit = () => splits.participant.splitElsewhere();
  splits.start();
  return {
    ...local,
    get isDiskHanging() {
      return local.isDiskHanging;
    },
    ...features,
    directory,
    encryption,
    service,
    memory: context.memory,
    queuePool: context.queuePool,
    mirror,
    copies: links.copies,
    peers,
    version,
    upgrade,
    splits,
    settings: context.settings,
    consumers,
    historyBegin,
    timelines,
    schemas,
    indexes,
    etcd,
    integrity,
    backups: backups ?? null,
    feeds: feeds ?? null,
    async close() {
      splits.close();
      campaigns?.cancel();
      etcd.close();
      timelines.close();
      mirror.close();
      feeds?.close();
      backups?.close();
      access.close();
      consumers.close();
      queries.close();
      watches.close();
      indexes.close();
      await Promise.all([integrity.close(), local.close()]);
      transactions.close();
      membership.close();
      directory.close();
      await peers.close();
      await links.copies.close();
    },
  };
}
