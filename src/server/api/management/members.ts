import type { MemberEntry, MembersStatus, NodeMoves } from '../../../base/cluster-json.ts';
import type { ClusterMap } from '../../../replication/cluster/members/cluster-map.ts';
import { addressText } from '../../../replication/cluster/members/members.ts';
import type { Membership } from '../../../replication/cluster/members/membership.ts';

/** The part of `Membership` that the management port uses. */
export type Members = Pick<Membership, 'request' | 'lead' | 'acceptCopies' | 'map' | 'moves' | 'redundancy' | 'zones'>;

const NOTHING: NodeMoves = { toCome: 0, toGo: 0 };

/** Null: the cluster has no map yet. */
export function membersStatus({ map, moves, redundancy }: Members): MembersStatus | null {
  if (map === null || moves === null) return null;
  const { waiting, moving } = moves;
  const nodes = memberEntries(map).map((node) => ({ ...node, ...(moves.nodes.get(node.id) ?? NOTHING) }));
  return { epoch: map.epoch, waiting, moving, nodes, ...(redundancy && { redundancy }) };
}

export function memberEntries({ nodes }: ClusterMap): MemberEntry[] {
  return nodes.map(({ nodeId, state, weight, host, port, zone }) => ({
    id: nodeId,
    state,
    weight,
    address: addressText({ host, port }),
    ...(zone !== undefined && { zone }),
  }));
}
