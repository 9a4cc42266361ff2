// Without a quorum, no leader decides which entries of a Raft group count. A salvage decides as an election would: the
// log with the highest last term and index wins, including its entries above the commit index. A client may have had a
// response for those, because a follower learns of a commit only afterwards.
//
// Other replicas fill the gaps of that log, but may also have entries that were replaced. An entry belongs to the
// winning log if a later entry of that log has the same term, or directly follows it (Raft's Log Matching property).
import { CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import { isDirectoryOf } from '../../replication/raft/configuration.ts';
import { decodeConfiguration } from '../../replication/raft/configuration-codec.ts';
import type { MemberId } from '../../replication/raft/entry.ts';
import type { FoundEntry, Replica } from './replica.ts';

/** Entries that no directory has. They lie between two revisions. */
export interface Gap {
  readonly entries: number;
  readonly afterRevision: Revision;
  readonly beforeRevision: Revision;
}

/** The newest log of a group that its replicas yield together. */
export class GroupLog {
  readonly groupId: number;
  /** The replica with the newest tables is the first. */
  readonly replicas: readonly Replica[];
  /** Ascending, perhaps with gaps. */
  readonly entries: readonly FoundEntry[];
  readonly committed: Replica['committed'];
  readonly last: Replica['committed'];
  /** The replica that has the last entry. */
  readonly newest: Replica;
  /** The entries after this index reach the newest tables without a gap. So tables at this index or above are usable. */
  readonly baseIndex: number;
  /** The gaps after the newest tables. */
  readonly gaps: readonly Gap[];

  /** Takes at least one replica. Throws `configuration` if the replicas contradict each other. */
  constructor(replicas: readonly Replica[]) {
    this.replicas = replicas.toSorted((a, b) => b.state.appliedIndex - a.state.appliedIndex);
    const { groupId, appliedIndex } = this.replicas[0]!.state;
    this.groupId = groupId;
    this.newest = replicas.reduce((a, b) => (b.committed.index > a.committed.index ? b : a));
    this.committed = this.last = this.newest.committed;
    const { index, term } = this.committed;
    for (const replica of replicas) {
      const end = replica.entries.get(replica.lastIndex);
      const isReplaced = (replica.entries.get(index)?.term ?? term) !== term;
      if (end === undefined || end.index <= index || isReplaced) continue;
      if ((end.term - this.last.term || end.index - this.last.index) > 0) [this.last, this.newest] = [end, replica];
    }
    this.entries = this.#matchingEntries();
    this.gaps = this.#findGaps();
    this.baseIndex = this.entries.reduceRight((base, entry) => (entry.index === base ? base - 1 : base), appliedIndex);
  }

  #findGaps(): Gap[] {
    const gaps: Gap[] = [];
    let { appliedIndex: index, revision } = this.replicas[0]!.state;
    for (const entry of this.entries) {
      if (entry.index <= index) continue;
      if (entry.index > index + 1)
        gaps.push({ entries: entry.index - index - 1, afterRevision: revision, beforeRevision: entry.revision });
      ({ index, revision } = entry);
    }
    return gaps;
  }

  /** Whether damage may have taken entries after the last one. */
  get mayLackEnd(): boolean {
    if (this.replicas.some(({ commitIndex }) => commitIndex > this.last.index)) return true;
    return !this.meetsEveryQuorum && this.replicas.some(({ mayLackEnd }) => mayLackEnd);
  }

  /** Whether every majority of the voters includes an intact replica. No later entry can then have been committed. */
  get meetsEveryQuorum(): boolean {
    const first = this.replicas[0]!;
    const change = this.entries.findLast(({ kind, index }) => kind === 'config' && index > first.state.appliedIndex);
    const configuration = change === undefined ? first.configuration : decodeConfiguration(change.data);
    const isIntact = (id: MemberId): boolean =>
      this.replicas.some(
        ({ identity, mayLackEnd }) => !mayLackEnd && isDirectoryOf(configuration.member(id)!, identity),
      );
    const { voters, outgoingVoters } = configuration;
    return voters.length > 0 && [voters, outgoingVoters].every((ids) => 2 * ids.filter(isIntact).length >= ids.length);
  }

  #matchingEntries(): FoundEntry[] {
    const lastOfTerm = new Map<number, number>();
    const extend = (term: number, index: number): unknown =>
      lastOfTerm.set(term, Math.max(index, lastOfTerm.get(term) ?? 0));
    extend(this.last.term, this.last.index);
    for (const replica of this.replicas) for (const [term, index] of replica.committedByTerm) extend(term, index);

    const matching: FoundEntry[] = [];
    for (const entry of this.replicas
      .flatMap(({ entries }) => [...entries.values()])
      .sort((a, b) => b.index - a.index)) {
      const { term, index, revision, replica } = entry;
      if (index > (lastOfTerm.get(term) ?? 0)) continue;
      const previous = replica.entries.get(index - 1);
      if (entry.followsPrevious && previous !== undefined) extend(previous.term, previous.index);
      const known = matching.at(-1);
      if (known?.index !== index) matching.push(entry);
      else if (known.term !== term || known.revision !== revision) throw differentClusters(known.replica, replica);
    }
    return matching.reverse();
  }
}

export function differentClusters(a: { readonly path: string }, b: { readonly path: string }): CairnError {
  return new CairnError(
    'configuration',
    `${a.path} and ${b.path} belong to different clusters; salvage each cluster separately`,
  );
}
