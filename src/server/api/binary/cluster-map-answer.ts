import type { ClusterMap, MapNode } from '../../../replication/cluster/members/cluster-map.js';
import type { ResponseFields } from '../../../encoding/codec/client-protocol.js';

export type ClusterMapFields = NonNullable<ResponseFields['clusterMap']>;

/**
 * What clients need to send requests directly to the leaders. `leaders` has a node id for each
 * partition, or null when no leader is known. A node whose address is outdated gets port 0, which means unknown.
 * `votesEverywhere` tells whether a node is a voter of every partition.
 */
export function clusterMapFields(
  map: ClusterMap | null,
  leaders: readonly (string | null)[],
  isCurrent: (node: MapNode) => boolean = () => true,
  votesEverywhere: (nodeId: string) => boolean = () => false,
): ClusterMapFields {
  const nodes = map?.nodes ?? [];
  const positions = new Map(nodes.map(({ nodeId }, i) => [nodeId, i + 1]));
  const onlyLeader = leaders.every((leader) => leader === leaders[0]) ? (leaders[0] ?? null) : null;
  const followers = nodes.filter(
    ({ nodeId }) => onlyLeader !== null && nodeId !== onlyLeader && votesEverywhere(nodeId),
  );
  return {
    epoch: map?.epoch ?? 0,
    nodes: nodes.map((node) => ({ nodeId: node.nodeId, host: node.host, port: isCurrent(node) ? node.clientPort : 0 })),
    leaders: leaders.map((leader) => positions.get(leader ?? '') ?? 0),
    followers: followers.map(({ nodeId }) => positions.get(nodeId)!),
  };
}
