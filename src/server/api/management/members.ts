import type { ClusterMap, MapNode } from '../../../replication/cluster/members/cluster-map.js';
import { addressText } from '../../../replication/cluster/members/members.js';
import type { Membership } from '../../../replication/cluster/members/membership.js';
import type { NodeMoves } from '../../../replication/cluster/members/moves.js';

/** The part of `Membership` that the management port uses. */
export type Members = Pick<Membership, 'request' | 'lead' | 'map' | 'moves' | 'zones'>;

const NOTHING: NodeMoves = { toCome: 0, toGo: 0 };

/** A node of the cluster map, as users see it. */
export interface MemberEntry {
  readonly id: string;
  readonly state: MapNode['state'];
  readonly weight: number;
  /** The address at which the other nodes reach it. */
  readonly address: string;
  readonly zone?: string;
}

/** `members` in the answer to `GET /api/v1/cluster`. */
export interface MembersStatus {
  /** The epoch of the cluster map. */
  readonly epoch: number;
  /** The partitions that have to move and have not started. */
  readonly waiting: number;
  readonly moving: number;
  readonly nodes: readonly (MemberEntry & NodeMoves)[];
}

/** Null: the cluster has no map yet. */
export function membersStatus({ map, moves }: Pick<Members, 'map' | 'moves'>): MembersStatus | null {
  if (map === null || moves === null) return null;
  const { waiting, moving } = moves;
  const nodes = memberEntries(map).map((node) => ({ ...node, ...(moves.nodes.get(node.id) ?? NOTHING) }));
  return { epoch: map.epoch, waiting, moving, nodes };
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
