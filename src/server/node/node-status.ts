import { WITHOUT_KEYS } from '../api/management/encryption-progress.ts';
import type { ClusterVersion } from '../../replication/cluster/members/cluster-version.ts';
import type { LeaderCache, HeardReport } from '../../replication/cluster/members/leader-cache.ts';
import type { PeerTransport } from '../../replication/peers/transport.ts';
import type { LocalNode } from './local-node.ts';
import type { ClusterHealth } from '../../replication/groups/health/cluster-health.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { NodeStatus } from '../../database/service/service.ts';
import type { IntegrityJson } from '../../base/integrity-json.ts';

interface StatusSources extends Pick<NodeStatus, 'version' | 'startedAtMs' | 'httpLibrary' | 'dataDir' | 'peers'> {
  readonly node: LocalNode;
  readonly integrity: IntegrityJson;
  readonly advertiseHost: string;
  readonly clusterVersion: Pick<ClusterVersion, 'current' | 'highest'>;
  /** Knows the partitions that other nodes hold. */
  readonly directory: Pick<LeaderCache, 'report'>;
}

/** What `GET /api/v1/cluster` shows: this node, and the cluster as it knows it. */
export function nodeStatus(options: StatusSources): NodeStatus {
  const { encryption, engine, host, identity, log, revisionClock } = options.node;
  const { clusterVersion } = options;
  const stats = engine.stats();
  return {
    nodeId: identity.nodeId,
    version: options.version,
    startedAtMs: options.startedAtMs,
    httpLibrary: options.httpLibrary,
    integrity: options.integrity,
    dataDir: options.dataDir,
    advertiseHost: options.advertiseHost,
    clusterId: identity.clusterId,
    clusterVersion: clusterVersion.current,
    highestVersion: clusterVersion.highest,
    revision: revisionClock.now(),
    ...(engine.clockSteps.length > 0 && { clockSteps: engine.clockSteps }),
    partitions: host.groups.map((group) => ({
      partition: group.partition,
      leader: host.leaderOf(group) ?? '',
      ...placementOf(group, options.directory.report(group.partition)),
      role: group.role,
      commitIndex: group.raft.commitIndex,
      appliedIndex: group.appliedIndex,
      electionsStood: group.raft.electionsStood,
      electionsWon: group.raft.electionsWon,
      followers: group.raft.progress.map(({ nodeId, state, match }) => ({
        nodeId,
        state,
        lagEntries: group.raft.lastIndex - match,
      })),
    })),
    peers: options.peers,
    ...healthMembers(host.health, identity.nodeId),
    storage: {
      memtableBytes: stats.memtableBytes,
      frozenMemtables: stats.frozenMemtables,
      levels: stats.levels,
      logBytes: log.sizeBytes,
      blockCacheBytes: stats.blockCacheBytes,
    },
    encryption: encryption.status(),
  };
}

export function peerStatus(peers: PeerTransport, health: ClusterHealth, nodeId: string): NodeStatus['peers'][number] {
  const highestVersion = peers.highestVersionOf(nodeId);
  const lastSeenAtMs = peers.lastSeenAtMs(nodeId);
  return {
    nodeId,
    isUp: peers.isUp(nodeId),
    roundTripMs: peers.roundTripMs(nodeId),
    ...(lastSeenAtMs !== null && { lastSeenAtMs }),
    ...healthMembers(health, nodeId),
    ...(highestVersion !== null && { highestVersion }),
    ...(peers.isUp(nodeId) && !peers.hasKeys(nodeId) && { encryption: WITHOUT_KEYS }),
  };
}

function healthMembers(health: ClusterHealth, nodeId: string): Pick<NodeStatus, 'slow' | 'brokenLinks'> {
  const slow = health.slownessOf(nodeId);
  const brokenLinks = health.brokenLinks.of(nodeId);
  return { ...(slow && { slow }), ...(brokenLinks.length > 0 && { brokenLinks }) };
}

/** For a group without a replica here, this is what its leader reported last. */
function placementOf(
  { isPresent, raft }: Group,
  report: HeardReport | null,
): { replicas: readonly string[]; voters: readonly string[]; term: number } {
  const { members, joint } = raft.configuration;
  if (isPresent) {
    const voters = members.filter(({ incoming }) => incoming === 'voter' && !joint);
    return { replicas: members.map(nodeOf), voters: voters.map(nodeOf), term: raft.term };
  }
  if (report === null) return { replicas: [], voters: [], term: 0 };
  const voters = report.members.filter(({ role }) => role === 'voter' && !report.isChanging);
  return { replicas: report.members.map(nodeOf), voters: voters.map(nodeOf), term: report.term };
}

function nodeOf({ nodeId }: { readonly nodeId: string }): string {
  return nodeId;
}
