// After a restart, the manifest has each group's state as of its last flush, and the shared log has what followed. The log
// is append-only, so it also has entries that a later leader replaced, entries of dropped replicas, and *copies* of
// entries (tail-copy.ts). Some of its records may be unreadable. This file replays the log in order, and rebuilds the
// Raft log, the hard state and the memtable rows of each replica that the manifest names.
//
// Invariants:
// - An entry replaces all earlier entries at its index and above, unless it repeats an entry of the same term.
// - Only entries that are known to be committed are applied, and an applied entry is never replaced.
// - The recovered log has no gap. After damage, an entry is *trusted* only if it provably continues that log.
// - An unreadable entry may have been acknowledged, so it never counts as unwritten. The replica gets a *repair bound*,
//   an upper limit of its last entry, which restricts its votes (rule damaged-is-not-absent).

import { CorruptionError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Revision } from '../../../base/times.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import type { LoggedEntry } from '../../../storage/log/entry-reader.ts';
import type { LogRecoverySink } from '../../../storage/log/recovery.ts';
import type { GroupState } from '../../../storage/lsm/version/version-edit.ts';
import { decodeConfiguration } from '../../raft/configuration-codec.ts';
import { initialConfiguration, NO_CONFIGURATION, type Configuration } from '../../raft/configuration.ts';
import { entryBytes, NO_DATA, NO_MEMBER, type Entry, type MemberId } from '../../raft/entry.ts';
import type { ConfigurationAt } from '../../raft/membership.ts';
import { NOTHING_LOST, type RaftStart, type RepairBound } from '../../raft/options.ts';
import type { TermRun } from '../../raft/raft-log.ts';
import { TRANSACTIONS } from '../../../storage/lsm/row-key.ts';
import { applyWrite, hasNamespace } from '../apply.ts';
import { COPIED, COPY_ENDS, kindOfEntry } from '../entry-kinds.ts';
import { MANY_KEYS } from '../rows.ts';
import { partitionOfGroup } from '../group-ids.ts';
import { TailBehindDamage } from './tail-behind-damage.ts';

/**
 * Applied entries up to this size stay in memory for slow followers. Older ones are read from the
 * log.
 */
const KEPT_BYTES = 1 << 20;

/**
 * A replica that has lost its last terms skips to the number of seconds since this time. That number grows faster than
 * terms, so it is also above the term to which another member may have skipped.
 */
const TERM_EPOCH_MS = Date.UTC(2020, 0);
/** If the wall clock is behind, the replica skips far more terms than one segment of the log can have seen. */
const SKIPPED_TERMS = 1_000_000;

/** A group as manifest and log describe it. */
export interface RecoveredGroup {
  readonly partition: number;
  readonly replicaId: number;
  readonly raft: RaftStart;
  /** The newest member id that this node has had in the group. */
  readonly lastMemberId: MemberId;
  readonly appliedTerm: number;
  readonly revision: Revision;
  readonly hasOpenTransactions: boolean;
}

/**
 * Replays the log at startup. Applies the entries that are known to be committed: all entries if this node is the sole
 * voter, otherwise those up to a logged commit index. The rest wait in memory for the group's leader.
 */
export class GroupRecovery implements LogRecoverySink {
  readonly #byReplica = new Map<number, Recovering>();

  /** `initialReplicas` lists the founding nodes of each group, in the order of `states`. */
  constructor(
    engine: Engine,
    nodeId: string,
    initialReplicas: readonly (readonly string[])[],
    states: readonly GroupState[],
  ) {
    for (const [i, state] of states.entries()) {
      this.#byReplica.set(state.replicaId, new Recovering(engine, nodeId, initialReplicas[i]!, state));
    }
  }

  /** The number of entries that the replay has applied. */
  get appliedCount(): number {
    return [...this.#byReplica.values()].reduce((sum, group) => sum + group.appliedCount, 0);
  }

  entry(
    _group: number,
    replicaId: number,
    term: number,
    index: number,
    revision: Revision,
    kind: number,
    bytes: Uint8Array,
    payloadStart: number,
    payloadLength: number,
  ): void {
    const group = this.#byReplica.get(replicaId);
    if (group === undefined) return;
    if ((kind & COPIED) === 0) {
      this.#take(group, { term, index, revision, kind }, bytes, payloadStart, payloadLength);
      return;
    }
    group.copied({ term, index, revision, kind, data: bytes.slice(payloadStart, payloadStart + payloadLength) });
    if ((kind & COPY_ENDS) === 0) return;
    for (const entry of group.takeCopy()) this.#take(group, entry, entry.data, 0, entry.data.length);
  }

  #take(
    group: Recovering,
    { term, index, revision, kind }: Omit<LoggedEntry, 'data'>,
    bytes: Uint8Array,
    payloadStart: number,
    payloadLength: number,
  ): void {
    if (index <= group.appliedIndex) {
      group.passed();
      return;
    }
    // Entries of an earlier term than the applied ones were replaced.
    if (term < group.appliedTerm) return;
    const entryKind = kindOfEntry(kind);
    const where = `log, group ${group.groupId}, entry ${index}`;
    if (entryKind === undefined) throw new CorruptionError(where, 'a known kind', String(kind));
    const isTrusted = group.trusts(term, index);
    if (isTrusted && entryKind === 'normal' && group.isOnlyMember && index === group.lastIndex + 1) {
      // This is the common case, and it needs no copy.
      group.applyRows(revision, bytes, payloadStart, payloadLength);
      group.appliedWithoutKeeping(term, index, revision);
    } else {
      const data = payloadLength === 0 ? NO_DATA : bytes.slice(payloadStart, payloadStart + payloadLength);
      const entry = { term, index, kind: entryKind, revision, data };
      if (isTrusted) group.append(entry);
      else group.tailBehindDamage.add(entry);
    }
  }

  hardState(_group: number, replicaId: number, term: number, vote: number, commit: number): void {
    this.#byReplica.get(replicaId)?.hardState(term, vote, commit);
  }

  /** Lost entries must not count as never written (rule damaged-is-not-absent). */
  lost(replicaId: number, term: number, index: number, kind: number): void {
    this.#byReplica.get(replicaId)?.lostUpTo(term, index, kind);
  }

  damaged(items: number): void {
    for (const group of this.#byReplica.values()) group.damaged(items);
  }

  /** The end of the log is missing, with any number of entries and votes. */
  lostEnd(wallMs: number): void {
    for (const group of this.#byReplica.values()) group.lostEnd(wallMs);
  }

  result(): RecoveredGroup[] {
    return [...this.#byReplica.values()].map((group) => group.result());
  }
}

class Recovering {
  readonly groupId: number;
  readonly #engine: Engine;
  readonly #nodeId: string;
  readonly replicaId: number;
  readonly #memberId: MemberId;
  readonly #hasLeft: boolean;
  hasOpenTransactions: boolean;
  appliedIndex: number;
  appliedTerm: number;
  #revision: Revision;
  #term: number;
  #vote: number;
  #commit: number;
  /** The configurations in force at the applied index and at the end of the log. */
  #applied: ConfigurationAt;
  #newest: Configuration;
  /** The last compacted entry, which precedes the log. */
  #base: { index: number; term: number };
  /**
   * The last entry that is not in memory. `#runs` has the terms of those between `#base` and it.
   */
  #released: { index: number; term: number; revision: Revision };
  #runs: TermRun[] = [];
  #entries: Entry[] = [];
  #keptBytes = 0;
  appliedCount = 0;
  /**
   * Null while the log is intact. After damage, the last entry that this replica had, or an upper bound for it. That
   * entry may be readable, but a gap separates it from the recovered entries.
   */
  #lost: { readonly term: number; readonly index: number } | null = null;
  /** Ends with the entry that `#lost` names, or is empty. */
  readonly tailBehindDamage = new TailBehindDamage();
  /** A copy of the end of the log (tail-copy.ts), as far as it was read. */
  #copy: LoggedEntry[] = [];

  constructor(engine: Engine, nodeId: string, initialReplicas: readonly string[], state: GroupState) {
    this.#engine = engine;
    this.#nodeId = nodeId;
    this.groupId = state.groupId;
    this.replicaId = state.replicaId;
    this.#hasLeft = state.hasLeft;
    this.hasOpenTransactions = state.hasOpenTransactions;
    this.appliedIndex = state.appliedIndex;
    this.appliedTerm = state.appliedTerm;
    this.#revision = state.revision;
    this.#term = state.term;
    this.#vote = state.vote;
    this.#commit = state.appliedIndex;
    this.#newest =
      state.configuration.length === 0
        ? bootstrapConfiguration(nodeId, initialReplicas)
        : decodeConfiguration(state.configuration);
    // Before the first flush, use the member id of the initial configuration, even if the log later removes it.
    const initialId = this.#newest.members.find((member) => member.nodeId === nodeId)?.id ?? NO_MEMBER;
    this.#memberId = state.memberId === NO_MEMBER ? initialId : state.memberId;
    this.#applied = { index: state.configIndex, configuration: this.#newest };
    this.#base = { index: state.appliedIndex, term: state.appliedTerm };
    this.#released = { ...this.#base, revision: state.revision };
  }

  get lastIndex(): number {
    return this.#released.index + this.#entries.length;
  }

  /** A sole voter's whole log is committed. */
  get isOnlyVoter(): boolean {
    const { soleVoter } = this.#newest;
    return soleVoter !== undefined && this.#newest.member(soleVoter)?.nodeId === this.#nodeId;
  }

  get isOnlyMember(): boolean {
    return this.isOnlyVoter && this.#newest.members.length === 1;
  }

  /**
   * Up to `items` entries are unreadable. They may include the end of a copy (tail-copy.ts) whose original has been
   * released, so an unfinished copy is treated as lost too.
   */
  damaged(items: number): void {
    const index = this.#lost?.index ?? this.lastIndex;
    this.#lost = { term: Infinity, index: index + items + this.takeCopy().length };
    this.tailBehindDamage.clear();
  }

  /**
   * The replica may have voted in later terms, so it skips to a term that no election can have reached. That deposes its
   * leader. It votes for nobody until the other members have elected a leader without it, and have sent it their log.
   */
  lostEnd(wallMs: number): void {
    if (this.#memberId === NO_MEMBER || this.#hasLeft) return;
    this.damaged(0);
    this.#lost = { term: Infinity, index: Number.MAX_SAFE_INTEGER };
    const seconds = Math.floor((wallMs - TERM_EPOCH_MS) / 1000);
    this.#term = seconds > this.#term ? seconds : this.#term + SKIPPED_TERMS;
    this.#vote = 0;
  }

  /** Records the term and index of the last unreadable entry. */
  lostUpTo(term: number, index: number, kind: number): void {
    if ((kind & COPIED) !== 0) {
      // The rest of this copy must not be joined to a part of an earlier copy.
      this.#copy = [];
      // A lost part of a copy can be ignored: the originals still exist, or the copy's last entry reveals the loss.
      if ((kind & COPY_ENDS) === 0) return;
    }
    if (index <= this.appliedIndex) this.passed();
    // Otherwise it was replaced later, or it is a copy of an entry that is here.
    else if (term >= this.appliedTerm && (this.#lost !== null || this.#termAt(index) !== term)) {
      this.#endsBehindDamage(term, index);
      this.tailBehindDamage.clear();
    }
  }

  /**
   * Collects an entry of a copy (tail-copy.ts). An unfinished copy is discarded, because its originals still exist. No
   * copied entry was committed when the copy began. If an earlier commit index covers these indexes, it refers to
   * different entries that were later lost to damage.
   */
  copied(entry: LoggedEntry): void {
    if (this.#copy.at(-1)?.index !== entry.index - 1) {
      this.#copy = [];
      this.#commit = Math.min(this.#commit, entry.index - 1);
    }
    this.#copy.push(entry);
  }

  takeCopy(): readonly LoggedEntry[] {
    const copy = this.#copy;
    this.#copy = [];
    return copy;
  }

  /**
   * Whether the entry is known to continue the recovered log. After damage, its predecessor must be present, and be
   * either applied or of the same term (so one leader wrote both). The lost entries were then replaced or received
   * again; `Repairs` tracks whether all of them were. Otherwise the log is treated as ending before the damage.
   */
  trusts(term: number, index: number): boolean {
    // A gap without damage: an earlier start found the damage, in a segment that is gone by now.
    if (this.#lost === null && index <= this.lastIndex + 1) return true;
    if (index - 1 <= this.appliedIndex || this.#termAt(index - 1) === term) {
      this.#lost = null;
      return true;
    }
    this.#endsBehindDamage(term, index);
    return false;
  }

  /**
   * An entry replaces all entries at its index and above, even if it is unreadable or follows a gap. If a leader still
   * has the replaced entries, it resends them, and they reappear later in the log.
   */
  #endsBehindDamage(term: number, index: number): void {
    this.#cutFrom(index);
    this.#lost = { term, index };
    if (term <= this.#term) return;
    this.#term = term;
    this.#vote = 0;
  }

  /**
   * Called for a logged entry that is already applied. All lower entries are applied too, and writing this entry
   * truncated any higher entries that were read so far.
   */
  passed(): void {
    this.#cutFrom(this.appliedIndex + 1);
    this.#lost = null;
  }

  /** The term of an entry in memory, or 0 if the entry is not in memory. */
  #termAt(index: number): number {
    return this.#entries[index - 1 - this.#released.index]?.term ?? 0;
  }

  applyRows(revision: Revision, bytes: Uint8Array, start: number, length: number): void {
    const namespaces = applyWrite(this.#engine, this.replicaId, revision, bytes, start, length, MANY_KEYS);
    if (hasNamespace(namespaces, TRANSACTIONS)) this.hasOpenTransactions = true;
  }

  appliedWithoutKeeping(term: number, index: number, revision: Revision): void {
    this.#entries = [];
    this.#keptBytes = 0;
    // No other node needs the entry.
    this.#base = { index, term };
    this.#runs = [];
    this.#released = { index, term, revision };
    this.#noteApplied(index, term, revision);
  }

  append(entry: Entry): void {
    // This is a copy (tail-copy.ts) of an entry that was already read, so it does not truncate later entries.
    if (this.lastIndex >= entry.index && this.#termAt(entry.index) === entry.term) return;
    if (this.lastIndex >= entry.index && bugPlanted('cluster-recovery-keeps-replaced')) return;
    this.#cutFrom(entry.index);
    this.#entries.push(entry);
    this.#keptBytes += entryBytes(entry);
    if (entry.kind === 'config') this.#newest = decodeConfiguration(entry.data);
    this.#applyCommitted();
  }

  hardState(term: number, vote: number, commit: number): void {
    if (term < this.#term) return;
    this.#term = term;
    this.#vote = vote;
    // After damage, the commit index may refer to lost entries that replaced the recovered entries.
    if (commit > this.#commit && this.#lost === null) this.#commit = commit;
    this.#applyCommitted();
  }

  /** Throws a CorruptionError if entries are lost that no other node has. */
  result(): RecoveredGroup {
    if (this.isOnlyVoter && this.#lost !== null) {
      const where = `log, group ${this.groupId}, after entry ${this.lastIndex}`;
      const isBounded = this.#lost.index < Number.MAX_SAFE_INTEGER;
      const found = isBounded
        ? `damage, up to entry ${this.#lost.index} at most`
        : 'that its newest segment is missing or cut short';
      throw new CorruptionError(where, 'all that its only voter has written', found);
    }
    const lastTerm = this.#entries.at(-1)?.term ?? this.#released.term;
    const currentTerm = Math.max(this.#term, lastTerm);
    const { index, term } = this.#base;
    return {
      partition: partitionOfGroup(this.groupId),
      replicaId: this.replicaId,
      lastMemberId: this.#memberId,
      appliedTerm: this.appliedTerm,
      revision: this.#revision,
      hasOpenTransactions: this.hasOpenTransactions,
      raft: {
        group: this.groupId,
        id: this.#hasLeft ? NO_MEMBER : this.#memberId,
        hardState: {
          term: currentTerm,
          vote: lastTerm > this.#term ? 0 : this.#vote,
          commit: this.#lost !== null ? this.appliedIndex : Math.max(this.appliedIndex, this.#commit),
        },
        log: {
          baseIndex: index,
          baseTerm: term,
          runs: this.#runs,
          revision: this.#released.revision,
          entries: this.#entries,
        },
        appliedIndex: this.appliedIndex,
        configuration: this.#applied,
        ...this.#repairBound(currentTerm),
        tailBehindDamage: this.#lost === null ? [] : this.tailBehindDamage.entries,
      },
    };
  }

  /** There is no bound if the log is intact, or if the replica was removed and no leader would repair it. */
  #repairBound(currentTerm: number): RepairBound {
    if (this.#lost === null || this.#hasLeft || bugPlanted('cluster-damage-forgotten')) return NOTHING_LOST;
    // No entry can have a later term than the replica's current term.
    return { repairIndex: this.#lost.index, repairTerm: Math.min(this.#lost.term, currentTerm) };
  }

  /** Truncates entries that a later leader has replaced. */
  #cutFrom(index: number): void {
    while (this.lastIndex >= index) this.#cutLast();
  }

  #cutLast(): void {
    const cut = this.#entries.pop()!;
    this.#keptBytes -= entryBytes(cut);
    if (cut.kind !== 'config') return;
    const before = this.#entries.findLast(({ kind }) => kind === 'config');
    this.#newest = before === undefined ? this.#applied.configuration : decodeConfiguration(before.data);
  }

  #applyCommitted(): void {
    const all = this.isOnlyVoter || bugPlanted('cluster-recovery-applies-tail');
    while (this.appliedIndex < this.lastIndex && (this.appliedIndex < this.#commit || all)) {
      const entry = this.#entries[this.appliedIndex - this.#released.index]!;
      const { index, term, kind, revision, data } = entry;
      if (kind === 'normal') {
        this.applyRows(revision, data, 0, data.length);
      } else if (kind === 'config') {
        this.#applied = { index, configuration: decodeConfiguration(data) };
      }
      this.#noteApplied(index, term, revision);
    }
    this.#trimMemory();
  }

  #noteApplied(index: number, term: number, revision: Revision): void {
    this.appliedIndex = index;
    this.appliedTerm = term;
    this.#revision = revision;
    this.appliedCount++;
  }

  /**
   * Keeps the newest applied entries in memory, for slow followers. Older ones can be read from the
   * log.
   */
  #trimMemory(): void {
    if (this.#keptBytes <= 2 * KEPT_BYTES) return;
    let drop = 0;
    while (this.#keptBytes > KEPT_BYTES && this.#released.index < this.appliedIndex) {
      const entry = this.#entries[drop++]!;
      this.#keptBytes -= entryBytes(entry);
      const { index, term, revision } = entry;
      if (this.#runs.at(-1)?.term === term) this.#runs.pop();
      this.#runs.push({ lastIndex: index, term });
      this.#released = { index, term, revision };
    }
    if (drop === 0) return;
    this.#entries = this.#entries.slice(drop);
  }
}

/** The first configuration of a group, as this node knows it: an empty one if it has no replica. */
function bootstrapConfiguration(nodeId: string, initialReplicas: readonly string[]): Configuration {
  return initialReplicas.includes(nodeId) ? initialConfiguration(initialReplicas) : NO_CONFIGURATION;
}
