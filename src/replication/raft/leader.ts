// A leader decides the order of a group's entries, but it may have been replaced without knowing it. So it concludes
// nothing alone: an entry is *committed* when a quorum has it on disk, and a read is served when a quorum has confirmed
// the term after the read began (a *ReadIndex round*). One `Leader` object exists for one term. `Replicator` sends the
// entries, and this file draws the conclusions from the replies.
//
// Invariants:
// - The leader only appends to its log. Its first entry is a no-op, and earlier terms commit together with that entry.
// - Its own copy of an entry counts towards a quorum only when the copy is durable.
// - No read is answered and no membership change begins before the no-op is committed. One change runs at a time.
// - While a *commit fence* is set, no entry above its revision commits, and no read gets a later timestamp.
// - During a *transfer* the leader accepts no proposals, so that the transferee can catch up with the whole log.
// - A leader that hears from no quorum for an election timeout steps down.

import { assert } from '../../base/assert.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { failpoint } from '../../base/failpoints.ts';
import { preferring } from '../../base/preferring.ts';
import { encodeConfiguration } from './configuration-codec.ts';
import { changedConfiguration, leftConfiguration, type ConfigChange, type Configuration } from './configuration.ts';
import type { Core, Role, Transitions } from './core.ts';
import { entryBytes, MEMBERS_PER_TERM, NO_DATA, NO_MEMBER, type Entry, type MemberId } from './entry.ts';
import type { Message } from './message.ts';
import type { Progress } from './progress.ts';
import { isQuorum, quorumValue } from './quorum.ts';
import { ReadRounds, type WaitingRead } from './read-rounds.ts';
import type { ConfigProposal, ConfigRefusal, ProposalRefusal, TransferRefusal } from './ready.ts';
import { Replicator } from './replicator.ts';

/** A transfer blocks writes. So a damaged leader's pause after a failure doubles, up to this many election timeouts. */
const MAX_DECLINED_TIMEOUTS = 10;

/** Orders the entries of a group during one term. */
export class Leader implements Role {
  readonly name = 'leader';
  /** The highest clock of the quorum that elected it, itself included. */
  readonly electionClock: number;
  readonly replicator: Replicator;
  readonly #core: Core;
  readonly #transitions: Transitions;
  readonly #reads = new ReadRounds();
  /**
   * The voter that replied first to the last heartbeat, if it forms a quorum with this leader. ReadIndex rounds contact
   * only this voter, which saves CPU time on the leader and on the other follower.
   */
  #readPartner: MemberId = NO_MEMBER;
  #heartbeatDue = false;
  #ticksSinceQuorum = 0;
  #ticksSinceCommit = 0;
  #uncommittedBytes = 0;
  /** Members that this term has added. */
  #membersAdded = 0;
  #transferee: MemberId = NO_MEMBER;
  #transferTicks = 0;
  #transfereeTold = false;
  /** The commit fence: entries above this revision do not commit. Infinity if there is no commit fence. */
  #commitFence = Infinity;
  /** The highest timestamp that a read of this term was given. */
  #readClock = 0;
  /** Stored in a field, so that computing the commit index allocates no closure. */
  readonly #matchOf = (id: MemberId): number => {
    if (id !== this.#core.id) return this.replicator.member(id)?.match ?? 0;
    if (bugPlanted('raft-leader-counts-unsynced')) return this.#core.log.lastIndex;
    return this.#core.durability.lastIndex;
  };
  readonly #roundOf = (id: MemberId): number =>
    id === this.#core.id ? Infinity : (this.replicator.member(id)?.readToken ?? 0);

  constructor(core: Core, transitions: Transitions, electionClock: number) {
    this.#core = core;
    this.#transitions = transitions;
    this.electionClock = electionClock;
    this.replicator = new Replicator(core);
    core.leader = core.id;
    core.electionElapsed = 0;
    for (let index = core.commit + 1; index <= core.log.lastIndex; index++) {
      this.#addUncommitted(entryBytes(core.log.entry(index)));
    }
    // Entries of earlier terms commit only together with one of this term (rule
    // commit-in-current-term).
    this.#appendOwn('noop', NO_DATA);
  }

  get transferee(): MemberId {
    return this.#transferee;
  }

  step(message: Message): void {
    const progress = this.replicator.member(message.from);
    if (progress === undefined) {
      // The sender does not know yet that it was removed. Its node can read from another replica.
      if (message.type === 'read') this.#refuseRead(message.from, message.token);
      return;
    }
    progress.silentTicks = 0;
    switch (message.type) {
      case 'append_reply':
        heard(progress, message.clock);
        this.#acknowledged(progress, message.index);
        break;
      case 'append_reject':
        heard(progress, message.clock);
        this.replicator.rejected(progress, message);
        break;
      case 'heartbeat_reply':
        heard(progress, message.clock);
        this.#acknowledged(progress, message.index);
        this.replicator.heartbeatAnswered(progress, message.index);
        if (bugPlanted('raft-read-any-ack')) progress.readToken = this.#reads.newest;
        if (message.token > progress.readToken) progress.readToken = message.token;
        if (this.#readPartner === NO_MEMBER && this.#suitsAsReadPartner(message.from)) this.#readPartner = message.from;
        if (this.#reads.waiting) this.#serveReads();
        break;
      case 'read':
        progress.active = true;
        this.#addRead(message.from, message.token);
        break;
      case 'repair':
        progress.active = true;
        this.#onRepair(progress, message.token);
        break;
      case 'damaged':
        this.#onDamaged(progress);
        break;
      default:
        // Late votes.
        break;
    }
  }

  // --- commit

  #acknowledged(progress: Progress, index: number): void {
    if (this.replicator.acknowledged(progress, index)) this.#maybeCommit();
    if (progress.id === this.#transferee) this.#tellTransferee(false);
  }

  persisted(): void {
    this.#maybeCommit();
    if (!this.#reads.isEmpty) this.#serveReads();
  }

  #maybeCommit(): void {
    const core = this.#core;
    let index = quorumValue(core.configuration, this.#matchOf);
    if (index <= core.commit) return;
    // Rule commit-in-current-term: an entry of an earlier term may be replaced although a majority
    // has it (paper, figure 8).
    if (core.log.term(index) !== core.term && !bugPlanted('raft-commit-old-term')) return;
    if (this.#commitFence < Infinity) {
      index = Math.min(index, this.lastIndexUpTo(this.#commitFence));
      if (index <= core.commit) return;
    }
    if (index === core.log.lastIndex) this.#addUncommitted(-this.#uncommittedBytes);
    else for (let i = core.commit + 1; i <= index; i++) this.#addUncommitted(-entryBytes(core.log.entry(i)));
    core.commitTo(index);
    this.#ticksSinceCommit = 0;
    failpoint('raft-committed');
    this.#reads.committedInTerm(index);
    if (this.#reads.waiting) this.#serveReads();
    this.#finishChange();
  }

  /** See `Raft.setCommitFence`. Earlier terms are already committed, so the commit fence affects only this term. */
  setCommitFence(revision: number): void {
    this.#commitFence = bugPlanted('raft-hold-ignored') ? Infinity : revision;
    this.#maybeCommit();
  }

  /**
   * The last entry at or below `revision`, or the commit index if that is higher. Uses binary search, because every
   * acknowledgement calls this during a commit fence.
   */
  lastIndexUpTo(revision: number): number {
    const { log, commit } = this.#core;
    let low = commit;
    let high = log.lastIndex;
    while (low < high) {
      const middle = low + Math.ceil((high - low) / 2);
      if (log.entry(middle).revision <= revision) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** See `Raft.latestTimestamp`. */
  get latestTimestamp(): number {
    return Math.max(this.#core.log.lastRevision, this.electionClock, this.#readClock);
  }

  /** Ends a committed joint configuration, even if an earlier leader began it. A removed leader then hands over. */
  #finishChange(): void {
    const { membership, configuration, commit, id, committedInTerm } = this.#core;
    if (configuration.soleVoter === id || membership.currentIndex > commit || !committedInTerm) return;
    if (configuration.joint) {
      const inherited = this.#core.log.term(membership.currentIndex) !== this.#core.term;
      if (inherited && bugPlanted('raft-leave-skipped')) return;
      // Tell the leaving members that the change is committed while they are still members.
      this.replicator.flush(true);
      this.#appendConfiguration(leftConfiguration(configuration));
    } else if (!configuration.isVoter(id)) this.#handOver();
  }

  /** A removed leader transfers leadership to the most up-to-date voter. It keeps leading until a voter can. */
  #handOver(): void {
    if (this.#transferee !== NO_MEMBER) return;
    const able = this.#core.configuration.voters.filter((id) => this.#couldDecide(id) && !this.refusesToLead(id));
    const successors = preferring(able, (id) => !this.#core.isSlow(id));
    if (successors.length > 0)
      this.transfer(successors.reduce((a, b) => (this.#matchOf(b) > this.#matchOf(a) ? b : a)));
  }

  /** A committed configuration has removed this leader from the voters. */
  get #isRemoved(): boolean {
    const { membership, configuration, commit, id } = this.#core;
    return membership.currentIndex <= commit && !configuration.isVoter(id);
  }

  // --- proposals

  /** Appends a command, or returns why it can't. */
  propose(revision: number, data: Uint8Array): Entry | ProposalRefusal {
    if (this.#transferee !== NO_MEMBER) return 'transferring';
    if (!this.#core.environment.uncommitted.hasRoom(this.#uncommittedBytes, data.length)) return 'overloaded';
    const entry = this.#core.appendOwn('normal', revision, data);
    this.#addUncommitted(entryBytes(entry));
    return entry;
  }

  #addUncommitted(bytes: number): void {
    this.#uncommittedBytes += bytes;
    this.#core.environment.uncommitted.add(bytes);
  }

  #appendOwn(kind: 'noop' | 'config', data: Uint8Array): Entry {
    const core = this.#core;
    const revision = core.environment.nextRevision(Math.max(core.log.lastRevision, this.electionClock), core.group);
    const entry = core.appendOwn(kind, revision, data);
    this.#addUncommitted(entryBytes(entry));
    return entry;
  }

  #appendConfiguration(configuration: Configuration): Entry {
    const entry = this.#appendOwn('config', encodeConfiguration(configuration));
    failpoint('raft-configuration-appended');
    this.replicator.configurationChanged();
    this.#readPartner = NO_MEMBER;
    if (!configuration.voters.includes(this.#transferee)) this.#transferee = NO_MEMBER;
    return entry;
  }

  /**
   * Starts a change of the configuration that came from the entry at `expectedIndex` (rules
   * joint-consensus, new-directory-new-member and moves-carry-map-epoch).
   */
  proposeConfig(change: ConfigChange, expectedIndex: number): ConfigProposal | ConfigRefusal {
    const { membership, configuration, commit, term, committedInTerm } = this.#core;
    if (this.#transferee !== NO_MEMBER) return 'transferring';
    if (!committedInTerm && !bugPlanted('raft-change-before-own-commit')) return 'not_ready';
    const unsettled = membership.currentIndex > commit || configuration.joint;
    if (unsettled && !bugPlanted('raft-change-in-flight')) return 'change_in_flight';
    if (membership.currentIndex !== expectedIndex) return 'stale_configuration';
    const firstId = term * MEMBERS_PER_TERM + this.#membersAdded + 1;
    const count = change.addLearners?.length ?? 0;
    if (this.#membersAdded + count >= MEMBERS_PER_TERM) return 'invalid_change';
    const joined = configuration.joint && bugPlanted('raft-change-in-flight');
    const next = changedConfiguration(joined ? leftConfiguration(configuration) : configuration, change, firstId);
    if (next === null) return 'invalid_change';
    if (!(change.promote ?? []).every((id) => this.isCaughtUp(id))) return 'not_caught_up';
    // Without a quorum of the new voters, a joint configuration could not even commit the entry that ends it.
    if (next.joint && !isQuorum(leftConfiguration(next), (id) => this.#couldDecide(id))) return 'not_caught_up';
    this.#membersAdded += count;
    return { entry: this.#appendConfiguration(next), added: Array.from({ length: count }, (_, i) => firstId + i) };
  }

  /**
   * Whether the member responds and has nearly the whole log. Both conditions are needed, because in an idle group even
   * a dead member has the whole log.
   */
  isCaughtUp(id: MemberId): boolean {
    const { commit, options } = this.#core;
    const progress = this.replicator.member(id);
    if (progress?.state !== 'replicate' || progress.silentTicks > options.electionTicks) return false;
    // `promotionLag` counts entries, and that many large entries may take long to arrive.
    return !progress.isCatchingUp && progress.match + options.promotionLag >= commit;
  }

  #couldDecide(id: MemberId): boolean {
    return id === this.#core.id || (this.isCaughtUp(id) && !this.isRepairing(id));
  }

  /** Whether the member said recently that its disk lost entries. It would not stand for election. */
  isRepairing(id: MemberId): boolean {
    return (this.replicator.member(id)?.repairTicks ?? 0) > 0;
  }

  // --- damaged rows

  /** Whether no voter with intact rows could take over, even after it has caught up from this leader's log. */
  get lacksIntactVoter(): boolean {
    return !this.replicator.members.some((progress) => this.#isIntactVoter(progress));
  }

  #isIntactVoter({ id, state, silentTicks, damagedUntilTick, declinedUntilTick }: Progress): boolean {
    const { ticks, configuration, options } = this.#core;
    if (ticks < damagedUntilTick || ticks < declinedUntilTick) return false;
    return state !== 'snapshot' && silentTicks <= options.electionTicks && configuration.voters.includes(id);
  }

  /** Whether the member would refuse a transfer, because it has lost entries or rows. */
  refusesToLead(id: MemberId): boolean {
    const { ticks, isDamaged } = this.#core;
    const hasDamagedRows = ticks < (this.replicator.member(id)?.damagedUntilTick ?? 0);
    return this.isRepairing(id) || (hasDamagedRows && !(isDamaged && this.lacksIntactVoter));
  }

  #onDamaged(progress: Progress): void {
    const core = this.#core;
    progress.damagedUntilTick = core.ticks + core.options.electionTicks;
    if (this.#transferee === progress.id && this.refusesToLead(progress.id)) this.#transferee = NO_MEMBER;
  }

  /** A damaged leader hands over to an intact voter. If there is none, all members serve the rows that they can read. */
  #handOverDamaged(): void {
    const { members } = this.replicator;
    const successors = members.filter((progress) => this.#isIntactVoter(progress) && this.#couldDecide(progress.id));
    const healthy = preferring(successors, ({ id }) => !this.#core.isSlow(id));
    // In an idle group, a member that has just failed still has the whole log.
    const [successor] = healthy.toSorted((a, b) => b.match - a.match || a.silentTicks - b.silentTicks);
    if (successor !== undefined) this.transfer(successor.id);
    else if (this.#heartbeatDue && this.lacksIntactVoter) for (const { id } of members) this.#core.sendDamaged(id);
  }

  // --- reads

  readIndex(token: number): boolean {
    this.#addRead(this.#core.id, token);
    return true;
  }

  #addRead(from: MemberId, token: number): void {
    const { environment, commit, committedInTerm } = this.#core;
    const index = committedInTerm || bugPlanted('raft-read-before-own-commit') ? commit : -1;
    // A read must not evaluate expiry above the commit fence. Otherwise it could report a key as expired that a
    // snapshot read at the fenced timestamp still returns.
    const clock = Math.max(Math.min(environment.clock(), this.#commitFence), this.#readClock, this.electionClock);
    if (clock > this.#readClock) this.#readClock = clock;
    environment.raiseClock(clock);
    let durableAt = 0;
    if (clock > environment.durableClock()) {
      this.#core.requestClockBound(clock);
      durableAt = this.#core.savePoint();
    }
    if (index >= 0 && this.#isQuorumWith(from)) {
      this.#reads.addConfirmed({ round: 0, from, token, clock, durableAt, index });
    } else {
      this.#reads.add({ round: environment.readToken(), from, token, clock, durableAt, index });
    }
    this.#serveReads();
  }

  #refuseRead(from: MemberId, token: number): void {
    this.#answerRead({ round: 0, from, token, clock: 0, durableAt: 0, index: 0 }, true);
  }

  /**
   * Whether this leader and the member form a quorum, as two of three voters do. The member's read then needs no round:
   * both were still in this term when the read began, so no later leader existed.
   */
  #isQuorumWith(from: MemberId): boolean {
    const { id, configuration } = this.#core;
    if (from === id) return false;
    return bugPlanted('raft-read-any-asker') || isQuorum(configuration, (voter) => voter === id || voter === from);
  }

  /** A member with a slow disk replies to a plain heartbeat at once, but a round waits for its clock bound. */
  #suitsAsReadPartner(id: MemberId): boolean {
    return this.#isQuorumWith(id) && !this.#core.isSlow(id);
  }

  #serveReads(): void {
    const core = this.#core;
    const confirmed = bugPlanted('raft-read-without-round') ? Infinity : quorumValue(core.configuration, this.#roundOf);
    const completed = core.durability.completedSequence;
    for (;;) {
      const read = this.#reads.take(confirmed, completed);
      if (read === undefined) return;
      // Without a round, only the requesting member bounds its clock, and only after it receives the reply.
      if (read.round > 0 && read.clock > core.confirmedClock) core.confirmedClock = read.clock;
      this.#answerRead(read, false);
    }
  }

  #answerRead({ from, token, index, clock }: WaitingRead, refused: boolean): void {
    const { id, group, term } = this.#core;
    if (from !== id) {
      this.#core.send({
        type: 'read_reply',
        group,
        from: id,
        to: from,
        term,
        token,
        refused,
        index: Math.max(index, 0),
        clock,
      });
    } else if (refused) (this.#core.refusedReads ??= []).push(token);
    else (this.#core.reads ??= []).push({ token, index, clock });
  }

  // --- transfer

  /**
   * Tells `to` to stand for election once it has the whole log. Takes no proposals until another
   * member leads or an election timeout has passed.
   */
  transfer(to: MemberId): TransferRefusal | null {
    if (this.#transferee !== NO_MEMBER) return 'transferring';
    if (to === this.#core.id || !this.#core.configuration.voters.includes(to)) return 'not_a_voter';
    if (this.refusesToLead(to)) return 'repairing';
    this.#transferee = to;
    this.#transferTicks = 0;
    this.#transfereeTold = false;
    this.#tellTransferee(true);
    return null;
  }

  /** A removed leader keeps its transfer, because it steps down when the transfer times out. */
  abortTransfer(): void {
    if (!this.#isRemoved) this.#transferee = NO_MEMBER;
  }

  #tellTransferee(again: boolean): void {
    const progress = this.replicator.member(this.#transferee);
    // `timeout_now` is sent once the target has the whole log, and again on ticks in case it was lost.
    if (progress === undefined || progress.match < this.#core.log.lastIndex) return;
    if (this.#isRemoved) this.#stepDown();
    else if (again || !this.#transfereeTold) this.#sendTimeoutNow(this.#transferee);
    this.#transfereeTold = true;
  }

  /** Steps down without waiting for the next leader, which sends nothing to a removed member. */
  #stepDown(): void {
    // The other members should know what is committed.
    this.flush();
    if (this.#matchOf(this.#transferee) === this.#core.log.lastIndex) this.#sendTimeoutNow(this.#transferee);
    this.#transferee = NO_MEMBER;
    this.#transitions.becomeFollower(this.#core.term, NO_MEMBER);
  }

  /**
   * Replies with the last index, which bounds what the member can have acknowledged in this term (see `Repair`). The
   * member cannot lead until its repair ends.
   */
  #onRepair(progress: Progress, token: number): void {
    const { id, group, term, log, options } = this.#core;
    progress.repairTicks = options.electionTicks;
    if (this.#transferee === progress.id) this.#transferee = NO_MEMBER;
    this.#core.send({
      type: 'repair_reply',
      group,
      from: id,
      to: progress.id,
      term,
      token,
      lastIndex: log.lastIndex,
    });
  }

  #sendTimeoutNow(to: MemberId): void {
    const { group, id, term } = this.#core;
    this.#core.send({ type: 'timeout_now', group, from: id, to, term });
    failpoint('raft-transferee-told');
  }

  // --- time

  tick(): void {
    const { options } = this.#core;
    this.#ticksSinceCommit++;
    // All groups of the node send heartbeats in the same tick, so that these share frames.
    if (this.#core.ticks % options.heartbeatTicks === 0 && !this.#skipsHeartbeat()) {
      this.#heartbeatDue = true;
      this.#core.changed = true;
    }
    this.replicator.tick();
    if (++this.#ticksSinceQuorum >= options.electionTicks && !this.#checkQuorum()) return;
    if (this.#transferee !== NO_MEMBER) this.#transferTick();
    else if (this.#isRemoved) this.#handOver();
  }

  /**
   * Heartbeats are most of the work of an idle node. They also repeat lost messages, so a leader sends fewer only while
   * nothing is in progress, and all members are near, healthy and up to date.
   */
  #skipsHeartbeat(): boolean {
    const core = this.#core;
    const { electionTicks, heartbeatTicks, idleHeartbeatTicks = heartbeatTicks } = core.options;
    const phase = core.ticks % idleHeartbeatTicks;
    if (phase === 0 || this.#ticksSinceCommit < electionTicks || core.commit < core.log.lastIndex) return false;
    if (this.#reads.waiting || this.#transferee !== NO_MEMBER || core.isDamaged) return false;
    if (core.environment.hasSlowLinks?.() === true) return false;
    return this.replicator.members.every(({ id, state, match, silentTicks }) => {
      const hasReplied = silentTicks < phase;
      return hasReplied && state === 'replicate' && match === core.commit && !core.isSlow(id);
    });
  }

  #transferTick(): void {
    if (++this.#transferTicks >= this.#core.options.electionTicks && !bugPlanted('raft-transfer-never-ends')) {
      const { isDamaged, ticks, options } = this.#core;
      const declined = isDamaged ? this.replicator.member(this.#transferee) : undefined;
      if (declined !== undefined) {
        const timeouts = Math.min(2 ** ++declined.declinedTransfers, MAX_DECLINED_TIMEOUTS);
        declined.declinedUntilTick = ticks + timeouts * options.electionTicks;
      }
      if (this.#isRemoved) this.#stepDown();
      this.#transferee = NO_MEMBER;
    } else if (this.#heartbeatDue) this.#tellTransferee(true);
  }

  /** Rule pre-vote-and-check-quorum: steps down and returns false if no quorum has answered. */
  #checkQuorum(): boolean {
    const core = this.#core;
    this.#ticksSinceQuorum = 0;
    const { replicator } = this;
    const held = isQuorum(core.configuration, (id) => id === core.id || replicator.member(id)?.active === true);
    for (const progress of replicator.members) progress.active = false;
    if (held || bugPlanted('raft-check-quorum-skipped')) return true;
    this.#transitions.becomeFollower(core.term, NO_MEMBER);
    return false;
  }

  /** Messages to this member were lost. */
  unreachable(id: MemberId): void {
    this.replicator.unreachable(id);
    // Other voters must confirm the rounds that wait for this member.
    if (id === this.#readPartner) this.#heartbeatDue = true;
  }

  flush(): void {
    // A removed leader hands over anyway, and would step down in the middle of this call.
    if (this.#core.isDamaged && !this.#isRemoved) this.#handOverDamaged();
    if (this.#heartbeatDue) {
      // A voter that does not answer rounds delays them only until this heartbeat.
      this.#readPartner = NO_MEMBER;
      this.#sendHeartbeats();
    } else if (this.#reads.newest > this.#reads.sent && this.#reads.waiting) this.#sendRound();
    this.#heartbeatDue = false;
    this.replicator.flush(this.#transferee !== NO_MEMBER);
  }

  #sendHeartbeats(): void {
    const token = this.#nextRound();
    for (const { id: to } of this.replicator.members) this.#sendHeartbeat(to, token);
  }

  #sendRound(): void {
    const token = this.#nextRound();
    // Over slow links the first reply may be that of the farthest voter to an earlier heartbeat.
    const asksAll = this.#core.environment.hasSlowLinks?.() === true && !bugPlanted('latency-round-asks-far-voter');
    if (this.#readPartner !== NO_MEMBER && !asksAll) {
      this.#sendHeartbeat(this.#readPartner, token);
      return;
    }
    const { configuration } = this.#core;
    for (const { id: to } of this.replicator.members) if (configuration.isVoter(to)) this.#sendHeartbeat(to, token);
  }

  /** The round that the next heartbeats ask for, or 0. */
  #nextRound(): number {
    if (!this.#reads.waiting) return 0;
    this.#reads.sent = this.#reads.newest;
    return this.#reads.newest;
  }

  #sendHeartbeat(to: MemberId, token: number): void {
    const { group, id, term, commit, environment, confirmedClock } = this.#core;
    const clock = token > 0 ? environment.clock() : 0;
    this.#core.send({ type: 'heartbeat', group, from: id, to, term, commit, token, clock, confirmedClock });
  }

  leave(): void {
    failpoint('raft-leader-deposed');
    this.#addUncommitted(-this.#uncommittedBytes);
    // The host would send these snapshots under the new term, as if this member led it.
    this.#core.snapshotsTo = null;
    for (let read = this.#reads.takeAny(); read !== undefined; read = this.#reads.takeAny()) {
      this.#answerRead(read, true);
    }
    assert(this.#core.leader === this.#core.id, 'a leader knows itself');
  }
}

function heard(progress: Progress, clock: number): void {
  progress.active = true;
  progress.clock = clock;
}
