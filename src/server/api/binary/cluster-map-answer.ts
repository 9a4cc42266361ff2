import type { ClusterMap } from '../../../replication/cluster/members/cluster-map.js';
import type { ResponseFields } from '../../../encoding/codec/client-protocol.js';

export type ClusterMapFields = NonNullable<ResponseFields['clusterMap']>;

/**
 * What clients need to send requests directly to the leaders. `leaders` has a node id for each
 * partition, or null when no leader is known.
 */
export function clusterMapFields(map: ClusterMap | null, leaders: readonly (string | null)[]): ClusterMapFields {
  const nodes = map?.nodes ?? [];
  const positions = new Map(nodes.map(({ nodeId }, i) => [nodeId, i + 1]));
  return {
    epoch: map?.epoch ?? 0,
    nodes: nodes.map(({ nodeId, host, clientPort }) => ({ nodeId, host, port: clientPort })),
    leaders: leaders.map((leader) => positions.get(leader ?? '') ?? 0),
  };
}
