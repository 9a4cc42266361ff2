// The walk around the ring rounds the bound of a node up, and has no lower bound. With few partitions, that leaves the
// load uneven: of four nodes with four partitions, one node usually stores everything. More partitions would hide the
// rounding, but each partition costs CPU time.
//
// So *levelling* follows the walk. It moves single replicas until each node is near its share, and prefers the moves
// that pass the shortest arc of the ring. A similar set of nodes thus gets similar moves.

import type { ZoneQuota } from './zone-quotas.ts';

/** A node may store this many times its share, and always its share rounded up. Tighter bounds would move more data. */
export const REPLICA_TOLERANCE = 1.2;
/** A node stores at least this part of its share, rounded down, so that it can serve its share of the reads. */
const MIN_SHARE = 0.75;

export interface LevelledNode {
  readonly nodeId: string;
  /** The nodes of a zone share this object. */
  readonly quota: ZoneQuota;
  /** The number of replicas that its weight asks for. */
  readonly replicaShare: number;
  replicas: number;
}

interface Move<Node> {
  readonly replicas: Node[];
  readonly from: Node;
  readonly to: Node;
  readonly arc: number;
}

type NodeTest = (node: LevelledNode) => boolean;

const isOverfull: NodeTest = (node) => node.replicas > maxReplicas(node);
const hasRoom: NodeTest = (node) => node.replicas < maxReplicas(node);
const isUnderfull: NodeTest = (node) => node.replicas < minReplicas(node);
const hasSpare: NodeTest = (node) => node.replicas > minReplicas(node);

/** Which nodes give and take replicas. A move of the first pass corrects two nodes. */
const PASSES = [
  [isOverfull, isUnderfull],
  [isOverfull, hasRoom],
  [hasSpare, isUnderfull],
] as const;

/** Changes `chosen`, the replicas of each partition. `distanceOf` measures clockwise from a partition's token. */
export function levelReplicas<Node extends LevelledNode>(
  nodes: readonly Node[],
  chosen: readonly Node[][],
  distanceOf: (node: Node, partition: number) => number,
): void {
  for (const [gives, takes] of PASSES) {
    const takers = nodes.filter(takes).sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
    const moves: Move<Node>[] = [];
    for (const [partition, replicas] of chosen.entries()) {
      for (const from of replicas.filter(gives)) {
        const start = distanceOf(from, partition);
        for (const to of takers) moves.push({ replicas, from, to, arc: distanceOf(to, partition) - start });
      }
    }
    for (const move of moves.sort((a, b) => a.arc - b.arc)) {
      const { replicas, from, to } = move;
      if (!gives(from) || !takes(to) || !isPossible(move)) continue;
      replicas.splice(replicas.indexOf(from), 1);
      replicas.push(to);
      from.replicas--;
      to.replicas++;
    }
  }
}

function isPossible({ replicas, from, to }: Move<LevelledNode>): boolean {
  if (!replicas.includes(from) || replicas.includes(to)) return false;
  const heldIn = (zone: ZoneQuota): number => replicas.filter(({ quota }) => quota === zone).length;
  return from.quota === to.quota || (heldIn(from.quota) > from.quota.least && heldIn(to.quota) < to.quota.most);
}

function maxReplicas({ replicaShare }: LevelledNode): number {
  return Math.max(Math.ceil(replicaShare), Math.floor(replicaShare * REPLICA_TOLERANCE));
}

function minReplicas({ replicaShare }: LevelledNode): number {
  return Math.floor(replicaShare * MIN_SHARE);
}
