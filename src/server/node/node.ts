// This file assembles a node from ports that are real (main.ts) or simulated. It opens the data, builds one context,
// and opens the layers of features with that context (layers.ts). The peer port opens last, so no request reaches a node
// that is only partly open.
import { withBackupKey } from '../../streams/backup/backup-keys.ts';
import { CairnError } from '../../base/errors.ts';
import { LeaderCalls } from '../../replication/cluster/leader-rpc.ts';
import { partitionMap } from '../../replication/cluster/partition-map.ts';
import { Settings } from '../../replication/cluster/settings.ts';
import { NO_MEMBER } from '../../replication/raft/entry.ts';
import { MirrorView } from '../../database/reads/mirror-view.ts';
import { Splits } from '../../database/splits/splits.ts';
import { DEFAULT_SPLIT_TUNING } from '../../database/splits/tuning.ts';
import { campaignAfterSplit } from '../../replication/cluster/members/first-elections.ts';
import { foundingPartitionsOf } from '../../replication/cluster/members/node-identity.ts';
import { committedSplit } from '../../replication/cluster/members/prepared-split.ts';
import type { PreparedSplit } from '../../replication/cluster/members/split-state.ts';
import { claimIdentity, joinInsteadOfFounding } from './claim-identity.ts';
import { withRemedy } from './damage-remedy.ts';
import { withDiscovered } from './discover-options.ts';
import { enterFirstKey } from './keys-in-use.ts';
import { openClusterLayer, openServiceLayer, openStreamLayer, openWriteLayer } from './layers.ts';
import type { ClusterLayer, NodeContext, ServiceLayer, StreamLayer, WriteLayer } from './layers.ts';
import { hasLittleMemory, openLocalNode, type LocalNode } from './local-node.ts';
import { listenForFormerPeers, refuseNotedLoss, watchForFormerPeers } from './lost-disk.ts';
import type { NodeOptions } from './node-options.ts';
import { listen, openPeerLinks, ownAddress, type PeerLinks } from './peer-links.ts';
import { registerRpcs } from './register-rpcs.ts';
import { raiseDirectory } from './upgrade-data.ts';
import { DEFAULT_MEMORY_BUDGET_BYTES, MemoryBudget } from '../../ports/memory-budget.ts';
import { QueuePool } from '../../ports/queue-pool.ts';

type Layers = WriteLayer & ClusterLayer & ServiceLayer & StreamLayer;

/** A running node. serve-clients.ts opens its ports for clients. */
export interface Node extends LocalNode, Layers, Pick<PeerLinks, 'directory' | 'peers' | 'copies' | 'version'> {
  readonly memory: MemoryBudget;
  readonly queuePool: QueuePool;
  readonly settings: Settings;
  readonly splits: Splits;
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
  refuseNotedLoss(options);
  const own = { host: advertiseHost || host, port: peerPort };
  let isNewAndAlone = false;
  const claimed = await claimIdentity({ ...options, own, disk }, () => {
    isNewAndAlone = true;
    return listenForFormerPeers(options, ownAddress(options, [], peerPort));
  });
  const raised = await raiseDirectory(options, claimed);
  const identity = enterFirstKey(disk, dataDir, raised, encryptionKeys);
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
    missingMembers: () => known.missingMembers,
    // Compactions drop no history before the consumers have their retention holds.
    keepFrom: 0,
  });
  try {
    await options.onOpened?.(local);
    return await startServices(options, local, links, committedSplit(identity), isNewAndAlone);
  } catch (error) {
    await closeLinks(links);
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
    hasLittleMemory: hasLittleMemory(options),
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
  isNewAndAlone: boolean,
): Promise<Node> {
  const { nodeId, dataDir } = options;
  const { version, known, peers, directory } = links;
  const { host } = local;
  if (!host.meta.isPresent && host.meta.lastMemberId !== NO_MEMBER) {
    const problem =
      `${dataDir}: node "${nodeId}" was removed from its cluster; ` +
      'it can join again with an empty --data-dir, and with --join in place of --cluster';
    throw new CairnError('configuration', problem);
  }
  const context = contextOf(options, local, links);
  const foundation = { options, context, local, links };
  // Lower layers use these two features, which start after them. Until a feature is set here, its use is skipped.
  const late: { backups?: StreamLayer['backups']; splits?: Splits } = {};
  const encryption: Node['encryption'] = {
    status: () => withBackupKey(local.encryption.status(), late.backups ?? undefined),
  };

  const writes = await openWriteLayer(foundation);
  const cluster = await openClusterLayer(foundation, writes, () => late.splits?.participant.reconcile());
  const services = await openServiceLayer(foundation, { ...writes, ...cluster }, encryption);
  const streams = await openStreamLayer(foundation, { ...writes, ...cluster, ...services });
  late.backups = streams.backups;
  const layers = { ...writes, ...cluster, ...services, ...streams };
  const splitTuning = { ...DEFAULT_SPLIT_TUNING, ...options.tuning?.splits };
  const splits = new Splits({ ...context, ...writes, ...cluster, log: local.log, splitTuning });
  registerRpcs({ ...context, ...layers, splits });

  await startLayers(layers);
  const onMemberCall = watchForFormerPeers(options, local, { ...context, ...cluster }, isNewAndAlone);
  // After the join, no peer may see the former identity.
  if (await joinIfUnusedFounder(options, local, links)) options.onReopen();
  else await listen(options, links, host, cluster.membership, onMemberCall);
  void services.integrity.scrub.start();
  services.integrity.files.start();
  const campaigns = finished && campaignAfterSplit(host, options.clock, finished.leadsMeta === true);
  late.splits = splits;
  known.onSplit = () => splits.participant.splitElsewhere();
  splits.start();
  return {
    ...local,
    get isDiskHanging() {
      return local.isDiskHanging;
    },
    ...layers,
    directory,
    encryption,
    memory: context.memory,
    queuePool: context.queuePool,
    copies: links.copies,
    peers,
    version,
    splits,
    settings: context.settings,
    async close() {
      splits.close();
      campaigns?.cancel();
      await closeLayers(layers, local);
      await closeLinks(links);
    },
  };
}

/** A founder that has never taken part in its cluster tries --join, if that is set. Returns true if it has joined. */
async function joinIfUnusedFounder(options: NodeOptions, { host }: LocalNode, { known }: PeerLinks): Promise<boolean> {
  const isUnusedFounder = known.missingMembers.length > 0 && host.allGroups.every(({ raft }) => raft.term === 0);
  if (!isUnusedFounder || options.join.length === 0) return false;
  const own = ownAddress(options, [], options.peerPort);
  return await joinInsteadOfFounding({ ...options, own, disk: options.disk.blocking });
}

async function startLayers(layers: Layers): Promise<void> {
  const { timelines, access, backups, feeds, consumers, role, mirror, indexes } = layers;
  await timelines.start();
  access.start();
  backups?.start();
  feeds?.start();
  consumers.start(() => role.heldFrom);
  mirror.start();
  indexes.start();
}

async function closeLayers(layers: Layers, local: LocalNode): Promise<void> {
  const { etcd, timelines, mirror, feeds, backups, access, consumers, queries, watches, indexes } = layers;
  const features = [etcd, timelines, mirror, feeds, backups, access, consumers, queries, watches, indexes];
  for (const feature of features) feature?.close();
  await Promise.all([layers.integrity.close(), local.close()]);
  layers.transactions.close();
  layers.membership.close();
}

async function closeLinks({ directory, peers, copies }: PeerLinks): Promise<void> {
  directory.close();
  await peers.close();
  await copies.close();
}
