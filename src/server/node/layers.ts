// The features of a node, in four layers. Each layer opens with the shared context and the layers below. Each feature
// opens its own settings and serves its own RPCs.

import { Access } from '../../database/access/access.ts';
import { Backups } from '../../streams/backup/backups.ts';
import { ClockMonitor } from '../../replication/cluster/clock-monitor.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { LeaderCalls } from '../../replication/cluster/leader-rpc.ts';
import { openMembers } from '../../replication/cluster/members/open-members.ts';
import type { PartitionMap } from '../../replication/cluster/partition-map.ts';
import type { Settings } from '../../replication/cluster/settings.ts';
import { Timelines } from '../../replication/cluster/timelines.ts';
import type { IndexSet } from '../../database/commands/index-set.ts';
import { Etcd } from '../../database/etcd/etcd.ts';
import { Feeds } from '../../streams/feeds/feeds.ts';
import { Indexes } from '../../database/indexes/indexes.ts';
import type { MirrorService } from '../../streams/mirror/mirror-service.ts';
import { Mirror } from '../../streams/mirror/mirror.ts';
import { Role } from '../../streams/mirror/role.ts';
import { StandbyList } from '../../streams/mirror/standby/standby-list.ts';
import { IndexPlanner } from '../../database/queries/planner/index-planner.ts';
import { Queries } from '../../database/queries/queries.ts';
import { HistoryBegin } from '../../database/reads/history-begin.ts';
import type { MirrorView } from '../../database/reads/mirror-view.ts';
import { openReads, type Reads } from '../../database/reads/open-reads.ts';
import { openSchemaCache, Schemas } from '../../database/schemas/schemas.ts';
import { NodeService } from '../../database/service/node-service.ts';
import { UpdateOneCalls } from '../../database/service/update-one-calls.ts';
import { RoutedService } from '../../database/service/routing/routed-service.ts';
import { ValueChecker } from '../../database/schemas/value-checker.ts';
import { LeaderLocks } from '../../database/transactions/leader-locks.ts';
import { OpenRecords } from '../../database/transactions/open-records.ts';
import { Transactions } from '../../database/transactions/transactions.ts';
import { Seals } from '../../database/splits/seals.ts';
import { Writer } from '../../database/writes/writer.ts';
import { Consumers } from '../../database/watch/consumer.ts';
import { ResumedWatches } from '../../database/watch/resumed-watches.ts';
import { Watches } from '../../database/watch/watches.ts';
import { IdempotencyReservations } from '../../database/writes/idempotency/reservations.ts';
import { Integrity } from './integrity/integrity.ts';
import type { LocalNode } from './local-node.ts';
import { ClientActivity } from '../observability/request-metrics.ts';
import type { NodeOptions } from './node-options.ts';
import { nodeStatus, peerStatus } from './node-status.ts';
import type { PeerLinks } from './peer-links.ts';
import type { MemoryBudget } from '../../ports/memory-budget.ts';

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
  const planner = new IndexPlanner({ ...context, ...options.tuning?.planner, indexes, groups: context.host.groups });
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
  localService.updateOneCalls = new UpdateOneCalls({ ...context, service });
  const etcd = new Etcd({ ...context, ...below, service });
  const backups =
    options.backups && (await Backups.open({ ...context, ...options.backups, service: localService, consumers }));
  const feeds =
    options.feeds && (await Feeds.open({ ...context, ...below, sinks: options.feeds.sinks, service, consumers }));
  return { consumers, mirror, service, etcd, backups: backups ?? null, feeds: feeds ?? null };
}
