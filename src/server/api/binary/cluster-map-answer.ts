import type { ClusterMap, MapNode } from '../../../replication/cluster/members/cluster-map.ts';
import type { LeaderCache } from '../../../replication/cluster/members/leader-cache.ts';
import type { Group } from '../../../replication/groups/group.ts';
import type { ResponseFields } from '../../../encoding/codec/client-protocol.ts';

export type ClusterMapFields = NonNullable<ResponseFields['clusterMap']>;

/** The node ids of a partition's voters. A node without a current replica knows them from the leader's last report. */
export function votersOf({ isCurrent, partition, raft }: Group, directory: LeaderCache): string[] {
  const reported = isCurrent ? undefined : directory.report(partition)?.members.filter(({ role }) => role === 'voter');
  const voters = reported ?? raft.configuration.members.filter(({ incoming }) => incoming === 'voter');
  return voters.map(({ nodeId }) => nodeId);
}

/**
 * What clients need to send requests directly to the leaders. `leaders` has a node id for each
 * partition, or null when no leader is known. A node whose address is outdated gets port 0, which means unknown.
 * `voters` has the node ids of each partition's voters.
 */
export function clusterMapFields(
  map: ClusterMap | null,
  leaders: readonly (string | null)[],
  isCurrent: (node: MapNode) => boolean = () => true,
  voters: readonly (readonly string[])[] = [],
  unreachable: readonly string[] = [],
): ClusterMapFields {
  const nodes = map?.nodes ?? [];
  const positions = new Map(nodes.map(({ nodeId }, i) => [nodeId, i + 1]));
  const onlyLeader = leaders.every((leader) => leader === leaders[0]) ? (leaders[0] ?? null) : null;
  const followers = nodes.filter(
    ({ nodeId }) =>
      onlyLeader !== null && nodeId !== onlyLeader && leaders.every((_, i) => voters[i]?.includes(nodeId)),
  );
  return {
    epoch: map?.epoch ?? 0,
    nodes: nodes.map((node) => ({ nodeId: node.nodeId, host: node.host, port: isCurrent(node) ? node.clientPort : 0 })),
    leaders: leaders.map((leader) => positions.get(leader ?? '') ?? 0),
    followers: followers.map(({ nodeId }) => positions.get(nodeId)!),
    voters: voters.map((nodeIds) => ({ nodes: nodeIds.flatMap((nodeId) => positions.get(nodeId) ?? []) })),
    unreachable: unreachable.flatMap((nodeId) => positions.get(nodeId) ?? []),
  };
}
