// Multi-Raft: runs the Raft groups of all partitions on one thread, over one write-ahead log.
//
// A Raft core does no I/O, and a sync or a packet for each group would limit the node to a few
// thousand writes a second. So the host batches by loop turn (group commit). It passes messages and
// writes to the cores, and asks each changed core what to do (`ready()`). At the end of the turn
// the messages leave, and all that must be durable goes into one log record. Committed entries are
// applied in order, and then their writes are answered. The steps are in host/.

import type { CairnError } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Revision } from '../../base/times.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { ReplicaRange } from '../../storage/log/segment.ts';
import type { Timer } from '../../ports/clock.ts';
import type { RoundTrips } from '../peers/round-trips.ts';
import { isDirectoryOf, type ConfigChange, type DataDirectory } from '../raft/configuration.ts';
import type { AppendMessage, Message, TailMessage } from '../raft/message.ts';
import type { ConfigProposal, ConfigRefusal } from '../raft/ready.ts';
import type { Group } from './group.ts';
import type { RevisionClock } from './revision-clock.ts';
import { ClusterHealth, type HealthLinks } from './health/cluster-health.ts';
import { LatencySampler } from './health/latency-sampler.ts';
import { CatchUp } from './host/catch-up.ts';
import { FencedCommits } from './host/fenced-commits.ts';
import { ClusterClocks } from './host/cluster-clocks.ts';
import { enforceDeadlines } from './host/deadlines.ts';
import { EntryMemory } from './host/entry-memory.ts';
import { Leadership } from './host/leadership.ts';
import type { LogMonitor } from './host/log-monitor.ts';
import { ReplicaChanges, type ReplicaChangesOptions } from './host/replica-changes.ts';
import { Ticking } from './host/ticking.ts';
import { TurnLoop, type TurnLoopOptions } from './host/turn-loop.ts';
import { WriteOrigins } from './host/write-origins.ts';
import { Proposing } from './host/proposing.ts';
import { TableRepairs } from './recovery/table-repairs.ts';
import type { BulkSource } from './snapshots/snapshot-receiver.ts';
import type { SnapshotStreams } from './snapshots/snapshot-streams.ts';
import { settling, type Done } from './waiters.ts';

/**
 * While this many bytes of entries wait for room in the log or wait to be applied, appends from leaders are dropped.
 * The leaders send them again. A follower acknowledges entries before it applies them, so Raft's flow control does not
 * limit this backlog.
 */
export const MAX_BACKLOG_BYTES: number = 32 << 20;
const NOBODY: readonly string[] = [];

export interface GroupHostOptions extends Omit<TurnLoopOptions, 'groups'>, Pick<ReplicaChangesOptions, 'newCore'> {
  readonly nodeId: string;
  /** The group of the cluster map. */
  readonly meta: Group;
  /** The index is the partition. */
  readonly groups: readonly Group[];
  readonly logWatch: LogMonitor;
  readonly links: HealthLinks & { readonly roundTrips: Pick<RoundTrips, 'longestMs'> };
  readonly requestTimeoutMs: number;
  /** How often Raft's cores get a tick. */
  readonly tickMs: number;
  /** Returns the initial members that have not recorded this data directory yet (`PeerBindings`). Default: none. */
  readonly missingMembers?: () => readonly string[];
}

/** Drives the Raft cores of all groups of the node. */
export class GroupHost {
  /** The groups by partition, including those without a replica here. */
  readonly groups: readonly Group[];
  readonly meta: Group;
  /** The meta group, then the others. The index is the id of the group. */
  readonly allGroups: readonly Group[];
  readonly nodeId: string;
  readonly tickMs: number;
  readonly writeOrigins: WriteOrigins;
  readonly proposing: Proposing;
  readonly leadership: Leadership;
  readonly health: ClusterHealth;
  readonly catchUp: CatchUp;
  readonly changes: ReplicaChanges;
  readonly tableRepairs: TableRepairs;
  /** What this node knows of the clocks of the others. */
  readonly clusterClocks: ClusterClocks;
  /** Looks for a step of the wall clock. Each tick calls it. Set by cluster/clock-monitor.ts. */
  checkClock: () => void = () => {};
  readonly #engine: Engine;
  readonly #revisionClock: RevisionClock;
  readonly #loop: TurnLoop;
  readonly #memory: EntryMemory;
  readonly #fences: FencedCommits;
  readonly #deadlines: Timer;
  readonly #ticking: Ticking;
  readonly #logWatch: LogMonitor;
  readonly #missingMembers: () => readonly string[];
  #stopped = false;

  constructor(options: GroupHostOptions) {
    const { engine, log, clock, meta } = options;
    const groups = [meta, ...options.groups];
    this.groups = options.groups;
    this.meta = meta;
    this.allGroups = groups;
    this.nodeId = options.nodeId;
    this.tickMs = options.tickMs;
    this.#engine = engine;
    this.#memory = new EntryMemory(options.groups.length);
    this.#revisionClock = options.revisionClock;
    this.clusterClocks = new ClusterClocks(meta, groups, clock, options.revisionClock);
    // When the engine closes, it aborts imports of snapshots. That does no harm: the manifest still
    // has the old replica.
    const onFatal = (error: Error): void => {
      if (!this.#stopped) options.onFatal(error);
    };
    const loop = new TurnLoop({ ...options, groups, onFatal });
    this.#loop = loop;
    this.health = new ClusterHealth(options);
    this.proposing = new Proposing({ engine, log, clock, loop, memory: this.#memory, health: this.health });
    this.changes = new ReplicaChanges({ engine, loop, newCore: options.newCore, onFatal });
    this.#fences = new FencedCommits(clock, loop.turns);
    this.writeOrigins = new WriteOrigins(options.groups.length, options.nodeId);
    this.leadership = new Leadership(groups, clock, loop.turns, this.writeOrigins, this.health);
    this.#deadlines = enforceDeadlines(groups, clock, loop, options.requestTimeoutMs);
    this.#missingMembers = options.missingMembers ?? (() => NOBODY);
    this.#logWatch = options.logWatch;
    this.tableRepairs = new TableRepairs({ ...options, groups, loop, changes: this.changes });
    const roundTripMs = (): number => options.links.roundTrips.longestMs;
    this.catchUp = new CatchUp({ groups, clock, linearize: (group) => this.linearize(group), roundTripMs });
    this.#ticking = new Ticking({
      catchUp: this.catchUp,
      groups,
      clock,
      loop,
      proposing: this.proposing,
      logWatch: this.#logWatch,
      leadership: this.leadership,
      tableRepairs: this.tableRepairs,
      health: this.health,
      sampler: new LatencySampler({
        ...options,
        isDiskFull: () => this.proposing.isDiskFull,
        networkJitterMs: () => options.links.jitterMs,
      }),
      hasPeers: () => !this.isAlone,
      checkClock: () => {
        this.#followDistantLogs();
        this.checkClock();
      },
      tickMs: options.tickMs,
      takesPart: () => this.missingMembers.length === 0,
    });
  }

  /**
   * The initial members that have not recorded this data directory yet. Until all have, this node's cores receive no
   * messages and no ticks, so they neither vote nor acknowledge (rule new-directory-new-member).
   */
  get missingMembers(): readonly string[] {
    return this.#missingMembers();
  }

  get snapshots(): SnapshotStreams {
    return this.#loop.snapshots;
  }

  /** How many entries were read back from the log for followers that were behind. */
  get loadedEntries(): number {
    return this.#loop.loadedEntries;
  }

  // --- Inputs.

  /** All log records up to `sequence` are durable. */
  durable(sequence: number): void {
    this.#loop.persisting.durable(sequence);
  }

  /** The log has released these replicas' entries up to `maxIndex`. Entries that are not in memory are compacted. */
  logReleased(ranges: Iterable<ReplicaRange>): void {
    for (const { group: groupId, replicaId, maxIndex } of ranges) {
      const group = this.allGroups[groupId];
      if (group?.replicaId === replicaId) group.raft.compact(Math.min(maxIndex, group.raft.memoryFirst - 1));
    }
  }

  /** The log may have room again for entries that wait. */
  admissionChanged(): void {
    this.#loop.turns.requestSeal();
  }

  /** Takes Raft messages that a peer sent. */
  receive(from: DataDirectory, messages: readonly Message[]): void {
    if (this.#stopped || this.missingMembers.length > 0) return;
    let heardClock = -1;
    let hasReads = false;
    for (const message of messages) {
      const group = this.allGroups[message.group];
      if (group === undefined) continue;
      if (message.to !== group.raft.id) {
        this.changes.meet(group, message);
        continue;
      }
      // Drops messages that don't come from the data directory of their sender (rules
      // later-term-steps-down and one-member-one-directory).
      const sender = message.from;
      if (!isDirectoryOf(group.raft.configuration.member(sender) ?? from, from)) continue;
      const { type } = message;
      if (type === 'append' && this.#isBehind(group)) continue;
      if (type === 'timeout_now' && !this.#mayLead) continue;
      if (type === 'append' || type === 'commit' || type === 'heartbeat') {
        if (message.commit > group.heardCommit) group.heardCommit = message.commit;
      } else if (type === 'append_reply' || type === 'heartbeat_reply' || type === 'append_reject') {
        // Every reply to a leader carries the sender's wall clock, which is usually the same throughout a frame.
        if (message.clock !== heardClock) this.clusterClocks.heard(from.nodeId, (heardClock = message.clock));
      } else if (type === 'read' && group !== this.meta) hasReads = true;
      group.raft.step(type === 'append' || type === 'tail' ? this.#withOwnEntries(group, message) : message);
      this.#loop.nodes.heard(group, sender, from);
      this.#loop.turns.schedule(group);
    }
    if (hasReads) this.readElsewhere();
    this.#loop.pollCores();
  }

  /** Called before the transport sends, so that this turn's Raft messages can share its frames. */
  beforeSending(): void {
    this.#loop.turns.endNow();
  }

  #withOwnEntries(owner: Group, message: AppendMessage | TailMessage): Message {
    const entries = this.#memory.own(owner, message.entries);
    if (message.type === 'tail') return { ...message, entries };
    // Avoid object spread, whose result would have a different V8 shape than other appends.
    const { type, group, from, to, term, prevIndex, prevTerm, commit } = message;
    return { type, group, from, to, term, prevIndex, prevTerm, commit, entries };
  }

  /** Whether this node has no room for more entries. Leaders send them again. */
  #isBehind(group: Group): boolean {
    if (this.proposing.lostFile !== null) return true;
    const backlogBytes = this.#loop.persisting.backlogBytes + this.#loop.applying.backlogBytes;
    if (backlogBytes > MAX_BACKLOG_BYTES || !this.#engine.hasRoomBeyond(backlogBytes)) return true;
    if (this.#engine.pressure !== 'stop') return false;
    // Damaged tables can keep level 0 full until their repair ends, so the entries that the repair needs are accepted.
    return !(group.delaysRepair && this.#engine.pressureReason === 'level0');
  }

  /** False while this node shuts down or can't write. */
  get #mayLead(): boolean {
    return !this.leadership.isLeaving && !this.#logWatch.isHanging && !this.proposing.isUnable;
  }

  /** Receives a snapshot stream from another node. */
  receiveBulk(header: Uint8Array, source: BulkSource): void {
    if (this.#stopped) source.refuse('the receiving node is shutting down');
    else if (this.missingMembers.length > 0)
      source.refuse('the receiving node has not connected to all initial members yet');
    else this.snapshots.receive((groupId) => this.allGroups[groupId], header, source);
  }

  get wallClock(): Revision {
    return this.#revisionClock.wall;
  }

  /**
   * The connection to a peer is lost. Leaders here send it one append at a time until it answers
   * again.
   */
  peerDown(nodeId: string): void {
    this.leadership.peerDown(nodeId);
    for (const group of this.allGroups) {
      for (const member of group.raft.configuration.members) {
        if (member.nodeId !== nodeId) continue;
        group.raft.reportUnreachable(member.id);
        if (member.id === group.raft.leader) this.catchUp.reset(group);
        this.#loop.turns.schedule(group);
      }
    }
  }

  /** The peer seems to have crashed or frozen. Its followers begin an election (rule crash-is-noticed-at-once). */
  peerGone(nodeId: string): void {
    if (this.#stopped) return;
    for (const group of this.allGroups) {
      if (group.raft.configuration.member(group.raft.leader)?.nodeId !== nodeId) continue;
      group.raft.suspectLeader();
      this.#loop.turns.schedule(group);
    }
  }

  // --- Writes.

  /** Writes that this node appended as leader and has not applied yet. */
  get unappliedEntries(): number {
    return this.allGroups.reduce((sum, group) => sum + group.pendingCount, 0);
  }

  /** Why a write to this group can't be taken now; null if it can. */
  refusalFor(group: Group): CairnError | null {
    return this.proposing.refusal() ?? (group.isServing ? null : this.notServing(group));
  }

  /**
   * The error for a request to a group that this node does not serve as leader. Nothing was
   * executed.
   */
  notServing(group: Group): CairnError {
    return this.#loop.nodes.notServing(group);
  }

  /**
   * The revision of the group's next entry, if the caller appends it in this same synchronous step.
   * It is above `above`.
   */
  nextRevision(group: Group, above: Revision = 0): Revision {
    const last = group.lastRevision;
    return this.#revisionClock.next(last > above ? last : above, group.partition, this.groups.length);
  }

  /** The revision of an entry that a core appends by itself. */
  nextRevisionAbove(partition: number, above: Revision): Revision {
    const revision = this.#revisionClock.next(above, partition, this.groups.length);
    this.#loop.bounds.gave(revision);
    return revision;
  }

  /** Keeps the revision clock at or above a timestamp of another node. */
  raiseClock(timestamp: Revision): void {
    this.#revisionClock.raise(timestamp);
  }

  // --- Reads.

  /** The token of the ReadIndex round of this loop turn. */
  get readToken(): number {
    return this.#loop.reads.token;
  }

  /** Reports a read on another node, which suspends the deferring of entries and commit notices for a while. */
  readElsewhere(): void {
    this.#loop.windows.readElsewhere();
  }

  /** The current timestamp, for reads. */
  now(): Revision {
    return this.#loop.bounds.now();
  }

  /**
   * How far the revision clock lags behind the wall clock. This is 0 except after startup, until enough peers have
   * reported their clocks. The revision clock may then jump forward by the node's downtime, and that jump must not
   * expire keys that are written now.
   */
  get clockLag(): Revision {
    if (this.clusterClocks.isKnown || bugPlanted('cluster-clock-lag-ignored')) return 0;
    return Math.max(0, this.wallClock - this.#revisionClock.now());
  }

  /** The highest timestamp that this node accepts from another node. */
  get latestTrusted(): Revision {
    return this.clusterClocks.latestTrusted(this.now());
  }

  /**
   * If most wall clocks are far ahead for a moment, only some revision clocks may follow them, and those stay ahead for
   * days. The other nodes would reject their timestamps for as long, so they follow the logs of their replicas.
   */
  #followDistantLogs(): void {
    const latest = this.clusterClocks.latestTrusted(this.#revisionClock.reached);
    for (const { lastRevision } of this.allGroups) if (lastRevision > latest) this.raiseClock(lastRevision);
  }

  /**
   * Whether this node is the whole cluster and serves the group as its only voter. If there are
   * other nodes, a scan through one of them may fence commits here.
   */
  leadsAlone(group: Group): boolean {
    return this.isAlone && group.isServing && group.raft.isSoleVoter;
  }

  /**
   * Whether a read of this replica needs no ReadIndex round. All that is committed must be applied.
   * Applying pauses between groups, so a write may be answered while an earlier write of another
   * group is committed but not applied. A read that missed the earlier one would contradict a scan
   * at a timestamp between the two.
   */
  readsAlone(group: Group): boolean {
    return this.leadsAlone(group) && group.appliedIndex === group.raft.commitIndex;
  }

  /** A write to the log has hung for a second. No replica applies an entry meanwhile. */
  get isLogHanging(): boolean {
    return this.#logWatch.isHanging;
  }

  /** The cluster has no other node. */
  get isAlone(): boolean {
    return this.meta.raft.configuration.members.length === 1;
  }

  /**
   * Runs a ReadIndex round, and waits until this replica has applied every write acknowledged before the call. Resolves
   * to the timestamp at which the read evaluates expiry. Rejects with `not_leader` or `not_ready` if no leader confirms
   * the read, and with `unavailable` after the request timeout.
   */
  linearize(group: Group): Promise<Revision> {
    if (this.readsAlone(group) || bugPlanted('cluster-read-without-round')) return Promise.resolve(this.now());
    return this.#loop.reads.linearize(group);
  }

  /**
   * Resolves when this replica has applied everything up to `index`; null if it has. Rejects after
   * the request timeout.
   */
  whenReached(group: Group, index: number): Promise<void> | null {
    return group.appliedIndex >= index ? null : this.#loop.applying.reached(group, index);
  }

  /** Sets a commit fence: the group commits nothing above `revision`. Infinity removes the commit fence. */
  fenceCommits(group: Group, revision: Revision): void {
    this.#fences.fence(group, revision);
  }

  /** Resolves when there is no commit fence below the timestamp. Returns null if that is already true. */
  whenNotFenced(group: Group, timestamp: Revision): Promise<void> | null {
    return this.#fences.whenNotFenced(group, timestamp);
  }

  /** Resolves when everything appended so far is applied. Rejects after the request timeout. */
  async barrier(): Promise<void> {
    const waiting: Promise<void>[] = [];
    for (const group of this.allGroups) if (group.pendingCount > 0) waiting.push(this.whenApplied(group));
    if (waiting.length > 0) await Promise.all(waiting);
  }

  /** Calls back when all writes that are unapplied now are applied. */
  afterUnapplied(group: Group, done: Done): void {
    this.#loop.applying.afterUnapplied(group, done);
  }

  /** Resolves when all writes that are unapplied now are applied. */
  whenApplied(group: Group): Promise<void> {
    return new Promise((resolve, reject) => this.afterUnapplied(group, settling(resolve, reject)));
  }

  /** Forces all later revisions above the timestamp. Resolves when that is durable; null if it already is. */
  raiseClockDurably(timestamp: Revision): Promise<void> | null {
    return this.#loop.bounds.raiseClockDurably(timestamp);
  }

  /** Returns false if `raiseClockDurably` would have to wait for the log. */
  tryRaiseClockDurably(timestamp: Revision): boolean {
    return this.#loop.bounds.tryRaiseClockDurably(timestamp);
  }

  // --- Members.

  /** Begins to change the configuration that is in force now. This node must lead the group. */
  changeMembers(group: Group, change: ConfigChange): ConfigProposal | ConfigRefusal {
    const outcome = group.raft.proposeConfig(change, group.raft.configurationIndex);
    this.#loop.turns.schedule(group);
    return outcome;
  }

  // --- Leadership.

  /** Begins an election without waiting for the election timeout, unless the group has a leader. */
  campaign(group: Group): void {
    group.raft.campaign();
    this.#loop.turns.schedule(group);
  }

  /** The node that leads the group, as far as this one knows. */
  leaderOf(group: Group): string | null {
    return this.#loop.nodes.leaderOf(group);
  }

  /**
   * Makes this node lead each group whose only voter it is. Resolves when these groups serve.
   * Rejects if the log has no room for their first entries.
   */
  async startAlone(): Promise<void> {
    if (this.missingMembers.length > 0) return;
    const started: Promise<void>[] = [];
    for (const group of this.allGroups) {
      const { raft } = group;
      // A member that lost entries does not stand for election, even as the only voter: the former
      // leader has the entries and still sends them.
      if (!group.isPresent || raft.repairing || raft.configuration.soleVoter !== raft.id) continue;
      while (group.raft.role === 'follower') group.raft.tick();
      this.#loop.turns.schedule(group);
      started.push(
        new Promise((resolve, reject) => {
          this.#loop.applying.whenReached(group, group.raft.lastIndex + 1, Infinity, settling(resolve, reject));
        }),
      );
    }
    if (started.length === 0) return;
    this.#loop.endTurn();
    if (this.#loop.persisting.hasBacklog) throw this.proposing.logRefusal();
    await Promise.all(started);
  }

  /** Rejects new writes. Resolves when each accepted write has been applied, or has timed out with outcome unknown. */
  async close(): Promise<void> {
    this.proposing.close();
    await this.barrier().catch(() => undefined);
    this.proposing.answerAll();
    // The log writes this record when it closes.
    this.#loop.persisting.recordCommits(this.allGroups);
    this.#stopped = true;
    this.#ticking.close();
    this.snapshots.close();
    this.#deadlines.cancel();
  }
}
