import { peerWire } from '../../../encoding/codec/peer-protocol.js';
import type { ZoneStatus } from '../../../replication/cluster/zones/zone-status.js';
import { jsonCodec, NOTHING, type Rpc } from '../../../replication/peers/rpc.js';
import type { EncryptionStatus } from '../../../base/encryption-status.js';
import type { NodeStatus } from '../../../database/service/service.js';
import type { MembersStatus } from './members.js';

/** What GET /api/v1/cluster answers: the cluster as one node knows it. */
export interface ClusterStatus {
  /** The node that answers. */
  readonly nodeId: string;
  readonly clusterId: string;
  /**
   * What nodes may write and send (base/versions.ts). A node that can only run version 5 omits it.
   */
  readonly clusterVersion?: number;
  readonly revision: number;
  /** The node that answers comes first. Only its entry has the fields from `version` on. */
  readonly nodes: readonly NodeEntry[];
  readonly partitions: readonly PartitionEntry[];
  /** The members of the cluster; null while it has no cluster map. */
  readonly members: MembersStatus | null;
  /** Absent while no node has a zone. Its round trips are those from the node that answers. */
  readonly zones?: ZoneStatus;
}

export interface NodeEntry {
  readonly id: string;
  readonly zone?: string;
  readonly state: 'serving' | 'not_ready' | 'connected' | 'not_reached';
  readonly partitionsLed: number;
  readonly roundTripMs?: number;
  /** The highest cluster version that the node can run. Absent while it is not reached. */
  readonly highestVersion?: number;
  /** Absent if the node runs a release without encryption, or has not told its state. */
  readonly encryption?: EncryptionStatus;
  readonly version?: string;
  readonly startedAt?: string;
  readonly httpLibrary?: string;
  readonly dataDir?: string;
  readonly advertiseHost?: string | undefined;
  readonly sizeBytes?: number;
  readonly storage?: NodeStatus['storage'] & { readonly tableBytes: number };
}

export interface PartitionEntry {
  readonly partition: number;
  /** Null: the node that answers knows no leader. */
  readonly leader: string | null;
  readonly replicas: readonly string[];
  /** The replicas that vote. It is empty while the members change. */
  readonly voters: readonly string[];
  /**
   * This and the next members describe the replica on the node that answers. `none`: it has none.
   */
  readonly role: string;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** Committed entries that the replica has not applied. */
  readonly lag: number;
  readonly elections: { readonly stood: number; readonly won: number };
  /**
   * Only a leader has this. `lag` counts entries of its log that are not on the follower's disk.
   */
  readonly followers?: readonly { readonly id: string; readonly state: string; readonly lag: number }[];
}

export const STATUS: Rpc<null, ClusterStatus> = {
  number: peerWire.Rpc.STATUS,
  request: NOTHING,
  response: jsonCodec('the status of a node'),
};

export function clusterStatus(
  status: NodeStatus,
  isReady: boolean,
  members: MembersStatus | null,
  zones: ZoneStatus | null = null,
): ClusterStatus {
  const { nodeId, storage } = status;
  const tableBytes = storage.levels.reduce((sum, { bytes }) => sum + bytes, 0);
  const ledBy = (id: string): number => status.partitions.filter(({ leader }) => leader === id).length;
  const zoneOf = (id: string): { zone?: string } => {
    const zone = zones?.items.find(({ nodes }) => nodes.includes(id));
    return zone === undefined ? {} : { zone: zone.name };
  };
  return {
    nodeId,
    clusterId: status.clusterId,
    ...(status.clusterVersion === undefined ? {} : { clusterVersion: status.clusterVersion }),
    revision: status.revision,
    // Before the upgrade the nodes have zones that the map does not have.
    members: members && { ...members, nodes: members.nodes.map((node) => ({ ...node, ...zoneOf(node.id) })) },
    ...(zones === null ? {} : { zones }),
    nodes: [
      {
        id: nodeId,
        ...zoneOf(nodeId),
        state: isReady ? 'serving' : 'not_ready',
        ...(status.highestVersion === undefined ? {} : { highestVersion: status.highestVersion }),
        ...(status.encryption && { encryption: status.encryption }),
        version: status.version,
        startedAt: new Date(status.startedAtMs).toISOString(),
        httpLibrary: status.httpLibrary,
        dataDir: status.dataDir,
        advertiseHost: status.advertiseHost,
        partitionsLed: ledBy(nodeId),
        sizeBytes: tableBytes + storage.logBytes,
        storage: { ...storage, tableBytes },
      },
      ...status.peers.map((peer): NodeEntry => ({
        id: peer.nodeId,
        ...zoneOf(peer.nodeId),
        state: peer.isUp ? 'connected' : 'not_reached',
        partitionsLed: ledBy(peer.nodeId),
        ...(peer.highestVersion === undefined ? {} : { highestVersion: peer.highestVersion }),
        ...(peer.encryption && { encryption: peer.encryption }),
        ...(peer.roundTripMs === null ? {} : { roundTripMs: peer.roundTripMs }),
      })),
    ],
    partitions: status.partitions.map((group) => ({
      partition: group.partition,
      leader: group.leader === '' ? null : group.leader,
      replicas: group.replicas,
      voters: group.voters,
      role: group.role,
      term: group.term,
      commitIndex: group.commitIndex,
      appliedIndex: group.appliedIndex,
      lag: group.commitIndex - group.appliedIndex,
      elections: { stood: group.electionsStood, won: group.electionsWon },
      ...(group.followers.length === 0
        ? {}
        : { followers: group.followers.map(({ nodeId: id, state, lagEntries: lag }) => ({ id, state, lag })) }),
    })),
  };
}
