// A leader does most of the work of a write, so each node should lead its share of the partitions. But a node can lead
// only partitions that it stores. This is a bipartite matching, which grows along shortest augmenting paths.

export interface LeadingNode {
  readonly weight: number;
  /** The number of partitions that its weight asks it to lead. */
  readonly leaderShare: number;
  leaders: number;
}

/**
 * Chooses a leader among the candidates of each partition. No node leads more than its share, rounded up, if that is
 * possible. With `isLevelled`, each node first gets its share, rounded down, so that no node is left without work.
 */
export function chooseLeaders<Node extends LeadingNode>(
  candidates: readonly (readonly Node[])[],
  isLevelled: boolean,
): Node[] {
  const leaders: Node[] = [];
  const assignRest = (choose: (replicas: readonly Node[]) => Node | undefined): void => {
    for (const [partition, replicas] of candidates.entries()) {
      const leader = leaders[partition] === undefined ? choose(replicas) : undefined;
      if (leader === undefined) continue;
      leader.leaders++;
      leaders[partition] = leader;
    }
  };
  const below = (limitOf: (node: Node) => number, replicas: readonly Node[]): Node | undefined =>
    replicas.find((node) => node.leaders < limitOf(node)) ?? makeRoom(candidates, leaders, replicas, limitOf);
  if (isLevelled) assignRest((replicas) => below(minLeaders, replicas));
  assignRest((replicas) => below(maxLeaders, replicas) ?? leastLed(replicas));
  return leaders;
}

function minLeaders({ leaderShare }: LeadingNode): number {
  return Math.floor(leaderShare);
}

function maxLeaders({ leaderShare }: LeadingNode): number {
  return Math.ceil(leaderShare);
}

/**
 * Moves leaders along the shortest chain that ends at a node with room. Returns the replica that
 * has room now.
 */
function makeRoom<Node extends LeadingNode>(
  candidates: readonly (readonly Node[])[],
  leaders: Node[],
  replicas: readonly Node[],
  limitOf: (node: Node) => number,
): Node | undefined {
  /** The partition through whose leader a node was reached. */
  const reachedBy = new Map<Node, number>();
  const queue = [...replicas];
  for (const node of queue) {
    for (const [partition, leader] of leaders.entries()) {
      if (leader !== node) continue;
      for (const next of candidates[partition]!) {
        if (reachedBy.has(next) || replicas.includes(next)) continue;
        reachedBy.set(next, partition);
        if (next.leaders === limitOf(next)) {
          queue.push(next);
          continue;
        }
        next.leaders++;
        let to = next;
        for (let via = reachedBy.get(to); via !== undefined; via = reachedBy.get(to)) {
          const from = leaders[via]!;
          leaders[via] = to;
          to = from;
        }
        to.leaders--;
        return to;
      }
    }
  }
  return undefined;
}

function leastLed<Node extends LeadingNode>(replicas: readonly Node[]): Node {
  return replicas.reduce((least, node) => (node.leaders / node.weight < least.leaders / least.weight ? node : least));
}
