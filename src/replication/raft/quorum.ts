import { bugPlanted } from '../../base/mutations.ts';
import type { Configuration } from './configuration.ts';
import type { MemberId } from './entry.ts';

export type VoteResult = 'won' | 'lost' | 'pending';

/** Reused by every quorum calculation, to avoid allocations. */
const scratch: number[] = [];

/**
 * The highest value that a quorum has reached, if each voter has reached `valueOf(voter)`. It gives
 * the commit index from match indexes, and the confirmed round from acknowledged tokens. In a joint
 * configuration it is the lower value of the two halves. 0 without voters.
 */
export function quorumValue(configuration: Configuration, valueOf: (id: MemberId) => number): number {
  if (bugPlanted('raft-learner-counts')) {
    return majorityValue(
      configuration.members.map(({ id }) => id),
      valueOf,
    );
  }
  if (configuration.soleVoter !== undefined) return valueOf(configuration.soleVoter);
  const incoming = majorityValue(configuration.voters, valueOf);
  if (!configuration.joint || bugPlanted('raft-joint-one-majority')) return incoming;
  return Math.min(incoming, majorityValue(configuration.outgoingVoters, valueOf));
}

/** Whether the members for which `holds` says yes are a quorum. */
export function isQuorum(configuration: Configuration, holds: (id: MemberId) => boolean): boolean {
  return quorumValue(configuration, (id) => (holds(id) ? 1 : 0)) === 1;
}

/** The state of an election. `voteOf` is undefined for voters that have not answered. */
export function voteResult(configuration: Configuration, voteOf: (id: MemberId) => boolean | undefined): VoteResult {
  if (isQuorum(configuration, (id) => voteOf(id) === true)) return 'won';
  return isQuorum(configuration, (id) => voteOf(id) !== false) ? 'pending' : 'lost';
}

/** The highest value that more than half of the voters have reached. */
function majorityValue(voters: readonly MemberId[], valueOf: (id: MemberId) => number): number {
  const count = voters.length;
  if (count === 0) return 0;
  for (let i = 0; i < count; i++) {
    // Insertion sort, ascending.
    const value = valueOf(voters[i]!);
    let at = i;
    while (at > 0 && scratch[at - 1]! > value) {
      scratch[at] = scratch[at - 1]!;
      at--;
    }
    scratch[at] = value;
  }
  // With n voters, (n >> 1) + 1 of them have at least the value at this position.
  return scratch[count - (count >> 1) - 1]!;
}
