import { bugPlanted } from '../../../base/mutations.js';
import type { GroupHost } from '../../../replication/groups/group-host.js';
import type { Group } from '../../../replication/groups/group.js';
import type { Configuration } from '../../../replication/raft/configuration.js';
import type { MemberId } from '../../../replication/raft/entry.js';
import { FOLLOWS, NOT_CONFIRMED, type Confirmation, type TermQuestion } from './confirm-rpc.js';

/** Whether the two members are a quorum. While the voters change, no pair counts as one. */
export function isPair({ joint, voters }: Configuration, a: MemberId, b: MemberId): boolean {
  return !joint && voters.length <= 3 && a !== b && voters.includes(a) && voters.includes(b);
}

/** Answers the questions of another node. It changes no Raft core, and waits for nothing. */
export function confirmTerms(host: GroupHost, questions: readonly TermQuestion[]): Confirmation {
  // Until no member is missing, this data directory may belong to another member (rule new-directory-new-member).
  const takesPart = host.missingMembers.length === 0;
  let clock = host.now();
  let leadsAny = false;
  const indexes = questions.map((question) => {
    const group = host.groups[question.partition];
    if (group === undefined || !takesPart) return NOT_CONFIRMED;
    leadsAny ||= group.isServing;
    clock = Math.max(clock, group.raft.latestTimestamp);
    return indexOf(group, question);
  });
  if (leadsAny) host.readElsewhere();
  return { clock, indexes };
}

function indexOf({ raft, isServing }: Group, { term, from, to }: TermQuestion): number {
  if (raft.id !== to || raft.repairing) return NOT_CONFIRMED;
  if (bugPlanted('pair-read-any-term')) return isServing ? raft.commitIndex : FOLLOWS;
  if (raft.term !== term) return NOT_CONFIRMED;
  if (raft.leader === from) return FOLLOWS;
  // A leader that serves has committed an entry of its term (rule no-op-before-reads).
  return isServing && isPair(raft.configuration, from, to) ? raft.commitIndex : NOT_CONFIRMED;
}
