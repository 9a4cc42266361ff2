// Replicas of a partition must agree on one order of writes, although nodes crash and messages are
// lost. This is Raft consensus: leader election with pre-vote, log replication, ReadIndex for
// linearizable reads, and changes of membership. It is a deterministic state machine that turns
// messages and ticks into a `Ready` value. The host does all I/O, so the simulator can replay any
// run.

import { AssertionFailure } from '../../base/assert.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { failpoint } from '../../base/failpoints.ts';
import { Candidate } from './candidate.ts';
import type { ConfigChange, Configuration } from './configuration.ts';
import { Core, type Transitions } from './core.ts';
import { NO_MEMBER, type Entry, type MemberId } from './entry.ts';
import { Follower } from './follower.ts';
import { Leader } from './leader.ts';
import type { ConfigurationAt } from './membership.ts';
import type { Message } from './message.ts';
import {
  DEFAULT_RAFT_OPTIONS,
  type HardState,
  type RaftEnvironment,
  type RaftOptions,
  type RaftStart,
} from './options.ts';
import type {
  ConfigProposal,
  ConfigRefusal,
  ProposalRefusal,
  Ready,
  RoleName,
  SoftState,
  TransferRefusal,
} from './ready.ts';
import type { ProgressState } from './progress.ts';
import { answerVote } from './voting.ts';

/** What a leader knows of another member. */
export interface MemberProgress {
  readonly id: MemberId;
  readonly nodeId: string;
  readonly state: ProgressState;
  readonly match: number;
  /** The newest entries, which wait for the next batch to this member: see `Pacing`. */
  readonly deferredEntries: number;
  readonly caughtUp: boolean;
  readonly isReceivingSnapshot: boolean;
  /** Its snapshot waits for a free stream. */
  readonly isSnapshotQueued: boolean;
  /** The member said recently that its disk lost entries or rows. It would refuse a transfer of leadership. */
  readonly repairing: boolean;
  /** Its wall clock in its last answer of this term, or 0. */
  readonly clock: number;
  /** Ticks since its last message, or since the leader was elected. */
  readonly silentTicks: number;
}

const NOTHING: readonly never[] = [];

/**
 * One replica of one Raft group: a state machine without I/O, promises, clock or randomness of its own. README.md says
 * how a host drives it. This class handles terms and changes of role. The roles are in `leader.ts`, `follower.ts` and
 * `candidate.ts`.
 */
export class Raft implements Transitions {
  readonly #core: Core;
  #role: Follower | Candidate | Leader;
  #shown: SoftState;
  #electionsStood = 0;
  #electionsWon = 0;

  constructor(start: RaftStart, environment: RaftEnvironment, options: RaftOptions = DEFAULT_RAFT_OPTIONS) {
    this.#core = new Core(start, environment, options);
    this.#core.resetElectionTimer();
    this.#role = new Follower(this.#core, this);
    this.#shown = { role: 'follower', leader: NO_MEMBER, term: this.#core.term };
  }

  // --- inputs

  /** Takes a message from the transport. Drops it if it is for another group or member, or its own. */
  step(message: Message): void {
    const core = this.#core;
    // Read each field only once: messages have many shapes, which makes property access slow in V8.
    const { type, from, term } = message;
    if (message.group !== core.group || message.to !== core.id || from === core.id) return;
    core.changed = true;
    if (term > core.term) {
      if (!this.#onLaterTerm(message)) return;
    } else if (term < core.term && !(bugPlanted('raft-old-term-accepted') && type !== 'vote')) {
      this.#answerEarlierTerm(message);
      return;
    }
    if (type === 'vote') {
      const isGranted = answerVote(core, message);
      if (message.pre && this.#role.name === 'pre_candidate') this.#role.meetRival(from, isGranted);
      return;
    }
    if (type === 'snapshot') this.#meetSnapshotSender(from);
    else if (isFromLeader(type)) this.#onLeader(from);
    this.#role.step(message);
  }

  /**
   * A fixed interval of time has passed. After a pause of the process: read the sockets first, then
   * tick once (rule sockets-before-timers).
   */
  tick(): void {
    this.#core.ticks++;
    this.#role.tick();
  }

  /** Asks for pre-votes now, if this member knows no leader and no election of its own is under way. */
  campaign(): void {
    const { leader, mayStand, isDamaged } = this.#core;
    if (leader === NO_MEMBER && this.role !== 'candidate' && mayStand && !isDamaged) this.becomeCandidate(true, false);
  }

  /**
   * The leader seems to be gone, so this follower does not wait for its election timeout. A wrong suspicion is harmless,
   * because voters that still hear the leader ignore the campaign (rule pre-vote-and-check-quorum).
   */
  suspectLeader(): void {
    if (this.#role.name !== 'follower') return;
    this.#role.forgetLeader();
    if (!this.#core.isSlow(this.id)) this.campaign();
  }

  /**
   * Appends a command on a leader. `revision` must be above `lastRevision`. The core keeps a
   * reference to `data`, which must not change until it is released. Nothing is sent before
   * `ready()`.
   */
  propose(revision: number, data: Uint8Array): Entry | ProposalRefusal {
    return this.#role.name === 'leader' ? this.#role.propose(revision, data) : 'not_leader';
  }

  /** `expectedIndex`: the `configurationIndex` that the caller has seen. */
  proposeConfig(change: ConfigChange, expectedIndex: number): ConfigProposal | ConfigRefusal {
    return this.#role.name === 'leader' ? this.#role.proposeConfig(change, expectedIndex) : 'not_leader';
  }

  /**
   * Asks for a linearizable read. False if no leader is known. Otherwise `token` comes back once,
   * in `reads` or `refusedReads`. A data directory must never use a token twice.
   */
  readIndex(token: number): boolean {
    this.#core.changed = true;
    return this.#role.readIndex(token);
  }

  /**
   * Keeps this leader from committing entries above `revision`, and from giving reads a later timestamp. This commit
   * fence lasts until the next call or the end of the term; Infinity ends it. `revision` must be at least
   * `latestTimestamp`, or the revision of the current commit fence. False unless an entry of this term is committed.
   */
  setCommitFence(revision: number): boolean {
    const core = this.#core;
    if (this.#role.name !== 'leader' || !core.committedInTerm) return false;
    const { commit } = core;
    this.#role.setCommitFence(revision);
    if (core.commit > commit) core.changed = true;
    return true;
  }

  transferLeadership(to: MemberId): TransferRefusal | null {
    this.#core.changed = true;
    return this.#role.name === 'leader' ? this.#role.transfer(to) : 'not_leader';
  }

  /** Ends a transfer before its timeout, because the transferee will not campaign. */
  abortTransfer(): void {
    if (this.#role.name === 'leader') this.#role.abortTransfer();
  }

  /** All writes up to `sequence` are durable. */
  persisted(sequence: number): void {
    const core = this.#core;
    core.changed = true;
    core.durability.completed(sequence);
    core.durability.release(core);
    this.#role.persisted();
  }

  /** The state machine holds everything up to `index`. */
  applied(index: number): void {
    const core = this.#core;
    if (!(index <= core.committedHandedOut)) throw new AssertionFailure(`entry ${index} was handed out to be applied`);
    if (index <= core.applied) return;
    core.applied = index;
    core.membership.forgetBelow(index);
    // In a group with one member nobody else needs the entries.
    const isShared = core.configuration.members.length > 1;
    core.log.releaseToBudget(index, isShared ? core.options.maxBytesInMemory : 0);
  }

  /** The entries up to `index`, which are applied or covered by a snapshot, are no longer on disk. */
  compact(index: number): void {
    const { applied, log } = this.#core;
    // While a snapshot is being installed, the log already starts above the applied index.
    if (index <= log.baseIndex) return;
    if (!(index <= applied))
      throw new AssertionFailure(`only applied entries are compacted: ${index}, applied ${applied}`);
    log.compactTo(index);
  }

  /** Answers a load request. `null` if the entries are compacted by now. */
  entriesLoaded(follower: MemberId, from: number, entries: readonly Entry[] | null): void {
    this.#core.changed = true;
    if (this.#role.name === 'leader') this.#role.replicator.loaded(follower, from, entries);
  }

  /** Messages to this member were lost, or its connection is down. */
  reportUnreachable(id: MemberId): void {
    this.#core.changed = true;
    if (this.#role.name === 'leader') this.#role.unreachable(id);
  }

  /** A snapshot of the state at `index` is on its way to this member. */
  snapshotBegun(id: MemberId, index: number): void {
    const progress = this.#role.name === 'leader' ? this.#role.replicator.member(id) : undefined;
    if (progress?.state !== 'snapshot') return;
    progress.snapshotIndex = index;
    progress.retryTicks = 0;
  }

  /** Whether this member leads, and member `id` needs a snapshot that has not begun. */
  awaitsSnapshot(id: MemberId): boolean {
    const progress = this.#role.name === 'leader' ? this.#role.replicator.member(id) : undefined;
    return progress?.state === 'snapshot' && progress.snapshotIndex === 0;
  }

  /** Whether this member leads, and member `id` waits for the snapshot at `index` that has begun. */
  expectsSnapshot(id: MemberId, index: number): boolean {
    const progress = this.#role.name === 'leader' ? this.#role.replicator.member(id) : undefined;
    return progress?.state === 'snapshot' && progress.snapshotIndex === index;
  }

  /** Whether this member leads, and copies its replica to another member. A new leader would start again. */
  get isCopying(): boolean {
    return this.#role.name === 'leader' && this.#role.replicator.isCopying;
  }

  /** On a leader: as `Replicator.neededAbove`. */
  get neededAbove(): number {
    return this.#role.name === 'leader' ? this.#role.replicator.neededAbove : Infinity;
  }

  /**
   * A snapshot stream to a member of `snapshotsTo` has succeeded or failed. The core asks for
   * another one if the member shows no progress within an election timeout; this wait grows with
   * each snapshot that the member does not take. `wasBegun` is false if the host had no room for
   * the stream.
   */
  reportSnapshot(id: MemberId, wasBegun = true): void {
    this.#core.changed = true;
    if (this.#role.name === 'leader') this.#role.replicator.snapshotReported(id, wasBegun);
  }

  /** Some rows of the state machine have become unreadable, or all are readable again. */
  reportDamage(isDamaged: boolean): void {
    this.#core.isDamaged = isDamaged;
    this.#core.changed = true;
  }

  // --- output

  /** Whether `ready()` may return something. */
  get hasReady(): boolean {
    return this.#core.changed;
  }

  /** Whether deferred messages are waiting. `ready()` returns them after `Pacing.defers` is cleared. */
  get hasDeferred(): boolean {
    return this.#role.name === 'leader' && this.#role.replicator.hasDeferred;
  }

  /** What the host must do next. Each item is returned once. */
  ready(): Ready {
    const core = this.#core;
    core.changed = false;
    this.#role.flush();
    const ready = {
      messages: core.takeMessages() ?? NOTHING,
      persist: core.takePersist(),
      committed: core.takeCommitted(),
      reads: core.reads ?? NOTHING,
      refusedReads: core.refusedReads ?? NOTHING,
      loads: core.loads ?? NOTHING,
      snapshotsTo: core.snapshotsTo ?? NOTHING,
      snapshotVerdicts: core.snapshotVerdicts ?? NOTHING,
      softState: this.#takeSoftState(),
    };
    core.reads = null;
    core.refusedReads = null;
    core.loads = null;
    core.snapshotsTo = null;
    core.snapshotVerdicts = null;
    return ready;
  }

  #takeSoftState(): SoftState | null {
    const { leader, term } = this.#core;
    const role = this.#role.name;
    const shown = this.#shown;
    if (shown.role === role && shown.leader === leader && shown.term === term) return null;
    this.#shown = { role, leader, term };
    return this.#shown;
  }

  // --- views

  get id(): MemberId {
    return this.#core.id;
  }

  get role(): RoleName {
    return this.#role.name;
  }

  get term(): number {
    return this.#core.term;
  }

  get leader(): MemberId {
    return this.#core.leader;
  }

  /** The number of times that this member has campaigned since startup, not counting pre-votes. */
  get electionsStood(): number {
    return this.#electionsStood;
  }

  get electionsWon(): number {
    return this.#electionsWon;
  }

  get hardState(): HardState {
    return { term: this.#core.term, vote: this.#core.vote, commit: this.#core.commit };
  }

  get commitIndex(): number {
    return this.#core.commit;
  }

  get appliedIndex(): number {
    return this.#core.applied;
  }

  get durableIndex(): number {
    return this.#core.durability.lastIndex;
  }

  get lastIndex(): number {
    return this.#core.log.lastIndex;
  }

  get lastRevision(): number {
    return this.#core.log.lastRevision;
  }

  /** The last compacted index. */
  get baseIndex(): number {
    return this.#core.log.baseIndex;
  }

  /** The first index whose entry is in memory, or the next index if none is. Earlier ones are only on disk. */
  get memoryFirst(): number {
    return this.#core.log.memoryFirst;
  }

  get bytesInMemory(): number {
    return this.#core.log.bytesInMemory;
  }

  /** -1 outside of the log. */
  termAt(index: number): number {
    return this.#core.log.term(index);
  }

  /** An entry above the applied index, or one that was not released yet. */
  entry(index: number): Entry {
    return this.#core.log.entry(index);
  }

  get configuration(): Configuration {
    return this.#core.configuration;
  }

  /** The index of the entry that the configuration in force comes from. */
  get configurationIndex(): number {
    return this.#core.membership.currentIndex;
  }

  /** Returns the configuration for the metadata of a snapshot at `index`, which is at least the applied index. */
  configurationAt(index: number): ConfigurationAt | undefined {
    return this.#core.membership.at(index);
  }

  /**
   * Whether this leader has committed an entry of its own term. Once that entry is applied, the state includes every
   * write that earlier leaders acknowledged.
   */
  get committedInTerm(): boolean {
    return this.#role.name === 'leader' && this.#core.committedInTerm;
  }

  get isSoleVoter(): boolean {
    const { configuration, id } = this.#core;
    return configuration.soleVoter === id;
  }

  /** On a leader: new revisions must be above this. 0 otherwise. */
  get electionClock(): number {
    return this.#role.name === 'leader' ? this.#role.electionClock : 0;
  }

  /** On a leader: no entry of the log and no read of this group has a later timestamp. 0 otherwise. */
  get latestTimestamp(): number {
    return this.#role.name === 'leader' ? this.#role.latestTimestamp : 0;
  }

  /** On a leader: no entry after this index has a revision at or below `revision`. */
  indexToCommit(revision: number): number {
    return this.#role.name === 'leader' ? this.#role.lastIndexUpTo(revision) : this.#core.log.lastIndex;
  }

  /** The highest timestamp that a quorum is known to have confirmed. */
  get confirmedClock(): number {
    return this.#core.confirmedClock;
  }

  /** The member that leadership is being handed to. */
  get transferee(): MemberId {
    return this.#role.name === 'leader' ? this.#role.transferee : NO_MEMBER;
  }

  /** Whether this member lost entries to corruption and has not recovered them yet. See `RepairBound`. */
  get repairing(): boolean {
    return this.#core.repair !== null;
  }

  get isDamaged(): boolean {
    return this.#core.isDamaged;
  }

  /** Whether this member is damaged, and leaves requests to other members. False if no intact voter is available. */
  get isWithdrawn(): boolean {
    if (!this.#core.isDamaged) return false;
    return this.#role instanceof Candidate || !this.#role.lacksIntactVoter;
  }

  /** An upper bound on the last index before the damage. 0 if the log is intact. */
  get repairIndex(): number {
    return this.#core.repair?.lastIndex ?? 0;
  }

  get repairTerm(): number {
    return this.#core.repair?.lastTerm ?? 0;
  }

  /** On a leader: every other member; else empty. */
  get progress(): readonly MemberProgress[] {
    const role = this.#role;
    if (role.name !== 'leader') return NOTHING;
    return role.replicator.members.map(
      ({ id, nodeId, state, match, deferredEntries, clock, silentTicks, isCopying, isSnapshotQueued }) => ({
        id,
        nodeId,
        state,
        match,
        deferredEntries,
        clock,
        silentTicks,
        caughtUp: role.isCaughtUp(id),
        isReceivingSnapshot: state === 'snapshot' && isCopying,
        isSnapshotQueued,
        repairing: role.refusesToLead(id),
      }),
    );
  }

  // --- terms and roles

  becomeFollower(term: number, leader: MemberId): void {
    const core = this.#core;
    core.changed = true;
    const sameOffice = this.#role.name === 'follower' && term === core.term;
    if (!sameOffice) {
      this.#role.leave();
      // Stepping down resets the election timer. A follower that only learns of a later term keeps its timer.
      if (this.#role.name !== 'follower') core.resetElectionTimer();
      if (term > core.term) core.enterTerm(term, NO_MEMBER);
      this.#role = new Follower(core, this);
    }
    core.leader = leader;
  }

  becomeCandidate(wantsPreVote: boolean, transfer: boolean): void {
    const core = this.#core;
    core.changed = true;
    this.#role.leave();
    const pre = wantsPreVote && core.configuration.soleVoter !== core.id;
    if (!pre) {
      this.#electionsStood++;
      core.enterTerm(core.term + 1, core.id);
      failpoint('raft-candidate-stands');
    }
    this.#role = new Candidate(core, this, pre, transfer);
  }

  becomeLeader(electionClock: number): void {
    this.#electionsWon++;
    failpoint('raft-leader-elected');
    this.#role.leave();
    this.#role = new Leader(this.#core, this, electionClock);
  }

  /** Returns false if the message must be ignored. */
  #onLaterTerm(message: Message): boolean {
    const core = this.#core;
    if (message.type === 'vote') {
      // A member that hears from a leader ignores candidates, unless the leader wants the election.
      if (core.hearsLeader && !message.transfer && !bugPlanted('raft-lease-ignored')) return false;
      // A pre-vote names a term that nobody has entered.
      if (!message.pre) this.becomeFollower(message.term, NO_MEMBER);
      return true;
    }
    if (message.type === 'vote_reply' && message.pre && message.granted) return true;
    const leads = isFromLeader(message.type);
    // Removed members must not raise terms.
    if (!leads && !core.configuration.has(message.from)) return false;
    this.becomeFollower(message.term, leads ? message.from : NO_MEMBER);
    return true;
  }

  #answerEarlierTerm(message: Message): void {
    const core = this.#core;
    const { from } = message;
    switch (message.type) {
      case 'append':
      case 'heartbeat':
        // Without this notice a member with a higher term would ignore the leader for ever, and it
        // may be unable to win an election itself.
        core.send({ type: 'term_notice', group: core.group, from: core.id, to: from, term: core.term });
        break;
      case 'vote':
        answerVote(core, message);
        break;
      case 'snapshot':
        if (this.#role.name === 'follower') this.#role.onSnapshot(message.snapshot);
        else (core.snapshotVerdicts ??= []).push({ snapshot: message.snapshot, verdict: 'stale' });
        break;
      default:
        // Late answers to requests of an earlier term.
        break;
    }
  }

  /** A term has one leader, so the sender of a leader's message is that leader. */
  #onLeader(from: MemberId): void {
    const core = this.#core;
    if (this.#role.name === 'leader')
      throw new AssertionFailure(`member ${from} sends as leader of term ${core.term}, which this one leads`);
    if (this.#role.name !== 'follower') this.becomeFollower(core.term, from);
    if (!(core.leader === NO_MEMBER || core.leader === from))
      throw new AssertionFailure(`term ${core.term} has one leader`);
    core.leader = from;
    core.isNew = false;
    if (core.electionTimeout < core.options.electionTicks) core.resetElectionTimer();
    core.electionElapsed = 0;
  }

  /**
   * A snapshot reaches the core when its import has ended, which may be seconds after it was sent. So it does not show
   * that the leader is alive, and must not make this member ignore candidates (rule pre-vote-and-check-quorum).
   */
  #meetSnapshotSender(from: MemberId): void {
    const core = this.#core;
    const silentTicks = core.leader === from ? core.electionElapsed : core.options.electionTicks;
    this.#onLeader(from);
    core.electionElapsed = silentTicks;
  }
}

function isFromLeader(type: Message['type']): boolean {
  return type === 'append' || type === 'heartbeat' || type === 'commit' || type === 'snapshot';
}
