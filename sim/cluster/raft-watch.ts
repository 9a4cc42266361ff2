import { xxHash32 } from '../../src/base/hash.ts';
import type { GroupHost } from '../../src/replication/groups/group-host.ts';
import type { PreparedSplit } from '../../src/replication/cluster/members/split-state.ts';
import type { Configuration } from '../../src/replication/raft/configuration.ts';
import type { Log } from '../../src/storage/log/log.ts';
import type { Entry, MemberId } from '../../src/replication/raft/entry.ts';
import type { Raft } from '../../src/replication/raft/raft.ts';
import type { Ready } from '../../src/replication/raft/ready.ts';
import { RowReader } from '../../src/replication/groups/rows.ts';
import { USER_DATA } from '../../src/storage/lsm/row-key.ts';
import type { Group } from '../../src/replication/groups/group.ts';
import type { LogEntry } from '../checkers/log-mirror.ts';
import type { ClockCeiling } from '../checkers/clock-ceiling.ts';
import { DiskLog } from '../checkers/disk-log.ts';
import { InvariantViolation } from '../checkers/invariant-violation.ts';
import { RaftInvariants } from '../checkers/raft-invariants.ts';
import type { Reached } from './reached.ts';
import type { Lineage } from './splits/lineage.ts';

/**
 * Calls that change a core. `propose` is not one of them: the entry's bytes are written after it,
 * before the next call.
 */
const CALLS = [
  'step',
  'tick',
  'persisted',
  'ready',
  'transferLeadership',
  'setCommitFence',
  'entriesLoaded',
  'compact',
] as const;

export type News = 'elected' | 'log replaced';
/** Called in the middle of the event. */
type OnNews = (news: News, nodeId: string) => void;

/** Called for each entry that is appended to a log, possibly more than once. `Lineage` numbers the groups. */
export type OnEntry = (group: number, entry: Entry, previousTerm: number) => void;

/** Called for each entry that a replica applies while it runs. Such an entry is committed. */
export type OnApplied = (group: number, index: number, term: number) => void;

export interface Election {
  readonly node: string;
  readonly groupId: number;
  readonly term: number;
  /** The leader of the previous term had started a leadership transfer, to this member or to another. */
  readonly isHandedOver: boolean;
}

/** The last observed state of one Raft core. */
interface Seen {
  /** As `Lineage` numbers it. */
  readonly group: number;
  readonly name: string;
  readonly raft: Raft;
  term: number;
  leaderTerm: number;
  /** A leader must assign only revisions above the timestamps of all reads before its election. */
  lowestRevision: number;
  /** 0 if the log needs no repair. */
  repairIndex: number;
  readonly startTerm: number;
  readonly disk: DiskLog;
  commit: number;
  /** `terms` holds the terms of the entries after this index. */
  base: number;
  readonly terms: number[];
}

/**
 * Watches the Raft cores of running nodes, and tells `RaftInvariants` after each call what has
 * changed. Production code knows nothing of this: the watch wraps methods of its objects.
 */
export class RaftWatch {
  /** Null after a rewind. */
  #invariants: RaftInvariants | null = new RaftInvariants();
  /** The highest timestamp of a confirmed read, by group and term. */
  readonly #readClocks = new Map<number, Map<number, number>>();
  /** The newest core of each member, running or not. */
  readonly #cores = new Map<number, Map<string, Raft>>();
  readonly #disks = new WeakMap<Raft, DiskLog>();
  readonly #reached: Reached;
  readonly #lineage: Lineage;
  readonly #fail: (error: unknown) => void;
  readonly #rows = new RowReader();
  /** The replica that a group of a node has now. */
  readonly #current = new WeakMap<Group, Seen>();
  readonly #onNews: OnNews;
  /** By group: the last term whose leader asked another member to stand. */
  readonly #handedOver = new Map<number, number>();
  /** Called in the middle of the election. */
  onElection: (election: Election) => void = () => {};
  readonly onEntry: OnEntry[] = [];
  readonly onApplied: OnApplied[] = [];
  readonly #ceiling: ClockCeiling | null;

  constructor(
    reached: Reached,
    lineage: Lineage,
    ceiling: ClockCeiling | null,
    fail: (error: unknown) => void,
    onNews: OnNews,
  ) {
    this.#reached = reached;
    this.#lineage = lineage;
    this.#ceiling = ceiling;
    this.#fail = fail;
    this.#onNews = onNews;
  }

  /**
   * Call this when a node has recovered from its disk, before it receives any message. `isFirst` means that no earlier
   * start has succeeded.
   */
  started(host: GroupHost, log: Log, isFirst: boolean): void {
    const groups = host.allGroups.filter(({ isPresent }) => isPresent);
    if (isFirst) for (const { groupId, raft } of groups) this.#invariants?.neverBegan(groupId, String(raft.id));
    const numberOf = (groupId: number): number => this.#lineage.groupOf(groupId, host.groups.length);
    for (const group of groups) this.#check(() => this.#startedGroup(group, numberOf(group.groupId)));
    for (const group of host.allGroups) this.#coverCores(group, numberOf(group.groupId));
    this.#coverLog(groups, log, numberOf);
  }

  /** Call this when the first node has committed a split, before any child starts. */
  split(split: PreparedSplit): void {
    const revision = Math.max(...split.parents.map((seal) => seal.revision));
    for (const child of this.#lineage.split(split)) {
      const { parent, index } = this.#lineage.originOf(child)!;
      this.#invariants?.split(parent, index, child, revision);
    }
  }

  /** As in `RaftInvariants`. */
  forgot(group: number, member: number): void {
    this.#invariants?.forgot(group, String(member));
  }

  /** All members have gone back in time, so what they did before no longer binds them. */
  rewound(): void {
    this.#invariants = null;
    this.#readClocks.clear();
  }

  /** Replicas come and go while the node runs. */
  #coverCores(group: Group, number: number): void {
    let { raft } = group;
    Object.defineProperty(group, 'raft', {
      get: () => raft,
      set: (next: Raft) => {
        raft = next;
        this.#current.delete(group);
        if (group.isPresent) this.#check(() => this.#startedGroup(group, number));
      },
    });
    const applied = group.applied.bind(group);
    group.applied = (entry) => {
      const { index, term, revision } = entry;
      const seen = this.#current.get(group);
      if (seen !== undefined) this.#check(() => this.#applied(seen, index, term, revision));
      for (const hear of this.onApplied) hear(number, index, term);
      applied(entry);
    };
  }

  /** Recovery treats all entries up to a commit index in the log as committed. This checks that they are. */
  #coverLog(groups: readonly Group[], log: Log, numberOf: (groupId: number) => number): void {
    const watched = new Set(groups.map(({ groupId }) => groupId));
    const written = new Map<number, Map<number, number>>();
    for (const { replicaId, raft } of groups) {
      const terms = new Map<number, number>();
      for (let index = raft.baseIndex + 1; index <= raft.lastIndex; index++) terms.set(index, raft.termAt(index));
      written.set(replicaId, terms);
    }
    const reserveEntry = log.reserveEntry.bind(log);
    log.reserveEntry = (group, replicaId, term, index, ...rest) => {
      const at = reserveEntry(group, replicaId, term, index, ...rest);
      if (at < 0) return at;
      let terms = written.get(replicaId);
      if (terms === undefined) written.set(replicaId, (terms = new Map()));
      terms.set(index, term);
      return at;
    };
    const checked = new Map<number, number>();
    const appendHardState = log.appendHardState.bind(log);
    log.appendHardState = (group, replicaId, term, vote, commit) => {
      if (!watched.has(group)) return appendHardState(group, replicaId, term, vote, commit);
      const from = checked.get(replicaId) ?? 0;
      this.#check(() =>
        this.#invariants?.commitWritten(numberOf(group), from, commit, written.get(replicaId) ?? new Map()),
      );
      checked.set(replicaId, Math.max(from, commit));
      return appendHardState(group, replicaId, term, vote, commit);
    };
  }

  /** A violation ends the run. It must not look like an error of the watched code. */
  #check(look: () => void): void {
    try {
      look();
    } catch (error) {
      this.#fail(error);
    }
  }

  #startedGroup(group: Group, number: number): void {
    const { raft } = group;
    const name = String(raft.id);
    const { term, vote, commit } = raft.hardState;
    // Entries that are only on disk can't be compared.
    const base = raft.memoryFirst - 1;
    const entries: LogEntry[] = [];
    for (let index = base + 1; index <= raft.lastIndex; index++) {
      entries.push(entryAt(raft, index));
      for (const hear of this.onEntry) hear(number, raft.entry(index), raft.termAt(index - 1));
    }
    this.#checkFirstVoters(number, raft);
    this.#invariants?.recovered(number, name, {
      term,
      votedFor: vote === 0 ? null : String(vote),
      repairing: raft.repairing,
      isAlone: raft.isSoleVoter,
      hasAppliedAlone: raft.configurationAt(raft.appliedIndex)?.configuration.soleVoter === raft.id,
      appliedIndex: raft.appliedIndex,
      snapshot: { index: base, term: raft.termAt(base) },
      entries,
    });
    if (raft.isSoleVoter) this.#reached.count('starts of an only voter');
    if (entries.length > 0) this.#reached.count('logs recovered');
    if (raft.repairing) this.#reached.count('groups damaged');
    if (raft.lastIndex > commit) this.#reached.count('uncommitted tails recovered');
    this.#coresOf(number).set(name, raft);
    const terms = entries.map((entry) => entry.term);
    const seen: Seen = {
      group: number,
      name,
      raft,
      term,
      leaderTerm: 0,
      lowestRevision: 0,
      repairIndex: raft.repairIndex,
      startTerm: term,
      disk: new DiskLog(base, terms),
      commit: raft.appliedIndex,
      base,
      terms,
    };
    this.#disks.set(raft, seen.disk);
    this.#look(seen);
    this.#cover(group, seen);
  }

  #checkFirstVoters(group: number, raft: Raft): void {
    const origin = this.#lineage.originOf(group);
    if (origin?.index !== raft.lastIndex) return;
    const parent = [...this.#coresOf(origin.parent).values()].reduce((a, b) => (b.commitIndex > a.commitIndex ? b : a));
    const expected = votersOf(parent.configurationAt(parent.commitIndex)!.configuration);
    const found = votersOf(raft.configuration);
    if (found === expected) return;
    throw new InvariantViolation('children-keep-their-voters', `group ${group}: expected ${expected}, found ${found}`);
  }

  #cover(group: Group, seen: Seen): void {
    const raft = seen.raft as unknown as Record<string, (...parameters: never[]) => unknown>;
    for (const name of CALLS) {
      const call = raft[name]!.bind(raft);
      raft[name] = (...parameters) => {
        const result = call(...parameters);
        if (this.#isReplaced(seen)) return result;
        this.#check(() => {
          if (name === 'compact') this.#compacted(seen);
          if (name === 'persisted') seen.disk.completed(Number(parameters[0]));
          this.#look(seen);
          this.#lookAtRepair(seen);
          if (name !== 'ready') return;
          this.#heardOf(seen, result as Ready);
          const { persist } = result as Ready;
          if (persist !== null) seen.disk.handedOut(persist, (index) => seen.raft.termAt(index));
        });
        return result;
      };
    }
    this.#current.set(group, seen);
  }

  /**
   * A killed process stays in memory, and a client that closes a range there can resume its promises. It reaches no
   * disk and no network, so its steps must not count as those of the member's next process.
   */
  #isReplaced({ group, name, raft }: Seen): boolean {
    return this.#coresOf(group).get(name) !== raft;
  }

  #look(seen: Seen): void {
    const { raft, group, name } = seen;
    const invariants = this.#invariants;
    const { term } = raft;
    if (seen.leaderTerm !== 0 && (raft.role !== 'leader' || seen.leaderTerm !== term)) {
      invariants?.steppedDown(group, name);
      seen.leaderTerm = 0;
      this.#reached.count('leaders stepped down');
    }
    if (term !== seen.term) invariants?.term(group, name, term);
    seen.term = term;
    if (raft.role !== 'leader') seen.lowestRevision = Infinity;
    else if (seen.leaderTerm === 0) seen.lowestRevision = this.#readBefore(group, term);
    this.#lookAtLog(seen);
    if (raft.role === 'leader' && seen.leaderTerm === 0) {
      seen.leaderTerm = term;
      invariants?.becameLeader(group, name, term);
      this.#reached.count('elections');
      this.#tell('elected', raft);
      const node = raft.configuration.member(raft.id)?.nodeId ?? name;
      const groupId = this.#lineage.placeOf(group).partition + 1;
      const isHandedOver = this.#handedOver.get(group) === term - 1;
      if (this.#lineage.isCurrent(group)) this.onElection({ node, groupId, term, isHandedOver });
    }
    if (raft.role === 'leader' && raft.durableIndex > 0) invariants?.acknowledged(group, name, raft.durableIndex);
    if (raft.commitIndex !== seen.commit) {
      invariants?.committed(group, name, raft.commitIndex);
      if (raft.role === 'leader') this.#isOnQuorum(seen, raft.commitIndex);
      seen.commit = raft.commitIndex;
    }
  }

  #lookAtRepair(seen: Seen): void {
    const { raft, repairIndex, startTerm } = seen;
    if (repairIndex === 0 || raft.repairing) return;
    seen.repairIndex = 0;
    this.#reached.count('groups repaired');
    const { durableIndex } = raft;
    const isAnswer = durableIndex < repairIndex && raft.termAt(durableIndex) <= startTerm;
    if (isAnswer) this.#reached.count('repairs ended by an answer');
  }

  #compacted(seen: Seen): void {
    const { raft, group, name, base, terms } = seen;
    if (raft.baseIndex <= base) return;
    this.#invariants?.compacted(group, name, raft.baseIndex);
    terms.splice(0, raft.baseIndex - base);
    seen.base = raft.baseIndex;
    this.#reached.count('logs compacted');
  }

  #lookAtLog(seen: Seen): void {
    const { raft, group, name, terms } = seen;
    const { lastIndex, baseIndex } = raft;
    if (baseIndex > seen.base) {
      const term = raft.termAt(baseIndex);
      this.#invariants?.snapshotInstalled(group, name, baseIndex, term);
      this.#reached.count('logs replaced by a snapshot');
      this.#tell('log replaced', raft);
      if (terms[baseIndex - seen.base - 1] === term) {
        terms.splice(0, baseIndex - seen.base);
        if (lastIndex < baseIndex + terms.length) {
          const what = `a snapshot of ${baseIndex} cuts its log, which went on to ${baseIndex + terms.length}`;
          throw new InvariantViolation('Rule snapshot-before-log', `group ${group}, ${name}: ${what}`);
        }
      } else terms.length = 0;
      seen.base = baseIndex;
    }
    const { base } = seen;
    if (lastIndex === base + terms.length && (terms.length === 0 || terms.at(-1) === raft.termAt(lastIndex))) return;
    let same = Math.min(lastIndex, base + terms.length);
    // Logs that share an entry are equal up to it, which the invariants check.
    while (same > base && terms[same - base - 1] !== raft.termAt(same)) same--;
    if (same < base + terms.length) {
      this.#invariants?.truncated(group, name, same + 1);
      this.#reached.count('logs truncated');
      this.#tell('log replaced', raft);
      terms.length = same - base;
    }
    for (let index = same + 1; index <= lastIndex; index++) {
      this.#invariants?.appended(group, name, entryAt(raft, index));
      for (const hear of this.onEntry) hear(group, raft.entry(index), raft.termAt(index - 1));
      const { revision } = raft.entry(index);
      if (raft.role === 'leader') this.#ceiling?.check(revision, `group ${group}, ${name} appends: revision`);
      if (raft.role === 'leader' && revision <= seen.lowestRevision) {
        const what = `revision ${revision} at ${index}, a read of an earlier term relied on ${seen.lowestRevision}`;
        throw new InvariantViolation('Rule revisions-only-rise', `group ${group}, ${name} appends: ${what}`);
      }
      terms.push(raft.termAt(index));
    }
  }

  #tell(news: News, raft: Raft): void {
    const nodeId = raft.configuration.member(raft.id)?.nodeId;
    if (nodeId !== undefined) this.#onNews(news, nodeId);
  }

  /**
   * A leader that is elected late, in a term that is already over, commits nothing. So reads of
   * later terms don't bind it. All reads of its parent do.
   */
  #readBefore(group: number, term: number): number {
    const origin = this.#lineage.originOf(group);
    let latest = origin === undefined ? 0 : this.#readBefore(origin.parent, Infinity);
    for (const [readTerm, clock] of this.#readClocks.get(group) ?? []) {
      if (readTerm < term && clock > latest) latest = clock;
    }
    return latest;
  }

  #heardOf(seen: Seen, { messages, reads }: Ready): void {
    const { group, name, raft } = seen;
    let clocks = this.#readClocks.get(group);
    if (clocks === undefined) this.#readClocks.set(group, (clocks = new Map()));
    for (const { clock } of reads) {
      this.#ceiling?.check(clock, `group ${group}, ${name} reads: instant`);
      clocks.set(raft.term, Math.max(clock, clocks.get(raft.term) ?? 0));
    }
    for (const message of messages) {
      if (message.type === 'timeout_now') this.#handedOver.set(group, message.term);
      if (message.type === 'vote' && !message.pre) this.#invariants?.voted(group, name, message.term, name);
      else if (message.type === 'vote_reply' && message.granted && !message.pre)
        this.#invariants?.voted(group, name, message.term, String(message.to));
      else if ((message.type === 'append_reply' || message.type === 'heartbeat_reply') && message.index > 0)
        this.#invariants?.acknowledged(group, name, message.index);
    }
    for (const message of messages) {
      // A reply from an earlier term may acknowledge entries that were replaced before it was sent.
      if (message.term === raft.term && (message.type === 'append_reply' || message.type === 'heartbeat_reply')) {
        mustBeOnDisk(seen, 'Rule sync-before-answer', 'acknowledges', message.index);
      }
    }
  }

  #applied(seen: Seen, index: number, term: number, revision: number): void {
    const { group, name, raft } = seen;
    mustBeOnDisk(seen, 'Rule data-and-index-together', 'applies', index);
    const { data, kind } = raft.entry(index);
    const keys: string[] = [];
    if (kind === 'normal') {
      const rows = this.#rows.open(data, 0, data.length, 0);
      while (rows.next()) {
        const { keyStart, keyLength, namespace } = rows;
        const key = Buffer.from(data.buffer, data.byteOffset + keyStart, keyLength).toString('latin1');
        // Each partition has system rows of its own, which may share their names.
        const row = namespace === USER_DATA ? key : `${group} ${namespace} ${key}`;
        // An entry of a mirror may have several versions of a key, each with a revision of its own.
        if (rows.revision === 0 || !keys.includes(row)) keys.push(row);
      }
    }
    this.#invariants?.applied(group, name, { index, term, revision, hash: hashOf(data), keys });
  }

  /**
   * Checks that a committed entry is on the disks of a majority, according to what the disks have reported to their
   * cores.
   */
  #isOnQuorum({ group, name, raft }: Seen, index: number): void {
    const { voters, outgoingVoters, joint } = raft.configuration;
    const term = raft.termAt(index);
    const isDurable = (id: MemberId): boolean => {
      const core = this.#coresOf(group).get(String(id));
      // A repairing member counts for the entries that it acknowledged and lost, because it votes for no candidate that
      // lacks them.
      if (core?.repairing === true) return true;
      if (core === undefined) return false;
      // During the install of a repair, the core counts nothing as durable, although its disk keeps the entries.
      if (core.durableIndex < index) return core.durableIndex === 0 && this.#disks.get(core)!.has(index, term);
      return index <= core.baseIndex || core.termAt(index) === term;
    };
    for (const half of joint ? [voters, outgoingVoters] : [voters]) {
      const durable = half.filter(isDurable).length;
      if (durable * 2 > half.length) continue;
      const where = `group ${group}, ${name} commits ${index}`;
      throw new InvariantViolation(
        'Rule sync-before-answer',
        `${where}: it is durable on ${durable} of ${half.length}`,
      );
    }
  }

  #coresOf(group: number): Map<string, Raft> {
    let cores = this.#cores.get(group);
    if (cores === undefined) this.#cores.set(group, (cores = new Map()));
    return cores;
  }
}

function mustBeOnDisk({ disk, raft, group, name }: Seen, rule: string, does: string, index: number): void {
  // The core does not know the term of a compacted entry.
  const isThere = index <= raft.baseIndex ? index <= disk.lastIndex : disk.has(index, raft.termAt(index));
  if (isThere) return;
  const what = `${does} ${index} of term ${raft.termAt(index)} before its disk has it`;
  throw new InvariantViolation(rule, `group ${group}, ${name} ${what}`);
}

function votersOf(configuration: Configuration): string {
  const ids = [...configuration.voters, ...configuration.outgoingVoters];
  return ids.map((id) => `${id} on ${configuration.member(id)!.nodeId}`).join(', ');
}

function entryAt(raft: Raft, index: number): LogEntry {
  return { index, term: raft.termAt(index), hash: hashOf(raft.entry(index).data) };
}

function hashOf(data: Uint8Array): number {
  return xxHash32(data, 0, data.length);
}
