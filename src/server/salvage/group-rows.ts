// The newest version of a key is in the log, or else in the newest table that has the key. If a table has a hole, the
// version in an older table may be outdated or deleted. So a replica's tables count for a key only if no hole lies
// above the version that they have. Otherwise the next replica is asked (rule salvage-reports-every-loss).
import { compareBytes } from '../../base/bytes.ts';
import { ALL_KEYS, covers, disjoint, without, type KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import { TRANSACTIONS } from '../../storage/lsm/row-key.ts';
import { isOfFormat1 } from '../node/format-1/upgrade.ts';
import type { CheckedTable, TableRow } from './checked-table.ts';
import type { GroupLog } from './group-log.ts';
import { rowsOfEntry, type Replica } from './replica.ts';
import { groupedByKey, mergeRows, type Row } from './rows.ts';

export interface FoundRow extends Row {
  /** Absent for a row of the log. */
  readonly table?: CheckedTable;
  /** True if a hole may hide a newer version. */
  readonly mayBeOutdated?: boolean;
}

/** One namespace of a group, as its log and the tables of all its replicas yield it. */
export class GroupRows {
  /** Every usable replica has a hole in these ranges, so keys may be missing there. */
  readonly lostRanges: readonly KeyRange[];
  readonly #log: GroupLog;
  readonly #namespace: number;
  /** The tables that the log continues without a gap. */
  readonly #usable: readonly ReplicaTables[];
  readonly #scanned: readonly ReplicaTables[];

  constructor(log: GroupLog, namespace: number) {
    this.#log = log;
    this.#namespace = namespace;
    const firstWrite = log.entries.find(({ index, kind }) => index > log.baseIndex && kind === 'normal');
    const loggedFrom = log.baseIndex === 0 ? 0 : (firstWrite?.revision ?? Infinity);
    const all = log.replicas.map((replica) => new ReplicaTables(replica, namespace, loggedFrom));
    const usable = all.filter(({ replica }) => replica.state.appliedIndex >= log.baseIndex);
    const intact = usable.find(({ holes }) => holes.length === 0);
    this.#usable = intact === undefined ? usable : [intact];
    this.#scanned = intact === undefined ? all : [intact];
    this.lostRanges = without(ALL_KEYS, disjoint(usable.flatMap(({ holes }) => without(ALL_KEYS, holes))));
  }

  /** Yields the newest version of each key in order, including tombstones. `resolved` has the rows of intents. */
  *rows(resolved: readonly Row[] = []): Generator<FoundRow> {
    const runs = [this.#logRows(resolved), ...this.#scanned.flatMap((tables) => tables.scans())];
    for (const versions of groupedByKey<FoundRow>(mergeRows(runs))) {
      const row = this.#choose(versions);
      if (row !== undefined) yield row;
    }
  }

  #choose(found: readonly FoundRow[]): FoundRow | undefined {
    // Without a manifest, any table may have the newest version, even one that is newer than a damaged log.
    const versions = this.#log.newest.hasManifest ? found : found.toSorted((a, b) => b.revision - a.revision);
    const first = versions[0]!;
    if (first.table === undefined) return first;
    for (const tables of this.#usable) {
      const row = versions.find(({ table }) => tables.has(table!));
      if (!tables.mayHide(first.key, row?.table)) return row;
    }
    return { ...versions.reduce((a, b) => (b.revision > a.revision ? b : a)), mayBeOutdated: true };
  }

  #logRows(resolved: readonly Row[]): Row[] {
    const rows = [...resolved];
    for (const entry of this.#log.entries) {
      if (entry.index <= this.#log.baseIndex) continue;
      for (const row of rowsOfEntry(entry)) if (row.namespace === this.#namespace) rows.push(row);
    }
    return rows.reverse().sort((a, b) => compareBytes(a.key, b.key) || b.revision - a.revision);
  }
}

/** The tables of one replica that have rows of a namespace. */
class ReplicaTables {
  readonly replica: Replica;
  readonly holes: readonly KeyRange[];
  readonly #space: number;
  readonly #runs: readonly (readonly CheckedTable[])[];
  /** The position of each table's run. Newer versions have a lower depth. */
  readonly #depths: ReadonlyMap<CheckedTable, number>;
  readonly #damaged: readonly { readonly table: CheckedTable; readonly holes: readonly KeyRange[] }[];

  /** The log has all rows from the revision `loggedFrom` on, so a hole in a table of later rows hides nothing. */
  constructor(replica: Replica, namespace: number, loggedFrom: Revision) {
    this.replica = replica;
    this.#space = replica.spaceOf(namespace);
    this.#runs = namespace === TRANSACTIONS && !replica.state.hasOpenTransactions ? [] : replica.runsOf(namespace);
    this.#depths = new Map(this.#runs.flatMap((run, depth) => run.map((table) => [table, depth] as const)));
    this.#damaged = this.#runs
      .flat()
      .filter(({ problem, file }) => problem !== null && file.smallestRevision < loggedFrom)
      .map((table) => ({ table, holes: table.holesIn(this.#space) }));
    this.holes = disjoint(this.#damaged.flatMap(({ holes }) => holes));
  }

  has(table: CheckedTable): boolean {
    return this.#depths.has(table);
  }

  /** Whether a hole may have a version of the key that is newer than the version in `found`. */
  mayHide(key: Uint8Array, found: CheckedTable | undefined): boolean {
    if (!covers(this.holes, key)) return false;
    const depth = found === undefined || !this.replica.hasManifest ? Infinity : this.#depths.get(found)!;
    // The filters of format 1 are not relied on, because its row keys differ.
    const mayHaveLost = (table: CheckedTable): boolean =>
      isOfFormat1(this.replica.identity) || table.mayHaveLost(this.#space, key);
    return this.#damaged.some(
      ({ table, holes }) => this.#depths.get(table)! <= depth && covers(holes, key) && mayHaveLost(table),
    );
  }

  /** One scan for each run, newest first. */
  scans(): Iterable<TableRow>[] {
    return this.#runs.map((run) => scanRun(run, this.#space));
  }
}

function* scanRun(run: readonly CheckedTable[], space: number): Generator<TableRow> {
  for (const table of run) yield* table.rows(space);
}
