// A new cluster has no leader that could say where the replicas go. So its bootstrap needs no
// messages: each initial member computes the same first Raft configurations from the list in
// `--cluster`.
import type { Revision } from '../../../base/times.ts';
import type { GroupHost } from '../../groups/group-host.ts';
import { groupIds } from '../../groups/group-ids.ts';
import type { NodeIdentity } from './node-identity.ts';
import { placePartitions } from './ring.ts';

/**
 * By group id: the nodes that hold the group when the cluster begins. The meta group is on all
 * initial members, a partition on those that the ring gives it. All initial members compute the
 * same, so their first configurations agree. For a node that joined later the lists are empty.
 *
 * Each start computes this again, so the result must never change, and knows neither zones nor
 * levelling. A new cluster moves its replicas after it has begun.
 */
export function initialReplicas(
  identity: Pick<NodeIdentity, 'members' | 'partitions' | 'replicationFactor'>,
): readonly (readonly string[])[] {
  const { members, partitions, replicationFactor } = identity;
  if (members.length === 0) return groupIds(partitions).map(() => members);
  const ring = members.map((nodeId) => ({ nodeId, weight: 1 }));
  const placements = placePartitions(ring, partitions, replicationFactor);
  return [members, ...placements.map(({ replicas }) => members.filter((nodeId) => replicas.includes(nodeId)))];
}

/**
 * A lower bound for all revisions of a new cluster, from the time `createdAt` at which an initial member's data
 * directory was created. Partitions can serve before the cluster map exists, but not before their nodes have connected
 * to this node. Undefined if an older release created the directory.
 */
export function storeBegin(
  { clusterClocks }: Pick<GroupHost, 'clusterClocks'>,
  createdAt: Revision | undefined,
): Revision | undefined {
  return createdAt === undefined ? undefined : Math.max(0, clusterClocks.bySlowestClock(createdAt) - 1);
}
