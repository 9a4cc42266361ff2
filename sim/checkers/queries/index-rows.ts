import { Index, IndexRows, type IndexDefinition } from '../../../src/database/commands/index-rows.ts';
import { CLUSTER_DATA, INDEXES, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { idOfProgress, readProgress, type IndexProgress } from '../../../src/database/index-catalog/index-progress.ts';
import { ADOPTED } from '../../../src/database/schemas/schema-cache.ts';
import { SCHEMA_SET, type SchemaSet } from '../../../src/database/schemas/schema-set.ts';
import { InvariantViolation } from '../invariant-violation.ts';
import { shownKey } from './answers.ts';
import { RowHistory, type LiveRow } from './row-history.ts';
import type { Row, WrittenEntry } from './written-entries.ts';

/** The id that progress rows have in place of that of an index. */
const PROGRESS = 0;
const ADOPTED_KEY = Buffer.from(ADOPTED.bytes).toString('latin1');

export interface StoredSet extends SchemaSet {
  readonly revision: number;
}

/** Each set of schemas and indexes that the cluster has had, oldest first. */
export function setsIn(metaLog: readonly WrittenEntry[]): StoredSet[] {
  return metaLog
    .flatMap(({ rows }) => rows)
    .filter(({ namespace, key }) => namespace === CLUSTER_DATA && key === SCHEMA_SET.name)
    .map(({ payload, revision }) => ({ ...(JSON.parse(payload!) as SchemaSet), revision }));
}

/**
 * Checks rule rows-with-their-value for one partition. After each entry of its log, an index that is ready has
 * exactly the rows of the values, and one whose removal has ended has none. Which rows a value has is left to
 * the product: the answers of queries check that.
 */
export class IndexRowChecker {
  /** Builds that were begun by one leader, and went on under another. */
  handedOverBuilds = 0;
  /** By id: the revision at which the index was first ready. A split may repeat the row that says so. */
  readonly firstReadyAt = new Map<number, number>();
  readonly #partition: number;
  readonly #sets: () => readonly SchemaSet[];
  readonly #indexes = new Map<number, Index>();
  /** The indexes of the set that the partition has adopted last. */
  #kept: readonly IndexDefinition[] = [];
  readonly #values = new RowHistory();
  readonly #rows = new RowHistory();
  readonly #phases = new Map<number, IndexProgress['phase']>();
  /** By id: the revision from which queries may use the index. */
  readonly #readyFrom = new Map<number, number>();
  /** By id: the term of the last step of the build. */
  readonly #buildTerms = new Map<number, number>();
  /** By value and id of the index. */
  readonly #rowsOfValues = new Map<Row, Map<number, string[]>>();
  #checkedCount = 0;

  constructor(partition: number, sets: () => readonly SchemaSet[]) {
    this.#partition = partition;
    this.#sets = sets;
  }

  /** Checks the entries of the log that it has not seen yet. Throws an InvariantViolation. */
  follow(log: readonly WrittenEntry[]): void {
    while (this.#checkedCount < log.length) this.#apply(log[this.#checkedCount++]!);
  }

  #apply({ term, revision, rows }: WrittenEntry): void {
    const adoption = rows.find(({ namespace, key }) => namespace === CLUSTER_DATA && key === ADOPTED_KEY);
    if (adoption !== undefined) this.#adopt(Number(adoption.payload));
    const values = rows.filter(({ namespace }) => namespace === USER_DATA);
    const indexRows = rows.filter(({ namespace }) => namespace === INDEXES);
    if (values.length + indexRows.length === 0) return;
    for (const row of values) this.#values.add(row);
    for (const row of indexRows) {
      if (idOf(row.key) === PROGRESS) this.#progress(row, term);
      else this.#rows.add(row);
    }
    const ready = this.#kept.map(({ id }) => id).filter((id) => this.#phases.get(id) === 'ready');
    // The rows of a transaction lie at its commit, below the entry that resolves it.
    const committed = values.flatMap(
      (row) => (row.revision < revision && this.#values.find(row.key, row.revision)) || [],
    );
    // A build skips a value that has expired, even if a transaction that has patched the value is not resolved yet.
    const indexesOf = ({ key, revision: commit }: LiveRow): number[] =>
      ready.filter((id) => this.#values.find(key, Math.max(commit, this.#readyFrom.get(id)!)) !== null);
    const isUnderWay = (row: string): boolean => this.#phases.has(idOf(row)) && !ready.includes(idOf(row));
    const found = this.#rows.liveUnder('', revision).map(({ key }) => key);
    const problem =
      committed.map((value) => this.#lacking(indexesOf(value), [value], value.revision)).find(Boolean) ??
      this.#lacking(ready, this.#values.liveUnder('', revision), revision) ??
      this.#difference(
        ready,
        found.filter((row) => !isUnderWay(row)),
        revision,
      );
    if (problem === null) return;
    throw new InvariantViolation('rows-with-their-value', `partition ${this.#partition} @${revision} ${problem}`);
  }

  /** Returns what is wrong with the rows of a replica whose builds and removals should have ended, or null. */
  storedProblem(stored: readonly string[], now: number): string | null {
    const { indexes: wanted = [] } = this.#sets().at(-1) ?? {};
    const ids = wanted.map(({ id }) => id);
    const progress = stored.filter((row) => idOf(row) === PROGRESS);
    const removed = progress.map((row) => idOfProgress(bytesOf(row), 0)).find((id) => !ids.includes(id));
    if (removed !== undefined) return `has not ended the removal of ${this.#nameOf(removed)}`;
    const rows = stored.filter((row) => idOf(row) !== PROGRESS);
    return this.#difference(ids, rows, now);
  }

  #adopt(epoch: number): void {
    this.#kept = this.#sets().find((set) => set.epoch === epoch)!.indexes ?? [];
    for (const definition of this.#kept) this.#indexes.set(definition.id, new Index(definition));
  }

  #progress({ key, payload, revision }: Row, term: number): void {
    const id = idOfProgress(bytesOf(key), 0);
    if (payload === null) return void this.#phases.delete(id);
    const record = Buffer.from(`\0${payload}`);
    const { phase, last } = readProgress(record, 0, record.length);
    this.#phases.set(id, phase);
    if (phase === 'ready') this.#readyFrom.set(id, revision);
    if (phase === 'ready' && !this.firstReadyAt.has(id)) this.firstReadyAt.set(id, revision);
    if (phase === 'removing') return;
    if ((this.#buildTerms.get(id) ?? term) !== term) this.handedOverBuilds++;
    if (last.length > 0) this.#buildTerms.set(id, term);
  }

  #lacking(ids: readonly number[], values: readonly LiveRow[], at: number): string | null {
    for (const value of values) {
      for (const row of ids.flatMap((id) => this.#rowsOf(value, id))) {
        const found = this.#rows.find(row, at);
        if (found?.expiresAt === value.expiresAt) continue;
        const what = found === null ? 'lacks a row' : 'has a row with another expiry';
        return `${what} in ${this.#nameOf(idOf(row))} for ${shownKey(value.key)} @${value.revision}`;
      }
    }
    return null;
  }

  #difference(ids: readonly number[], found: readonly string[], at: number): string | null {
    const values = this.#values.liveUnder('', at);
    const expected = new Set(values.flatMap((value) => ids.flatMap((id) => this.#rowsOf(value, id))));
    const stale = found.find((row) => !expected.delete(row));
    const [row] = stale === undefined ? expected : [stale];
    if (row === undefined) return null;
    const what = stale === undefined ? 'lacks the row' : 'has the stale row';
    return `${what} ${JSON.stringify(row.slice(-40))} in ${this.#nameOf(idOf(row))}`;
  }

  #rowsOf(value: LiveRow, id: number): string[] {
    const known = this.#rowsOfValues.get(value) ?? new Map<number, string[]>();
    this.#rowsOfValues.set(value, known);
    if (!known.has(id)) known.set(id, indexRowsOf(this.#indexes.get(id)!, value));
    return known.get(id)!;
  }

  #nameOf(id: number): string {
    return `index ${JSON.stringify(this.#indexes.get(id)?.definition ?? id)}`;
  }
}

/** The keys of the rows, in the form of a `Row`. */
export function indexRowsOf(index: Index, { key, payload, isJson }: LiveRow): string[] {
  if (!isJson || !key.startsWith(Buffer.from(index.prefix).toString('latin1'))) return [];
  const value = Buffer.from(payload);
  const rows = new IndexRows().fill(index, bytesOf(key), value, 0, value.length);
  const bytes = Buffer.from(rows.bytes);
  return Array.from({ length: rows.count }, (_, i) => bytes.toString('latin1', rows.start(i), rows.end(i)));
}

function bytesOf(key: string): Buffer {
  return Buffer.from(key, 'latin1');
}

export function idOf(row: string): number {
  return bytesOf(row.slice(0, 4)).readUInt32BE(0);
}
