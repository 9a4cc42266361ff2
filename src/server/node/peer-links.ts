import type { Logger } from '../../base/logger.ts';
import { HIGHEST_VERSION } from '../../base/versions.ts';
import { isOfThisMachine } from '../../replication/cluster/members/cluster-map.ts';
import { ClusterVersion } from '../../replication/cluster/members/cluster-version.ts';
import { CopyGuard } from '../../replication/cluster/members/copies/copy-guard.ts';
import { KnownNodes } from '../../replication/cluster/members/known-nodes.ts';
import { LeaderCache } from '../../replication/cluster/members/leader-cache.ts';
import type { Membership } from '../../replication/cluster/members/membership.ts';
import type { Contact, NodeIdentity } from '../../replication/cluster/members/node-identity.ts';
import { REPORT } from '../../replication/cluster/members/node-report.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import type { PeerAddress } from '../../replication/peers/handshake.ts';
import type { PeerHello } from '../../replication/peers/hello-exchange.ts';
import { PeerTransport } from '../../replication/peers/transport.ts';
import { NO_MEMBER } from '../../replication/raft/entry.ts';
import { contactsOf } from './claim-identity.ts';
import { maxBackOffMsAt } from './lost-disk.ts';
import type { NodeOptions } from './node-options.ts';

/**
 * The connections to the other nodes, and what this node knows of them before its data are open.
 */
export interface PeerLinks {
  readonly peers: PeerTransport;
  readonly version: ClusterVersion;
  readonly known: KnownNodes;
  readonly copies: CopyGuard;
  readonly directory: LeaderCache;
  /** Where the other nodes reach this one. */
  readonly address: () => PeerAddress;
}

/** Nothing connects before `listen`. */
export function openPeerLinks(options: NodeOptions, identity: NodeIdentity): PeerLinks {
  const { dataDir, host, peerPort, clock, random, logger, network, tuning } = options;
  const disk = options.disk.blocking;
  const contacts = contactsOf(options, identity);
  const highest = options.highestVersion ?? HIGHEST_VERSION;
  const version = new ClusterVersion({ identity, highest, dataDir, disk, logger });
  const known = new KnownNodes({ identity, contacts, version, dataDir, disk, logger, onReopen: options.onReopen });
  const isAlone = (): boolean => !known.others.some((other) => peers.isUp(other));
  const address = (): PeerAddress => ownAddress(options, contacts, peers.port);
  const copies = new CopyGuard({
    ...options,
    identity,
    location: {
      address: ownAddress(options, contacts, peerPort),
      seeds: options.discover?.length ? options.discover : [...options.cluster, ...options.join],
    },
    self: () => peers.self,
    addresses: () => known.addresses,
  });
  const peers: PeerTransport = new PeerTransport({
    ...identity,
    network,
    clock,
    random,
    host,
    port: peerPort,
    version,
    mapEpoch: () => known.mapEpoch,
    advertised: address,
    zone: options.zone ?? '',
    hasKeys: (options.encryptionKeys?.keys.length ?? 0) > 0,
    addresses: () => known.addresses,
    otherAddresses: (other) => configuredAddresses(options, other, isAlone()),
    admit: (peer) => known.admit(peer),
    guard: copies,
    logger: peerLogger(options),
    limits: { maxBackOffMs: maxBackOffMsAt(ownAddress(options, contacts, peerPort)), ...tuning?.peers },
  });
  const directory = new LeaderCache({
    clock,
    others: () => known.others,
    ask: (nodeId, timeoutMs) => peers.call(REPORT, nodeId, null, timeoutMs),
  });
  return { peers, version, known, copies, directory, address };
}

/** During a split, nodes refuse each other until both have reopened. That deserves no warning. */
function peerLogger({ logger, isHolding }: NodeOptions): Logger {
  return {
    debug: (fields, message) => logger.debug(fields, message),
    info: (fields, message) => logger.info(fields, message),
    warn: (fields, message) => logger[isHolding?.() === true ? 'info' : 'warn'](fields, message),
    error: (fields, message) => logger.error(fields, message),
  };
}

/** Opens the peer port and connects to the other nodes. All RPCs must have their handlers. */
export async function listen(
  { logger, onFatal, isHolding }: NodeOptions,
  { known, copies, peers, directory }: PeerLinks,
  host: GroupHost,
  membership: Membership,
  onMemberCall: (caller: PeerHello) => void,
): Promise<void> {
  known.isEmpty = () => host.allGroups.every(({ raft }) => raft.term === 0);
  await peers.listen({
    onMessages: (from, messages) => host.receive(from, messages),
    beforeSending: () => host.beforeSending(),
    onBulk: (_from, header, stream) => host.receiveBulk(header, stream),
    onPeerUp: (peer) => {
      logger.info({ peer }, 'peer connected');
      directory.connected(peer);
      known.acceptedBy(peer);
    },
    onPeerDown: (peer) => {
      // Only an announced stop is planned. A node that exits because its disk hangs closes its connections in order too.
      const isPlanned = host.leadership.isLeaving || host.health.isStopping(peer);
      if (isHolding?.() === true) logger.info({ peer }, 'peer disconnected during a split');
      else if (isPlanned) logger.info({ peer }, 'peer disconnected as planned');
      else logger.warn({ peer }, 'peer lost');
      host.peerDown(peer);
      copies.save();
    },
    onPeerGone: (peer) => {
      // During a split, all nodes close their connections.
      if (isHolding?.() !== true) host.peerGone(peer);
    },
    wallClock: () => host.wallClock,
    onClock: (peer, wallClock) => host.clusterClocks.heard(peer, wallClock),
    health: () => host.health.report,
    onHealth: (peer, report) => {
      host.health.heard(peer, report);
      if (report.isStopping === true) host.leadership.abortTransfersTo(peer);
    },
    onRemoved: () => membership.leaveCluster(),
    onSplit: () => known.onSplit(),
    onMemberCall,
    onFatal,
  });
  directory.start(
    () =>
      host.tableRepairs.unrepairable.length > 0 ||
      host.groups.some(({ isCurrent, raft }) => !isCurrent || raft.leader === NO_MEMBER),
  );
  const members = known.missingMembers;
  if (members.length > 0)
    logger.info(
      { members },
      `waiting for the initial members ${members.join(', ')}: a new node starts only after it has connected to each of them`,
    );
}

/**
 * Where others reach this node: the address in --cluster, otherwise --advertise-host or --host. If --host names no
 * address for others, such as 0.0.0.0, the host that the node joined with is used. The port is that in --cluster, or
 * else the one that it listens on.
 */
export function ownAddress(
  { cluster, nodeId, advertiseHost, host }: Pick<NodeOptions, 'cluster' | 'nodeId' | 'advertiseHost' | 'host'>,
  contacts: readonly Contact[],
  listeningPort: number,
): PeerAddress {
  const initial = cluster.find((member) => member.nodeId === nodeId);
  if (initial !== undefined) return { host: initial.host, port: initial.port || listeningPort };
  const before = contacts.find((contact) => contact.nodeId === nodeId);
  const known = isOfThisMachine(host) ? before?.host : host;
  return { host: advertiseHost || known || host, port: listeningPort };
}

/**
 * Where another node may be if it is not where the cluster map says. If all nodes have moved, only the options have
 * their new addresses. `--join` does not say whose address it is, so its addresses are used only while this node is
 * connected to no peer.
 */
function configuredAddresses(options: NodeOptions, nodeId: string, isAlone: boolean): readonly PeerAddress[] {
  const { cluster, join, discover = [] } = options;
  if (discover.length > 0) return discover.filter((member) => member.nodeId === nodeId);
  return isAlone && join.length > 0 ? join : cluster.filter((member) => member.nodeId === nodeId);
}
