import type { NodeMoves, Redundancy } from '../../../base/cluster-json.ts';
import type { LedPartition } from '../../../encoding/codec/report-protocol.ts';
import { acceptedCopiesOf, type ClusterMap } from './cluster-map.ts';
import { wantedVoters, type DesiredPlacement } from './desired-placement.ts';

/** Where a group's replicas are. */
export type Placement = Pick<LedPartition, 'members' | 'isChanging'>;

/** How far replicas are from where the cluster map wants them. */
export interface Moves {
  /**
   * Partitions that lack a replica and have not begun to move. Their leaders move a few at a time.
   */
  readonly waiting: number;
  /** Partitions whose new replicas are on their way, or whose old ones are about to go. */
  readonly moving: number;
  /** Counts for each node the replicas that it still has to get and to give away. */
  readonly nodes: ReadonlyMap<string, NodeMoves>;
}

/** Counts the moves of partitions whose current placement is known. Both arrays are indexed by partition. */
export function movesOf(goals: readonly DesiredPlacement[], placements: readonly (Placement | null)[]): Moves {
  let waiting = 0;
  let moving = 0;
  const nodes = new Map<string, NodeMoves>();
  const add = (nodeId: string, come: number, go: number): void => {
    const { toCome, toGo } = nodes.get(nodeId) ?? { toCome: 0, toGo: 0 };
    nodes.set(nodeId, { toCome: toCome + come, toGo: toGo + go });
  };
  for (const [partition, goal] of goals.entries()) {
    const placement = placements[partition] ?? null;
    if (placement === null) continue;
    const { stage, coming, going } = moveOf(goal, placement);
    if (stage === 'waiting') waiting++;
    if (stage === 'moving') moving++;
    for (const nodeId of coming) add(nodeId, 1, 0);
    for (const nodeId of going) add(nodeId, 0, 1);
  }
  return { waiting, moving, nodes };
}

/**
 * Counts the copies of the worst partition. A replica does not count while it waits for its promotion, or while its
 * node is lost or `dead`: a cluster without a spare node marks no node as lost. A partition whose placement is unknown
 * is assumed to have reached its goal.
 */
export function redundancyOf(
  map: ClusterMap,
  replicationFactor: number,
  goals: readonly DesiredPlacement[],
  placements: readonly (Placement | null)[],
  dead: readonly string[] = [],
): Redundancy {
  const { nodes, removed } = map;
  const lost = nodes.filter(({ state }) => state === 'lost').map(({ nodeId }) => nodeId);
  const counts = goals.map((goal, partition) => {
    const placement = placements[partition];
    if (!placement?.members.length) return goal.nodes.length;
    const lacking = [...lost, ...dead, ...moveOf(goal, placement).coming];
    return Math.min(goal.nodes.length, placement.members.filter(({ nodeId }) => !lacking.includes(nodeId)).length);
  });
  const copies = Math.min(...counts);
  const hasGrown = nodes.length + removed.length > 1;
  const acceptedCopies = acceptedCopiesOf(map);
  // The goals may still be those of an earlier map with more nodes.
  const missingCopies = hasGrown ? Math.max(0, (acceptedCopies ?? replicationFactor) - copies) : 0;
  return { replicationFactor, copies, missingCopies, ...(acceptedCopies && { acceptedCopies }) };
}

export interface Move {
  readonly stage: 'waiting' | 'moving' | 'settled';
  /** Nodes without the replica that they should have. */
  readonly coming: readonly string[];
  readonly going: readonly string[];
}

/**
 * What is left to do for one partition, in the order of `nextChange`: new members are added, then
 * they become voters and the others leave.
 */
export function moveOf(goal: DesiredPlacement, { members, isChanging }: Placement): Move {
  const { nodes } = goal;
  const present = members.filter(({ role }) => role !== 'leaving').map(({ nodeId }) => nodeId);
  const voting = members.filter(({ nodeId, role }) => role === 'voter' && nodes.includes(nodeId));
  const voters = new Set(voting.map(({ nodeId }) => nodeId));
  const wanted = wantedVoters(goal, (nodeId) => voters.has(nodeId));
  const isShort = wanted.some((nodeId) => !voters.has(nodeId));
  const coming = nodes.filter((nodeId) => !present.includes(nodeId) || (isShort && !voters.has(nodeId)));
  const going = members.map(({ nodeId }) => nodeId).filter((nodeId) => !nodes.includes(nodeId));
  if (!nodes.every((nodeId) => present.includes(nodeId))) return { stage: 'waiting', coming, going };
  const isMoving = coming.length + going.length > 0 || voters.size > wanted.length || isChanging;
  return { stage: isMoving ? 'moving' : 'settled', coming, going };
}
