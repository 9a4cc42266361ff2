import type { Configuration } from '../../src/replication/raft/configuration.ts';
import type { MemberId } from '../../src/replication/raft/entry.ts';

/** A replica that can do its work. */
export interface WorkingReplica {
  readonly node: string;
  readonly id: MemberId;
  /** The members of the group, as this replica knows them. */
  readonly configuration: Configuration;
  /** Since when it works and knows these members. */
  readonly sinceMs: number;
}

export interface SteadyMajority {
  readonly nodes: readonly string[];
  /** Since when all of them work and can talk to each other. */
  readonly sinceMs: number;
}

/**
 * The replicas that have been able to elect a leader among themselves for the longest time. Each of
 * them knows the others as a quorum of the group. `linkSinceMs` tells since when two nodes can talk
 * in both directions. The node `needed` must be one of them. Null if nobody can elect a leader.
 */
export function steadyMajority(
  replicas: readonly WorkingReplica[],
  linkSinceMs: (a: string, b: string) => number,
  needed: string | null = null,
): SteadyMajority | null {
  let best: SteadyMajority | null = null;
  // Groups have few replicas, so all sets of them can be tried.
  for (let set = 1; set < 1 << replicas.length; set++) {
    const chosen = replicas.filter((_, i) => (set & (1 << i)) !== 0);
    if (needed !== null && !chosen.some(({ node }) => node === needed)) continue;
    const ids = new Set(chosen.map(({ id }) => id));
    if (!chosen.every(({ configuration }) => canDecide(configuration, ids))) continue;
    const sinceMs = sinceAll(chosen, linkSinceMs);
    if (sinceMs < (best?.sinceMs ?? Infinity)) best = { nodes: chosen.map(({ node }) => node), sinceMs };
  }
  return best;
}

function sinceAll(replicas: readonly WorkingReplica[], linkSinceMs: (a: string, b: string) => number): number {
  let latestMs = 0;
  for (const [i, { node, sinceMs }] of replicas.entries()) {
    latestMs = Math.max(latestMs, sinceMs);
    for (const other of replicas.slice(i + 1)) latestMs = Math.max(latestMs, linkSinceMs(node, other.node));
  }
  return latestMs;
}

/** Does not use the product's own quorum code, as tests plant bugs there. */
function canDecide({ voters, outgoingVoters, joint }: Configuration, ids: ReadonlySet<MemberId>): boolean {
  const isMajority = (half: readonly MemberId[]): boolean => half.filter((id) => ids.has(id)).length * 2 > half.length;
  return isMajority(voters) && (!joint || isMajority(outgoingVoters));
}
