import { byZone } from './zones.ts';

/**
 * The nodes that vote in a group over several zones: the largest odd set of at most `most` nodes in
 * which no zone has a majority (rule no-zone-has-a-majority). The zones take turns, the leader zone
 * first, and within a zone the earlier nodes come first.
 *
 * There is no such set in fewer than three zones. Then the result has as many nodes as it may. If
 * that number is even, the last one is not made a voter: see `wantedVoters`.
 */
export function chooseVoters<Node extends { readonly zone?: string }>(
  nodes: readonly Node[],
  most: number,
  leaderZone: string | undefined,
): Node[] {
  const leaderFirst = [...nodes.filter(({ zone }) => zone === leaderZone), ...nodes];
  const zones = [...byZone([...new Set(leaderFirst)]).values()];
  const inTurns = zones
    .flatMap((ofZone) => ofZone.map((node, turn) => ({ node, turn })))
    .sort((a, b) => a.turn - b.turn)
    .slice(0, most);
  // The last node of a set is in its fullest zone, which has `turn + 1` nodes of the set.
  const last = inTurns.findLastIndex(({ turn }, i) => i % 2 === 0 && 2 * (turn + 1) <= i);
  return inTurns.slice(0, last < 0 ? most : last + 1).map(({ node }) => node);
}

/** The highest odd number up to `count`. */
export function oddCount(count: number): number {
  return count % 2 === 0 ? count - 1 : count;
}
