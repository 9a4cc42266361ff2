import type { NodeIdentity } from '../../replication/cluster/members/node-identity.ts';
import { COPIED, kindOfEntry } from '../../replication/groups/entry-kinds.ts';
import { META_GROUP } from '../../replication/groups/group-ids.ts';
import { RowReader } from '../../replication/groups/rows.ts';
import type { Configuration } from '../../replication/raft/configuration.ts';
import { decodeConfiguration } from '../../replication/raft/configuration-codec.ts';
import type { Entry } from '../../replication/raft/entry.ts';
import type { LoggedEntry } from '../../storage/log/entry-reader.ts';
import { CLUSTER_DATA, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { GroupState } from '../../storage/lsm/version/version-edit.ts';
import { readOldRows } from '../node/format-1/rewrite-log.ts';
import { isOfFormat1 } from '../node/format-1/upgrade.ts';
import type { CheckedTable } from './checked-table.ts';
import type { Row } from './rows.ts';

/** The last flushed entries are kept if they are small, because they show how recent transactions have ended. */
const RECENT_ENTRIES = 256;
const MAX_RECENT_ENTRY_BYTES = 8192;
/** The approximate memory of the objects for an entry and its row. */
const ENTRY_OVERHEAD_BYTES = 512;

export interface FoundEntry extends Entry {
  readonly replica: Replica;
  /** False after damage, which may have replaced the replica's previous entry. */
  readonly followsPrevious: boolean;
}

export interface EntryRow extends Row {
  readonly namespace: number;
}

export interface ReplicaOptions {
  readonly path: string;
  readonly identity: NodeIdentity;
  readonly state: GroupState;
  /** The configuration at the applied index. */
  readonly configuration: Configuration;
  /** The directory's sorted runs, newest first: each table of level 0, then each deeper level. */
  readonly runs: readonly (readonly CheckedTable[])[];
  /** If this is false, the state is inferred, and the runs are in no order of age. */
  readonly hasManifest: boolean;
}

/** What one data directory has of a Raft group: tables up to the applied index, and the readable entries of its log. */
export class Replica {
  readonly path: string;
  readonly identity: NodeIdentity;
  readonly state: GroupState;
  readonly configuration: Configuration;
  readonly hasManifest: boolean;
  readonly entries: Map<number, FoundEntry> = new Map();
  /** The last entry that is known to be committed. */
  committed: Pick<Entry, 'term' | 'index' | 'revision'>;
  /** For each term, the last index that is known to be committed. */
  readonly committedByTerm: Map<number, number> = new Map();
  /** The highest commit index in the log. Its entry may be unreadable. */
  commitIndex = 0;
  /** The index of the entry that was written last, or 0 if the log has none. */
  lastIndex = 0;
  /** True if damage follows the last readable entry. */
  mayLackEnd = false;
  /** If a table of the group has a hole, the newest flushed entries are kept up to this size, as they may fill it. */
  maxFlushedBytes: number | null = null;
  #flushedBytes = 0;
  /** No kept entry has a lower index. */
  #firstIndex = Infinity;
  readonly #runs: ReplicaOptions['runs'];
  #isSoleVoter: boolean;
  /** The first entry that was read after the last damage. */
  #firstAfterDamage = 0;

  constructor({ path, identity, state, configuration, runs, hasManifest }: ReplicaOptions) {
    this.path = path;
    this.identity = identity;
    this.state = state;
    this.configuration = configuration;
    this.committed = { term: state.appliedTerm, index: state.appliedIndex, revision: state.revision };
    this.committedByTerm.set(state.appliedTerm, state.appliedIndex);
    this.#runs = runs;
    this.hasManifest = hasManifest;
    this.#isSoleVoter = this.#votesAlone(configuration);
  }

  /** Format 1 has one namespace for each replica. */
  spaceOf(namespace: number): number {
    return isOfFormat1(this.identity) ? this.state.replicaId : spaceOf(this.state.replicaId, namespace);
  }

  /** The sorted runs that may have rows of the namespace, newest first. */
  runsOf(namespace: number): CheckedTable[][] {
    const space = this.spaceOf(namespace);
    return this.#runs.map((run) => run.filter((table) => table.overlaps(space))).filter((run) => run.length > 0);
  }

  /** Call this in the order of the log. */
  addEntry({ term, index, revision, kind: loggedKind, data }: LoggedEntry): void {
    const { entries, state } = this;
    const known = entries.get(index);
    if (known?.term === term) return;
    const followsPrevious = !this.mayLackEnd && index <= this.lastIndex + 1;
    // An entry replaces all later entries, unless it is a copy of an entry in a released segment (tail-copy.ts).
    if ((loggedKind & COPIED) === 0 || known !== undefined) {
      for (; this.lastIndex >= index; this.lastIndex--) this.#remove(this.lastIndex);
      this.#firstAfterDamage = this.mayLackEnd ? index : Math.min(this.#firstAfterDamage, index);
      this.mayLackEnd = false;
    }
    this.lastIndex = Math.max(this.lastIndex, index);
    const isRecent = index > state.appliedIndex - RECENT_ENTRIES && data.length <= MAX_RECENT_ENTRY_BYTES;
    if (index <= state.appliedIndex && !isRecent && this.maxFlushedBytes === null) return;
    const kind = kindOfEntry(loggedKind)!;
    entries.set(index, { term, index, revision, kind, data: Buffer.from(data), replica: this, followsPrevious });
    this.#firstIndex = Math.min(this.#firstIndex, index);
    if (index <= state.appliedIndex) this.#flushedBytes += data.length + ENTRY_OVERHEAD_BYTES;
    while (this.#flushedBytes > (this.maxFlushedBytes ?? Infinity)) this.#remove(this.#firstIndex++);
    if (kind === 'config' && index > state.appliedIndex)
      this.#isSoleVoter = this.#votesAlone(decodeConfiguration(data));
    if (this.#isSoleVoter) this.commit(index);
  }

  commit(index: number): void {
    this.commitIndex = Math.max(this.commitIndex, index);
    // After damage, the index may refer to a lost entry that has replaced the readable entry.
    if (this.mayLackEnd || index < this.#firstAfterDamage || index <= this.committed.index) return;
    const entry = this.entries.get(index);
    if (entry === undefined || entry.term < this.committed.term) return;
    this.committed = entry;
    this.committedByTerm.set(entry.term, index);
  }

  #remove(index: number): void {
    const entry = this.entries.get(index);
    if (entry === undefined) return;
    this.entries.delete(index);
    if (index <= this.state.appliedIndex) this.#flushedBytes -= entry.data.length + ENTRY_OVERHEAD_BYTES;
  }

  #votesAlone(configuration: Configuration): boolean {
    const { soleVoter } = configuration;
    return soleVoter !== undefined && configuration.member(soleVoter)?.nodeId === this.identity.nodeId;
  }
}

export function* rowsOfEntry({ kind, data, revision, replica }: FoundEntry): Generator<EntryRow> {
  if (kind !== 'normal') return;
  if (isOfFormat1(replica.identity)) {
    const namespace = replica.state.groupId === META_GROUP ? CLUSTER_DATA : USER_DATA;
    for (const row of readOldRows(data, replica.path)) yield { ...row, revision, namespace };
    return;
  }
  const row = new RowReader().open(data, 0, data.length, revision);
  while (row.next()) {
    const key = data.subarray(row.keyStart, row.keyStart + row.keyLength);
    const record = data.subarray(row.recordStart, row.recordStart + row.recordLength);
    yield { key, revision: row.revision, record, namespace: row.namespace };
  }
}
