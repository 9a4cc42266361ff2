import { AssertionFailure } from '../../base/assert.ts';
import { Fifo } from '../../base/fifo.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { failpoint } from '../../base/failpoints.ts';
import type { Core, Role, Transitions } from './core.ts';
import { NO_MEMBER } from './entry.ts';
import { takeTail } from './log-tail.ts';
import type { AppendMessage, HeartbeatMessage, Message, ReadReply, SnapshotMeta } from './message.ts';
import type { ReadState } from './ready.ts';
import type { Repair } from './repair.ts';
import { UNKNOWN_TERM } from './term-runs.ts';

/** Replicates the leader's log during one term. Learners and removed members are followers too. */
export class Follower implements Role {
  readonly name = 'follower';
  readonly #core: Core;
  readonly #transitions: Transitions;
  /**
   * This log is known to equal the leader's up to here. It begins at the commit index, as committed
   * entries are the same in every leader's log.
   */
  #matched: number;
  /** The last index that this member acknowledged to the leader. */
  #acknowledged: number;
  #answerDue = false;
  #repairTicks = 0;
  /** When this member last told its leader that its rows are damaged, and when the leader last said so of its own. */
  #damageSentTick = -Infinity;
  #damageHeardTick = -Infinity;
  /** This damaged member has let an election timeout pass without a campaign. */
  #hasYielded = false;
  /** Reads that wait for the leader's answer: token to age in ticks. */
  readonly #reads = new Map<number, number>();
  /** Answered reads that wait until this node's durable clock bound reaches their timestamp. */
  readonly #unboundReads = new Fifo<{ readonly durableAt: number; readonly read: ReadState }>();

  constructor(core: Core, transitions: Transitions) {
    this.#core = core;
    this.#transitions = transitions;
    this.#matched = core.commit;
    this.#acknowledged = core.commit;
  }

  /** Whether the leader has said recently that it is damaged, and that no intact voter can take over. */
  get lacksIntactVoter(): boolean {
    return this.#core.ticks - this.#damageHeardTick < this.#core.options.electionTicks;
  }

  step(message: Message): void {
    switch (message.type) {
      case 'append':
        this.#onAppend(message);
        break;
      case 'heartbeat':
        this.#onHeartbeat(message);
        break;
      case 'commit':
        this.#learnCommit(message.commit);
        break;
      case 'snapshot':
        this.onSnapshot(message.snapshot);
        break;
      case 'timeout_now':
        if (message.from === this.#core.leader) this.#standNow();
        break;
      case 'read_reply':
        this.#onReadReply(message);
        break;
      case 'repair_reply':
        this.#core.repair?.takeReply(message);
        break;
      case 'damaged':
        this.#damageHeardTick = this.#core.ticks;
        break;
      case 'tail':
        takeTail(this.#core, message);
        break;
      default:
        // Late answers to requests of an earlier role.
        break;
    }
  }

  #onAppend(message: AppendMessage): void {
    const { log, commit, durability } = this.#core;
    const { prevIndex, prevTerm, entries } = message;
    if (prevIndex > commit && log.term(prevIndex) !== prevTerm) {
      this.#reject(message);
      return;
    }
    const known = log.term(prevIndex);
    if (!(known === UNKNOWN_TERM || known === prevTerm))
      throw new AssertionFailure(`committed entry ${prevIndex} is the same in every leader's log`);
    for (const entry of entries) if (entry.index > commit) this.#take(entry);
    const last = prevIndex + entries.length;
    if (bugPlanted('raft-truncate-on-short-append') && last < log.lastIndex) this.#core.truncateFrom(last + 1);
    if (last > this.#matched) this.#matched = last;
    this.#learnCommit(message.commit);
    // Entries that are not durable yet are acknowledged later, by `flush()`.
    if (last <= durability.lastIndex) this.#answerDue = true;
  }

  /** Rule truncate-on-conflict-only: an entry is replaced only if the leader's has another term. */
  #take(entry: AppendMessage['entries'][number]): void {
    const { log } = this.#core;
    const term = log.term(entry.index);
    if (term === entry.term) return;
    if (term !== UNKNOWN_TERM) {
      if (!(entry.index > this.#matched))
        throw new AssertionFailure(`entry ${entry.index} matched the leader's log and would be replaced`);
      this.#core.truncateFrom(entry.index);
    }
    this.#core.append(entry);
  }

  /** Rule commit-what-matched. */
  #learnCommit(leaderCommit: number): void {
    const limit = bugPlanted('raft-commit-unmatched') ? this.#core.log.lastIndex : this.#matched;
    this.#core.commitTo(Math.min(leaderCommit, limit));
  }

  /** The hint skips whole terms: no entry of a later term than `prevTerm` can match (paper 5.3). */
  #reject({ prevIndex, prevTerm, from }: AppendMessage): void {
    const { log, group, id, term, repair, environment } = this.#core;
    const hintIndex = log.highestAtOrBelow(Math.min(prevIndex, log.lastIndex), prevTerm);
    failpoint('raft-append-rejected');
    this.#core.send({
      type: 'append_reject',
      group,
      from: id,
      to: from,
      term,
      rejectedIndex: prevIndex,
      hintIndex,
      hintTerm: log.term(hintIndex),
      lost: repair !== null,
      clock: environment.wallClock(),
    });
  }

  #onHeartbeat(message: HeartbeatMessage): void {
    const core = this.#core;
    this.#learnCommit(message.commit);
    if (message.confirmedClock > core.confirmedClock) core.confirmedClock = message.confirmedClock;
    const { group, id, term, environment } = core;
    const bind = message.token > 0;
    if (bind) environment.raiseClock(message.clock);
    const reply = {
      type: 'heartbeat_reply',
      group,
      from: id,
      to: message.from,
      term,
      token: message.token,
      index: this.#durableMatch(),
      clock: environment.wallClock(),
    } as const;
    if (!bind || message.clock <= environment.durableClock()) {
      core.send(reply);
      return;
    }
    // A reader will rely on this timestamp. Even after a restart this node must not vote with a
    // lower clock.
    core.requestClockBound(message.clock);
    core.sendWhenDurable(reply);
  }

  /**
   * This node has received the data of a snapshot, perhaps from an earlier leader. Its entries are
   * committed, so every later leader has them too.
   */
  onSnapshot(snapshot: SnapshotMeta): void {
    const core = this.#core;
    const { index, term } = snapshot;
    const back = bugPlanted('raft-snapshot-goes-back') && index > 0;
    if (index <= core.commit && !back) {
      (core.snapshotVerdicts ??= []).push({ snapshot, verdict: 'stale' });
      failpoint('raft-snapshot-stale');
      if (core.commit <= core.durability.lastIndex) this.#answerDue = true;
      return;
    }
    const isInLog = core.log.term(index) === term;
    if (isInLog) failpoint('raft-snapshot-matched');
    const has = isInLog && !bugPlanted('raft-snapshot-drops-suffix') && !back;
    if (has) core.commitTo(index);
    else core.install(snapshot);
    (core.snapshotVerdicts ??= []).push({ snapshot, verdict: has ? 'log_has_it' : 'install' });
    this.#matched = has ? Math.max(this.#matched, index) : index;
    // A snapshot is acknowledged when it is installed and durable.
    if (index <= core.durability.lastIndex) this.#answerDue = true;
  }

  /** The index up to which the local log is durable and matches the leader's log. */
  #durableMatch(): number {
    if (bugPlanted('raft-ack-before-durable')) return this.#matched;
    return Math.min(this.#matched, this.#core.durability.lastIndex);
  }

  persisted(): void {
    this.#endRepair();
    this.#takeBoundReads();
  }

  /** Called even if nothing was written: the log may already be complete. */
  #endRepair(): void {
    const core = this.#core;
    if (core.repair === null) return;
    const index = this.#durableMatch();
    if (!core.repair.endsAt(index, core.log.term(index), core.term)) return;
    core.repair = null;
    failpoint('raft-repaired');
  }

  #askForRepair(repair: Repair): void {
    const { group, id, leader, term, environment } = this.#core;
    const token = repair.requestToken(term, () => environment.readToken());
    if (token === null) return;
    this.#core.changed = true;
    this.#core.send({ type: 'repair', group, from: id, to: leader, term, token });
  }

  flush(): void {
    this.#endRepair();
    const { leader, group, id, term, environment } = this.#core;
    if (leader === NO_MEMBER) return;
    if (this.#core.isDamaged) this.#reportDamage();
    const index = this.#durableMatch();
    if (index <= this.#acknowledged && !this.#answerDue) return;
    this.#answerDue = false;
    this.#acknowledged = index;
    const clock = environment.wallClock();
    this.#core.send({ type: 'append_reply', group, from: id, to: leader, term, index, clock });
    failpoint('raft-acknowledged');
  }

  /** The leader's heartbeats cause a `flush`, so the report is repeated at their rate. */
  #reportDamage(): void {
    const core = this.#core;
    if (core.ticks - this.#damageSentTick < core.options.heartbeatTicks) return;
    this.#damageSentTick = core.ticks;
    core.sendDamaged(core.leader);
  }

  #standNow(): void {
    const core = this.#core;
    if (core.isDamaged && !this.lacksIntactVoter) return;
    if (core.mayStand) this.#transitions.becomeCandidate(false, true);
  }

  tick(): void {
    const core = this.#core;
    core.electionElapsed++;
    if (core.isElectionDue) {
      // A damaged member lets intact members campaign first. It may be the only member that can win.
      this.#hasYielded = core.isDamaged && (core.leader !== NO_MEMBER || !this.#hasYielded);
      this.forgetLeader();
      if (core.mayStand && !this.#hasYielded) this.#transitions.becomeCandidate(true, false);
      else core.resetElectionTimer();
      return;
    }
    for (const [token, age] of this.#reads) this.#waitForRead(token, age + 1);
    // Retry, because the request or its reply may have been lost.
    if (core.repair !== null && core.leader !== NO_MEMBER && ++this.#repairTicks % core.options.heartbeatTicks === 0) {
      this.#askForRepair(core.repair);
    }
  }

  forgetLeader(): void {
    this.#core.leader = NO_MEMBER;
    this.#core.changed = true;
    this.#refuseReads();
  }

  readIndex(token: number): boolean {
    if (this.#core.leader === NO_MEMBER) return false;
    if (this.#reads.has(token)) throw new AssertionFailure(`read token ${token} is used once`);
    this.#reads.set(token, 0);
    this.#askForRead(token);
    return true;
  }

  #waitForRead(token: number, age: number): void {
    const { electionTicks, heartbeatTicks } = this.#core.options;
    this.#core.changed = true;
    if (age >= electionTicks) {
      this.#reads.delete(token);
      (this.#core.refusedReads ??= []).push(token);
      return;
    }
    this.#reads.set(token, age);
    // Retry, because the request or its reply may have been lost. A duplicate reply is ignored.
    if (age % heartbeatTicks === 0) this.#askForRead(token);
  }

  #askForRead(token: number): void {
    const { group, id, leader, term } = this.#core;
    this.#core.send({ type: 'read', group, from: id, to: leader, term, token });
  }

  /**
   * The leader may answer without a round. Then the read waits until this node's clock can't fall
   * below the read's timestamp, even after a restart.
   */
  #onReadReply({ token, refused, index, clock }: ReadReply): void {
    const core = this.#core;
    if (!this.#reads.delete(token)) return;
    if (refused) {
      (core.refusedReads ??= []).push(token);
      return;
    }
    core.environment.raiseClock(clock);
    if (clock <= core.environment.durableClock() || bugPlanted('raft-read-asker-unbound')) {
      (core.reads ??= []).push({ token, index, clock });
      return;
    }
    core.requestClockBound(clock);
    this.#unboundReads.push({ durableAt: core.savePoint(), read: { token, index, clock } });
  }

  #takeBoundReads(): void {
    const { durability } = this.#core;
    let head = this.#unboundReads.peek();
    while (head !== undefined && head.durableAt <= durability.completedSequence) {
      (this.#core.reads ??= []).push(head.read);
      this.#unboundReads.shift();
      head = this.#unboundReads.peek();
    }
  }

  #refuseReads(): void {
    (this.#core.refusedReads ??= []).push(...this.#reads.keys());
    this.#reads.clear();
    for (let unbound = this.#unboundReads.shift(); unbound !== undefined; unbound = this.#unboundReads.shift()) {
      (this.#core.refusedReads ??= []).push(unbound.read.token);
    }
  }

  leave(): void {
    this.#refuseReads();
  }
}
