import { Fifo } from '../../../base/fifo.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { failpoint } from '../../../base/failpoints.ts';
import { copyShared } from '../../../base/shared-copy.ts';
import type { Log } from '../../../storage/log/log.ts';
import type { Entry } from '../../raft/entry.ts';
import type { Raft } from '../../raft/raft.ts';
import type { IndexRange, PersistRequest } from '../../raft/ready.ts';
import { entryKindOf } from '../entry-kinds.ts';
import type { Group } from '../group.ts';
import type { ClockBounds } from './clock-bounds.ts';
import type { TurnSchedule } from './turn-schedule.ts';

/** A persist request of a core, on its way to the disk. */
export interface Writing {
  readonly group: Group;
  /** The core that made the request. The group's core may be replaced before the request is durable. */
  readonly raft: Raft;
  readonly request: PersistRequest;
  /** Captured here, because the core may truncate its log before the entries are written. */
  readonly entries: readonly Entry[];
  written: number;
  /** The replica id at the time of the request. A snapshot can change the group's id while the request is queued. */
  replicaId: number;
  /** The last log record that contains a part of this request. -1 until that record is sealed. */
  logSequence: number;
}

export function writingOf(group: Group, request: PersistRequest): Writing {
  const { raft } = group;
  const entries = request.entries === null ? [] : entriesOf(raft, request.entries);
  return { group, raft, request, entries, written: 0, replicaId: 0, logSequence: -1 };
}

/** Most requests have one entry, and a `push` into an empty array would allocate room for 17. */
function entriesOf(raft: Raft, { from, to }: IndexRange): Entry[] {
  const entries = [raft.entry(from)];
  for (let index = from + 1; index <= to; index++) entries.push(raft.entry(index));
  return entries;
}

/**
 * Writes entries and hard states of all groups to the log, one record in each turn, and notifies
 * the cores when they are durable.
 */
export class Persisting {
  readonly #log: Log;
  readonly #bounds: ClockBounds;
  readonly #turns: TurnSchedule;
  /** Called after the cores have heard that something is durable. */
  readonly #onDurable: () => void;
  /** Requests that wait for room in the log. */
  readonly #backlog = new Fifo<Writing>();
  #backlogBytes = 0;
  /** Requests in log records that are not durable yet. */
  readonly #writing = new Fifo<Writing>();
  /** The number of requests at the end of `#writing` whose record is not sealed yet. */
  #unsealed = 0;
  /** The last commit index in the log that `recordCommits` wrote. */
  readonly #recorded = new Map<Group, number>();
  #sealedSequence = 0;
  #durableSequence = 0;

  constructor(log: Log, bounds: ClockBounds, turns: TurnSchedule, onDurable: () => void) {
    this.#log = log;
    this.#bounds = bounds;
    this.#turns = turns;
    this.#onDurable = onDurable;
  }

  get hasBacklog(): boolean {
    return this.#backlog.length > 0;
  }

  get backlogBytes(): number {
    return this.#backlogBytes;
  }

  append(writing: Writing): void {
    const { entries } = writing;
    writing.replicaId = writing.group.replicaId;
    if (this.#backlog.length === 0 && this.#write(writing)) return;
    this.#backlog.push(writing);
    failpoint('cluster-log-full');
    this.#turns.sealNeeded = true;
    for (const { data } of entries) this.#backlogBytes += data.length;
  }

  appendBacklog(): void {
    for (let head = this.#backlog.peek(); head !== undefined && this.#write(head); head = this.#backlog.peek()) {
      this.#backlog.shift();
      for (const { data } of head.entries) this.#backlogBytes -= data.length;
    }
  }

  /** Seals the log record of this turn. */
  seal(): void {
    const bound = this.#bounds.toAppend();
    if (bound === 0 && !this.#turns.sealNeeded) return;
    this.#turns.sealNeeded = false;
    if (bound > 0) this.#bounds.append(bound);
    this.#sealedSequence = this.#log.seal();
    failpoint('cluster-turn-sealed');
    // On a full disk the bound may go into a later record than the entries.
    if (bound > 0) this.#bounds.appended(this.#log.boundSequence, bound);
    for (let i = this.#writing.length - this.#unsealed; i < this.#writing.length; i++) {
      this.#writing.at(i)!.logSequence = this.#sealedSequence;
    }
    this.#unsealed = 0;
    // The log also seals by itself, for example when it releases segments. Then this turn's entries
    // may be durable already, and nothing else would report them.
    if (this.#sealedSequence <= this.#durableSequence || bugPlanted('cluster-persisted-before-durable'))
      this.#takeDurable();
  }

  /**
   * Logs the commit index of each group whose index has changed, in one record. After a restart, the node applies
   * entries up to that index immediately, and can serve stale reads. Only later entries wait for a leader.
   */
  recordCommits(groups: readonly Group[]): void {
    if (this.hasBacklog || this.#log.admission !== 'open') return;
    for (const group of groups) {
      const { raft, groupId, replicaId, appliedIndex, isPresent, isInstalling } = group;
      // A sole voter needs no commit index, as its whole log is committed. A snapshot install replaces the log.
      if (!isPresent || isInstalling || raft.isSoleVoter) continue;
      const commit = bugPlanted('cluster-commit-hint-ahead') ? raft.lastIndex : appliedIndex;
      if (commit <= (this.#recorded.get(group) ?? 0)) continue;
      const { term, vote } = raft.hardState;
      if (!this.#log.appendHardState(groupId, replicaId, term, vote, commit)) return;
      this.#recorded.set(group, commit);
      failpoint('cluster-commit-recorded');
      this.#turns.requestSeal();
    }
  }

  /** Called when the group's core is replaced. */
  forget(group: Group): void {
    this.#recorded.delete(group);
  }

  /** Everything up to `sequence` is on this node's disk. */
  durable(sequence: number): void {
    this.#durableSequence = sequence;
    // Retry the backlog only after progress. Retrying after every failed turn would spin while the disk is full.
    if (this.#backlog.length > 0) this.#turns.requestSeal();
    this.#takeDurable();
  }

  /** False if the log has no room for all of it. The next call continues there. */
  #write(writing: Writing): boolean {
    const { group, request, entries, replicaId } = writing;
    const log = this.#log;
    const { groupId } = group;
    // The hard state comes first: no entry in the log may have a later term than the hard state
    // before it.
    const { hardState } = request;
    if (hardState !== null && writing.written === 0 && !bugPlanted('cluster-hard-state-unwritten')) {
      const { term, vote } = hardState;
      // Recovery applies entries as soon as it reads a commit index. The index must therefore not cover the entries
      // written below, because the log may still contain replaced entries at their indexes.
      const inLog = bugPlanted('cluster-commit-before-entries') ? Infinity : (entries[0]?.index ?? Infinity) - 1;
      const commit = Math.min(hardState.commit, inLog);
      if (!log.appendHardState(groupId, replicaId, term, vote, commit)) return false;
    }
    for (; writing.written < entries.length; writing.written++) {
      const { term, index, kind, revision, data } = entries[writing.written]!;
      // Raft's own entries are urgent: without them a group can't serve, not even reads.
      const urgent = kind !== 'normal';
      const at = log.reserveEntry(groupId, replicaId, term, index, revision, entryKindOf(kind), data.length, urgent);
      if (at < 0) return false;
      copyShared(log.bytes, at, data);
    }
    this.#writing.push(writing);
    this.#unsealed++;
    this.#turns.requestSeal();
    return true;
  }

  #takeDurable(): void {
    this.#bounds.durable(this.#durableSequence);
    let head = this.#writing.peek();
    const durable = bugPlanted('cluster-persisted-before-durable') ? Infinity : this.#durableSequence;
    while (head !== undefined && head.logSequence !== -1 && head.logSequence <= durable) {
      this.#writing.shift();
      failpoint('cluster-write-durable');
      head.raft.persisted(head.request.sequence);
      this.#turns.schedule(head.group);
      head = this.#writing.peek();
    }
    this.#log.release(this.#durableSequence);
    if (bugPlanted('cluster-full-log-spins') && this.#backlog.length > 0) this.#turns.requestSeal();
    this.#onDurable();
  }
}
