// The features of a node, in four layers. Each layer opens with the shared context and the layers below. Each feature
// opens its own settings and serves its own RPCs.

import { Access } from '../../database/access/access.js';
import { Backups } from '../../streams/backup/backups.js';
import { ClockMonitor } from '../../replication/cluster/clock-monitor.js';
import type { ClusterContext } from '../../replication/cluster/context.js';
import type { LeaderCalls } from '../../replication/cluster/leader-rpc.js';
import { openMembers } from '../../replication/cluster/members/open-members.js';
import type { PartitionMap } from '../../replication/cluster/partition-map.js';
import type { Settings } from '../../replication/cluster/settings.js';
import { Timelines } from '../../replication/cluster/timelines.js';
import type { IndexSet } from '../../database/commands/index-set.js';
import { Etcd } from '../../database/etcd/etcd.js';
import { Feeds } from '../../streams/feeds/feeds.js';
import { Indexes } from '../../database/indexes/indexes.js';
import type { MirrorService } from '../../streams/mirror/mirror-service.js';
import { Mirror } from '../../streams/mirror/mirror.js';
import { Role } from '../../streams/mirror/role.js';
import { StandbyList } from '../../streams/mirror/standby/standby-list.js';
import { IndexPlanner } from '../../database/queries/planner/index-planner.js';
import { Queries } from '../../database/queries/queries.js';
import { HistoryBegin } from '../../database/reads/history-begin.js';
import type { MirrorView } from '../../database/reads/mirror-view.js';
import { openReads, type Reads } from '../../database/reads/open-reads.js';
import { openSchemaCache, Schemas } from '../../database/schemas/schemas.js';
import { NodeService } from '../../database/service/node-service.js';
import { RoutedService } from '../../database/service/routing/routed-service.js';
import { ValueChecker } from '../../database/schemas/value-checker.js';
import { LeaderLocks } from '../../database/transactions/leader-locks.js';
import { OpenRecords } from '../../database/transactions/open-records.js';
import { Transactions } from '../../database/transactions/transactions.js';
import { Seals } from '../../database/splits/seals.js';
import { Writer } from '../../database/writes/writer.js';
import { Consumers } from '../../database/watch/consumer.js';
import { ResumedWatches } from '../../database/watch/resumed-watches.js';
import { Watches } from '../../database/watch/watches.js';
import { IdempotencyReservations } from '../../database/writes/idempotency/reservations.js';
import { Integrity } from './integrity/integrity.js';
import type { LocalNode } from './local-node.js';
import { ClientActivity } from '../observability/request-metrics.js';
import type { NodeOptions } from './node-options.js';
import { nodeStatus, peerStatus } from './node-status.js';
import type { PeerLinks } from './peer-links.js';
import type { MemoryBudget } from '../../ports/memory-budget.js';

/** Everything that features may need when they open. The options of each feature name the members that it uses. */
export interface NodeContext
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
  readonly hasLittleMemory: boolean;
}

export interface Foundation {
  readonly options: NodeOptions;
  readonly context: NodeContext;
  readonly local: LocalNode;
  readonly links: PeerLinks;
}

export interface WriteLayer {
  readonly schemaCache: Awaited<ReturnType<typeof openSchemaCache>>;
  readonly records: OpenRecords;
  readonly locks: LeaderLocks;
  readonly seals: Seals;
  readonly writer: Writer;
  readonly transactions: Transactions;
  readonly claims: IdempotencyReservations;
  readonly schemas: Schemas;
  readonly indexes: Indexes;
  readonly activity: ClientActivity;
}

export async function openWriteLayer({ options, context }: Foundation): Promise<WriteLayer> {
  const { host } = context;
  const schemaCache = await openSchemaCache(context);
  const records = await OpenRecords.open({ ...context, groups: host.groups });
  const locks = new LeaderLocks({ ...context, records });
  const seals = new Seals();
  const writer = new Writer({ ...context, locks, seals, validator: new ValueChecker(schemaCache.known) });
  const transactions = new Transactions({ ...context, records, locks, writer });
  const claims = new IdempotencyReservations({ ...context, partitionCount: host.groups.length, writer });
  const schemas = new Schemas({ ...context, ...schemaCache, writer });
  const activity = new ClientActivity(options.servedRequests);
  const indexes = new Indexes({
    ...context,
    ...schemaCache,
    ...options.tuning?.indexes,
    writer,
    records,
    locks,
    executor: options.executor,
    requestCount: () => activity.count,
  });
  return { schemaCache, records, locks, seals, writer, transactions, claims, schemas, indexes, activity };
}

export interface ClusterLayer extends Awaited<ReturnType<typeof openMembers>> {
  readonly access: Access;
  readonly role: Role;
  readonly historyBegin: HistoryBegin;
}

export async function openClusterLayer(
  { options, context, local, links }: Foundation,
  { writer }: WriteLayer,
  onMapChanged: () => void,
): Promise<ClusterLayer> {
  const members = await openMembers({ ...context, ...links, onMapChanged });
  const { membership } = members;
  await links.copies.start(local.log, membership.map?.nodes);
  const { isJoining } = links.known;
  const access = await Access.open({ ...context, isJoining });
  const role = await Role.open({ ...context, writer, lacksSettings: () => isJoining && access.known.ageMs === null });
  context.settings.role = role;
  const { revisionClock } = local;
  const historyBegin = new HistoryBegin({ ...context, map: () => membership.map });
  const beganAt = (): number | null => membership.map && historyBegin.revision;
  await ClockMonitor.start({ ...context, revisionClock, beganAt, isOff: options.tuning?.ignoresClockSteps });
  return { ...members, access, role, historyBegin };
}

export interface ServiceLayer extends Reads {
  readonly integrity: Integrity;
  /** The service for the groups of this node. */
  readonly localService: NodeService;
  readonly watches: Watches;
  readonly timelines: Timelines;
  readonly queries: Queries;
  readonly routed: RoutedService;
}

export async function openServiceLayer(
  { options, context, local, links }: Foundation,
  { records, writer, transactions, claims, indexes, access, historyBegin }: WriteLayer & ClusterLayer,
  encryption: LocalNode['encryption'],
): Promise<ServiceLayer> {
  const { nodeId, dataDir, host } = context;
  const { version, known, peers, directory } = links;
  const reads = openReads({ ...context, peers, revisionClock: local.revisionClock }, transactions);
  const integrity = new Integrity({
    ...context,
    damage: local.engine.damage,
    isDirectoryInPlace: options.isDirectoryInPlace ?? (() => Promise.resolve(true)),
    log: local.log,
    replaceLog: local.replaceLog,
    passMs: options.tuning?.scrubPassMs,
    pageBytes: options.tuning?.replicaReads?.pageBytes,
    onFatal: options.onFatal,
  });
  const localService = new NodeService({
    ...options,
    ...local,
    ...reads,
    historyBegin,
    mirrorView: context.mirrorView,
    writer,
    transactions,
    accessProblem: () => access.problem,
    isRaising: () => version.isRaising,
    reachesPeer: () => peers.peerIds.some((nodeId) => peers.isResponding(nodeId)),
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
    localGets: reads.localGets,
    remoteGets: reads.remoteGets,
    watches: new ResumedWatches({ ...context, watches, timelines, historyBegin }),
    claims,
    onWrite: (partition) => host.writeOrigins.cameThrough(partition, nodeId),
    ...options.tuning?.routed,
  });
  return { ...reads, integrity, localService, watches, timelines, queries, routed };
}

export interface StreamLayer {
  readonly consumers: Consumers;
  readonly mirror: Mirror;
  /** The service for the whole cluster. */
  readonly service: MirrorService;
  readonly etcd: Etcd;
  readonly backups: Backups | null;
  readonly feeds: Feeds | null;
}

export async function openStreamLayer(
  { options, context }: Foundation,
  below: WriteLayer & ClusterLayer & ServiceLayer,
): Promise<StreamLayer> {
  const { schemaCache, role, localService, watches } = below;
  const consumers = new Consumers({ ...context, watches });
  const standbys = await StandbyList.open({ ...context, consumers, historyId: () => role.state.history?.id ?? null });
  const indexSet = (): IndexSet => schemaCache.known.indexes;
  const mirror = new Mirror({ ...context, ...below, standbys, indexSet });
  const { service } = mirror;
  const etcd = new Etcd({ ...context, ...below, service });
  const backups =
    options.backups && (await Backups.open({ ...context, ...options.backups, service: localService, consumers }));
  const feeds =
    options.feeds && (await Feeds.open({ ...context, ...below, sinks: options.feeds.sinks, service, consumers }));
  return { consumers, mirror, service, etcd, backups: backups ?? null, feeds: feeds ?? null };
}
