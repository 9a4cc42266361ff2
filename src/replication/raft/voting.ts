import { bugPlanted } from '../../base/mutations.ts';
import { failpoint } from '../../base/failpoints.ts';
import type { Core } from './core.ts';
import { NO_MEMBER } from './entry.ts';
import { offerTail } from './log-tail.ts';
import type { VoteMessage } from './message.ts';

/**
 * Answers a vote or pre-vote request in any role. Before that, `Raft.step` has entered the term of
 * the candidate, or dropped the request because a leader is heard. A learner answers too, as the
 * candidate may know a newer configuration. Returns whether the request is granted.
 */
export function answerVote(core: Core, message: VoteMessage): boolean {
  const granted = message.term >= core.term && mayGrant(core, message) && isUpToDate(core, message);
  if (granted && !message.pre) {
    core.voteFor(message.from);
    failpoint('raft-vote-given');
    core.resetElectionTimer();
  }
  // A refusal must not carry the term of a pre-vote, which nobody has entered.
  const term = granted ? message.term : Math.max(core.term, message.pre ? message.term - 1 : 0);
  const reply = {
    type: 'vote_reply',
    group: core.group,
    from: core.id,
    to: message.from,
    term,
    pre: message.pre,
    granted,
    clock: core.environment.promisedClock(),
  } as const;
  // A pre-vote promises nothing, so nothing has to be durable.
  if (message.pre) core.send(reply);
  else core.sendWhenDurable(reply);
  if (message.pre && !granted) offerTail(core, message, term);
  return granted;
}

function mayGrant(core: Core, message: VoteMessage): boolean {
  if (message.pre && message.term > core.term) return true;
  if (core.vote === message.from) return true;
  return (core.vote === NO_MEMBER && core.leader === NO_MEMBER) || bugPlanted('raft-vote-twice');
}

/**
 * A member that lost entries also refuses the candidates that it would refuse if it still had them.
 */
function isUpToDate(core: Core, candidate: VoteMessage): boolean {
  const { log, repair } = core;
  if (!reaches(candidate, log.lastTerm, log.lastIndex) && !bugPlanted('raft-vote-shorter-log')) return false;
  return repair === null || reaches(candidate, repair.lastTerm, repair.lastIndex) || bugPlanted('raft-repair-votes');
}

/**
 * Rule vote-for-complete-logs: the candidate's log ends in a later term, or in the same one and is
 * not shorter.
 */
function reaches(candidate: VoteMessage, lastTerm: number, lastIndex: number): boolean {
  return candidate.lastTerm > lastTerm || (candidate.lastTerm === lastTerm && candidate.lastIndex >= lastIndex);
}
