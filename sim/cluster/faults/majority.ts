import type { Configuration } from '../../../src/replication/raft/configuration.ts';
import type { MemberId } from '../../../src/replication/raft/entry.ts';
import type { Raft } from '../../../src/replication/raft/raft.ts';
import type { SimCluster } from '../sim-cluster.ts';

/** Whether the other nodes can elect a leader for each group, and so must stay available without the named nodes. */
export function isMajorityWithout({ hosts, groups, isSwitching }: SimCluster, names: readonly string[]): boolean {
  if (isSwitching) return false;
  const up = hosts.flatMap(({ name, running }) => {
    return running?.node.host.groups.length !== groups || names.includes(name) ? [] : [running.node.host.allGroups];
  });
  // An initial member votes only after it has connected to all other initial members.
  if (hosts.some(({ running }) => running !== null && running.node.host.missingMembers.length > 0)) return false;
  // The cluster map has a group too.
  for (let groupId = 0; groupId <= groups; groupId++) {
    const cores = up.map((all) => all[groupId]!).filter(({ isPresent }) => isPresent);
    const voting = votersForTheBest(cores.map(({ raft }) => raft));
    if (cores.length === 0 || !cores.every(({ raft }) => hasMajority(raft.configuration, voting))) return false;
  }
  return true;
}

/**
 * The members that vote for the candidate with the best log. A replica with a damaged log does not
 * stand, and votes only for a candidate that has all that it may have lost. If only an absent node
 * has that, the group has to wait for it.
 */
function votersForTheBest(cores: readonly Raft[]): ReadonlySet<MemberId> {
  const whole = cores.filter(({ repairing, configuration, id }) => !repairing && configuration.voters.includes(id));
  const best = whole.toSorted((a, b) => lastTermOf(a) - lastTermOf(b) || a.lastIndex - b.lastIndex).at(-1);
  const votes = ({ repairing, repairTerm, repairIndex, lastIndex }: Raft, lastTerm: number): boolean =>
    !repairing || (reaches(best, repairTerm, repairIndex) && reaches(best, lastTerm, lastIndex));
  return new Set(cores.filter((core) => votes(core, lastTermOf(core))).map(({ id }) => id));
}

function reaches(core: Raft | undefined, term: number, index: number): boolean {
  if (core === undefined) return false;
  const lastTerm = lastTermOf(core);
  return lastTerm > term || (lastTerm === term && core.lastIndex >= index);
}

function lastTermOf(core: Raft): number {
  return core.termAt(core.lastIndex);
}

function hasMajority({ voters, outgoingVoters, joint }: Configuration, voting: ReadonlySet<MemberId>): boolean {
  return (joint ? [voters, outgoingVoters] : [voters]).every((half) => {
    return half.filter((id) => voting.has(id)).length * 2 > half.length;
  });
}
