import { bugPlanted } from '../../base/mutations.ts';
import type { Core, Role, Transitions } from './core.ts';
import { NO_MEMBER, type MemberId } from './entry.ts';
import { takeTail } from './log-tail.ts';
import type { Message, VoteReply } from './message.ts';
import { voteResult } from './quorum.ts';

/**
 * Campaigns for leadership. A pre-vote (thesis 9.6) first checks whether the candidate would win, without changing any
 * member's state. Only then does the candidate start a new term.
 */
export class Candidate implements Role {
  readonly name: 'pre_candidate' | 'candidate';
  readonly #core: Core;
  readonly #transitions: Transitions;
  readonly #pre: boolean;
  readonly #votes = new Map<MemberId, boolean>();
  /** The highest clock among the votes. */
  #clock = 0;
  /** The number of the disk write that persists this candidate's vote for itself. */
  readonly #ownVoteAt: number;

  /** Unless `pre` is set, the core has already entered the new term and voted for itself. */
  constructor(core: Core, transitions: Transitions, pre: boolean, transfer: boolean) {
    this.name = pre ? 'pre_candidate' : 'candidate';
    this.#core = core;
    this.#transitions = transitions;
    this.#pre = pre;
    this.#ownVoteAt = core.savePoint();
    core.leader = NO_MEMBER;
    core.resetElectionTimer();
    if (pre) this.#votes.set(core.id, true);
    const { voters, outgoingVoters } = core.configuration;
    for (const id of new Set([...voters, ...outgoingVoters])) if (id !== core.id) this.#ask(id, transfer);
  }

  #ask(to: MemberId, transfer: boolean): void {
    const { group, id, term, log } = this.#core;
    const request = {
      type: 'vote',
      group,
      from: id,
      to,
      term: this.#pre ? term + 1 : term,
      pre: this.#pre,
      transfer,
      lastIndex: log.lastIndex,
      lastTerm: log.lastTerm,
    } as const;
    // Term and log must be durable before the request is sent. Otherwise this node could crash, campaign again in the
    // same term with a shorter log, and count votes that were granted for the longer log.
    if (this.#pre) this.#core.send(request);
    else this.#core.sendWhenDurable(request);
  }

  step(message: Message): void {
    if (message.type === 'vote_reply' && message.pre === this.#pre) this.#onVote(message);
    if (message.type !== 'tail' || !this.#pre || !takeTail(this.#core, message)) return;
    // Ask again with the longer log, unless a configuration in it removes this member.
    if (this.#core.mayStand) this.#transitions.becomeCandidate(true, false);
    else this.#transitions.becomeFollower(this.#core.term, NO_MEMBER);
  }

  /** Another pre-candidate has asked this one. If both went on, they would split the vote (rule rivals-give-way). */
  meetRival(rival: MemberId, isGranted: boolean): void {
    const { id, group, term } = this.#core;
    // The groups alternate, so that one survivor does not win them all.
    const isPreferred = group % 2 === 1 ? rival < id : rival > id;
    if (isGranted && isPreferred && !bugPlanted('latency-rivals-both-stand'))
      this.#transitions.becomeFollower(term, NO_MEMBER);
    // The rival may have ignored the first request, while it still heard the leader.
    else if (!(isGranted || this.#votes.has(rival))) this.#ask(rival, false);
  }

  #onVote({ from, granted, clock, term }: VoteReply): void {
    if (granted && term !== this.#core.term + (this.#pre ? 1 : 0)) return;
    if (!this.#votes.has(from)) this.#votes.set(from, granted);
    if (granted && clock > this.#clock) this.#clock = clock;
    this.#count();
  }

  #count(): void {
    const core = this.#core;
    const result = voteResult(core.configuration, (id) => this.#votes.get(id));
    if (result === 'lost') this.#transitions.becomeFollower(core.term, NO_MEMBER);
    if (result !== 'won') return;
    if (this.#pre) this.#transitions.becomeCandidate(false, false);
    else this.#transitions.becomeLeader(Math.max(this.#clock, core.environment.promisedClock()));
  }

  persisted(): void {
    const core = this.#core;
    if (this.#pre || this.#votes.has(core.id) || core.durability.completedSequence < this.#ownVoteAt) return;
    this.#votes.set(core.id, true);
    this.#count();
  }

  tick(): void {
    this.#core.electionElapsed++;
    if (this.#core.isElectionDue) this.#transitions.becomeCandidate(true, false);
  }

  readIndex(): boolean {
    return false;
  }

  flush(): void {}

  leave(): void {}
}
