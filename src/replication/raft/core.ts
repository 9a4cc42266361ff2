import { assert, AssertionFailure } from '../../base/assert.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { failpoint } from '../../base/failpoints.ts';
import type { Configuration } from './configuration.ts';
import { Durability } from './durability.ts';
import { NO_MEMBER, type Entry, type EntryKind, type MemberId } from './entry.ts';
import { RaftMembership } from './membership.ts';
import type { Message, SnapshotMeta } from './message.ts';
import type { RaftEnvironment, RaftOptions, RaftStart } from './options.ts';
import { RaftLog } from './raft-log.ts';
import { Repair } from './repair.ts';
import type { LoadRequest, ReadState, Ready, RoleName } from './ready.ts';

/**
 * Leader, follower or candidate. Each change of role makes a new object, so no state is left over.
 */
export interface Role {
  readonly name: RoleName;
  /** Handles a message of the current term. */
  step(message: Message): void;
  tick(): void;
  /** Sends the messages that are batched per loop turn. `ready()` calls this before it collects messages. */
  flush(): void;
  /** Called when more of the log or the hard state has become durable. */
  persisted(): void;
  readIndex(token: number): boolean;
  leave(): void;
}

/** Changes of role. `Raft` implements them. */
export interface Transitions {
  /** `leader`: NO_MEMBER when unknown. */
  becomeFollower(term: number, leader: MemberId): void;
  becomeCandidate(pre: boolean, transfer: boolean): void;
  becomeLeader(electionClock: number): void;
}

/**
 * What all roles share: term and vote, log, configurations, what is durable, and what goes to the
 * host.
 */
export class Core {
  readonly group: number;
  readonly id: MemberId;
  readonly environment: RaftEnvironment;
  readonly options: RaftOptions;
  readonly log: RaftLog;
  readonly membership: RaftMembership;
  readonly durability: Durability;
  term: number;
  vote: MemberId;
  commit: number;
  leader: MemberId = NO_MEMBER;
  /** Ticks since startup. Groups that start together have the same count, so their heartbeats share frames. */
  ticks = 0;
  /** Ticks since the leader's last message or the start of an election. Compared with `electionTimeout`. */
  electionElapsed = 0;
  electionTimeout: number;
  /** This member has not heard of a leader or an election since its start. */
  isNew = true;
  /** The last index that the host has applied, and the last one that it was given to apply. */
  applied: number;
  committedHandedOut: number;
  /** Null unless this member's disk lost entries. */
  repair: Repair | null;
  /** Some rows of the state machine are unreadable. The log and the vote are not affected. */
  isDamaged = false;
  /** The highest clock that a quorum confirmed to a leader, as far as this member has heard. */
  confirmedClock = 0;
  /** `ready()` may have something to return. */
  changed = true;
  #hardStateChanged = false;
  #truncatedFrom = 0;
  #clockBound = 0;
  #installing: SnapshotMeta | null = null;

  // Contents of the next `Ready`. A list is null until it is needed, because even reading the length of an empty list
  // costs a CPU cache miss for each group and turn.
  #outbox: Message[] | null = null;
  reads: ReadState[] | null = null;
  refusedReads: number[] | null = null;
  loads: LoadRequest[] | null = null;
  snapshotsTo: MemberId[] | null = null;
  snapshotVerdicts: Ready['snapshotVerdicts'][number][] | null = null;

  constructor(start: RaftStart, environment: RaftEnvironment, options: RaftOptions) {
    this.group = start.group;
    this.id = start.id;
    this.environment = environment;
    this.options = options;
    this.log = new RaftLog(start.log);
    this.membership = new RaftMembership(start.configuration);
    for (const entry of start.log.entries) {
      // The log may still hold applied entries, for members that are behind.
      if (entry.kind === 'config' && entry.index > start.configuration.index) this.membership.append(entry);
    }
    this.durability = new Durability(this.log.lastIndex);
    this.term = start.hardState.term;
    this.vote = start.hardState.vote;
    this.applied = start.appliedIndex;
    this.committedHandedOut = start.appliedIndex;
    this.repair = start.repairIndex > 0 ? new Repair(start) : null;
    // The hard state's commit index is a hint that may outlive the tail of a damaged log.
    this.commit = Math.max(start.appliedIndex, Math.min(start.hardState.commit, this.log.lastIndex));
    this.electionTimeout = options.electionTicks;
    assert(this.log.lastTerm <= this.term, 'no entry is of a later term than the hard state');
    assert(start.appliedIndex >= this.log.baseIndex, 'compacted entries were applied');
    assert(start.appliedIndex <= this.log.lastIndex, 'the applied index is not behind the end of the log');
    assert(this.log.memoryFirst <= start.appliedIndex + 1, 'entries that are not applied are in memory');
  }

  get configuration(): Configuration {
    return this.membership.current;
  }

  /** Whether an entry of this term is committed, and with it all earlier entries. */
  get committedInTerm(): boolean {
    return this.log.term(this.commit) === this.term;
  }

  get mayStand(): boolean {
    const isWhole = this.repair === null || bugPlanted('raft-repair-stands');
    return isWhole && this.membership.mayStand(this.id, this.commit);
  }

  /**
   * Whether a leader was heard within the minimum election timeout. Then this member ignores
   * candidates (rule pre-vote-and-check-quorum).
   */
  get hearsLeader(): boolean {
    return this.leader !== NO_MEMBER && this.electionElapsed < this.options.electionTicks;
  }

  isSlow(id: MemberId): boolean {
    const member = this.configuration.member(id);
    return member !== undefined && this.environment.isSlow?.(member.nodeId) === true;
  }

  /** A slow member campaigns only after the healthy members have had their turn. It may have the only complete log. */
  get isElectionDue(): boolean {
    const overdueTicks = this.electionElapsed - this.electionTimeout;
    return overdueTicks >= 0 && (overdueTicks >= this.options.electionTicks || !this.isSlow(this.id));
  }

  resetElectionTimer(): void {
    const ticks = this.isNew ? this.options.firstElectionTicks : this.options.electionTicks;
    this.electionElapsed = 0;
    this.electionTimeout = ticks + this.environment.random(ticks);
  }

  enterTerm(term: number, vote: MemberId): void {
    if (!(term > this.term)) throw new AssertionFailure(`terms ascend: ${term} after ${this.term}`);
    this.term = term;
    this.isNew = false;
    this.voteFor(vote);
  }

  voteFor(vote: MemberId): void {
    this.vote = vote;
    this.#hardStateChanged = true;
  }

  // --- messages

  /** Most Readys have one message, and a `push` into an empty array would allocate room for 17. */
  send(message: Message): void {
    if (this.#outbox === null) this.#outbox = [message];
    else this.#outbox.push(message);
  }

  sendDamaged(to: MemberId): void {
    this.changed = true;
    this.send({ type: 'damaged', group: this.group, from: this.id, to, term: this.term });
  }

  /** Sends `message` once the current state is durable. */
  sendWhenDurable(message: Message): void {
    const sequence = this.savePoint();
    const early = bugPlanted('raft-vote-before-durable') && message.type === 'vote_reply';
    if (sequence <= this.durability.completedSequence || early) this.send(message);
    else this.durability.hold(sequence, message);
  }

  /** The number of the write that makes the current state durable. */
  savePoint(): number {
    return this.durability.sequence + (this.#unsaved() ? 1 : 0);
  }

  /** Asks the host to make its clock's durable bound reach `timestamp`. */
  requestClockBound(timestamp: number): void {
    if (timestamp > this.#clockBound) this.#clockBound = timestamp;
  }

  #unsaved(): boolean {
    return (
      this.#hardStateChanged ||
      this.#installing !== null ||
      this.#clockBound > 0 ||
      this.log.lastIndex > this.durability.handedOutIndex
    );
  }

  // --- log

  /** Appends an entry that this member creates as leader. */
  appendOwn(kind: EntryKind, revision: number, data: Uint8Array): Entry {
    const entry = { term: this.term, index: this.log.lastIndex + 1, kind, revision, data };
    this.append(entry);
    return entry;
  }

  append(entry: Entry): void {
    this.log.append(entry);
    if (entry.kind === 'config') this.membership.append(entry);
    this.changed = true;
  }

  /** Drops the entries from `index` on, which differ from the leader's. */
  truncateFrom(index: number): void {
    if (!(index > this.commit))
      throw new AssertionFailure(`entry ${index} is committed (commit index ${this.commit}) and would be replaced`);
    this.log.truncateFrom(index);
    this.membership.truncateFrom(index);
    if (index <= this.durability.handedOutIndex) {
      this.#truncatedFrom = this.#truncatedFrom === 0 ? index : Math.min(this.#truncatedFrom, index);
    }
    this.durability.replacedFrom(index);
    failpoint('raft-entries-replaced');
  }

  /** Returns whether the commit index has moved. */
  commitTo(index: number): boolean {
    if (index <= this.commit) return false;
    if (!(index <= this.log.lastIndex))
      throw new AssertionFailure(`commit index ${index} lies in the log, which ends at ${this.log.lastIndex}`);
    this.commit = index;
    return true;
  }

  /** Replaces the whole log with a snapshot. */
  install(snapshot: SnapshotMeta): void {
    assert(
      snapshot.index > this.commit || bugPlanted('raft-snapshot-goes-back'),
      'a snapshot is ahead of the commit index',
    );
    this.log.reset(snapshot.index, snapshot.term, snapshot.revision);
    this.membership.reset({ index: snapshot.configIndex, configuration: snapshot.configuration });
    this.durability.replacedAll();
    this.durability.handedOutIndex = snapshot.index;
    this.#truncatedFrom = 0;
    this.commit = snapshot.index;
    this.committedHandedOut = snapshot.index;
    this.#installing = snapshot;
  }

  // --- ready

  takeMessages(): Message[] | null {
    const messages = this.#outbox;
    this.#outbox = null;
    return messages;
  }

  takePersist(): Ready['persist'] {
    if (!this.#unsaved()) return null;
    const from = this.durability.handedOutIndex + 1;
    const to = this.log.lastIndex;
    const vote = bugPlanted('raft-vote-forgotten') ? NO_MEMBER : this.vote;
    const withState = this.#hardStateChanged || this.#installing !== null;
    const request = {
      sequence: this.durability.handOut(to),
      snapshot: this.#installing,
      hardState: withState ? { term: this.term, vote, commit: this.commit } : null,
      truncateFrom: this.#truncatedFrom,
      entries: to >= from ? { from, to } : null,
      clockBound: this.#clockBound,
    };
    assert(request.truncateFrom === 0 || request.entries !== null, 'entries are only replaced by others');
    this.#hardStateChanged = false;
    this.#installing = null;
    this.#truncatedFrom = 0;
    this.#clockBound = 0;
    return request;
  }

  takeCommitted(): Ready['committed'] {
    const durable = bugPlanted('raft-apply-undurable') ? this.log.lastIndex : this.durability.lastIndex;
    const to = Math.min(this.commit, durable);
    if (to <= this.committedHandedOut) return null;
    const from = this.committedHandedOut + 1;
    this.committedHandedOut = to;
    return { from, to };
  }
}
