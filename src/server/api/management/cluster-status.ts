import type { ClusterStatus, MembersStatus, NodeEntry, ZoneStatus } from '../../../base/cluster-json.js';
import { peerWire } from '../../../encoding/codec/peer-protocol.js';
import { jsonCodec, NOTHING, type Rpc } from '../../../replication/peers/rpc.js';
import type { NodeStatus } from '../../../database/service/service.js';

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
