// A write under an indexed prefix can't be blind: it must delete the index rows of the value that
// it replaces (rule rows-with-their-value). So the old value is read, the rows of both values are
// computed, and those that differ join the entry. If the old value is on disk, the evaluation goes on
// to find all such keys. The writer then drops it, has them read, and evaluates again.

import { compareRanges } from '../base/bytes.js';
import { bugPlanted } from '../base/mutations.js';
import type { Revision } from '../base/times.js';
import { indexRowPayload, IndexRows, type Index } from '../commands/index-rows.js';
import { IndexSet } from '../commands/index-set.js';
import { keyName, type Key } from '../commands/key.js';
import type { IndexRowsSize, IndexUpkeep, ValueToStore } from '../commands/state.js';
import { MAX_INDEX_ROWS } from '../commands/write-limits.js';
import { ABSENT, BLOCKED, type Engine } from '../engine/engine.js';
import type { Group } from '../groups/group.js';
import { ROW_OVERHEAD_BYTES, type RowWriter } from '../groups/rows.js';
import { FLAG_CONTENT_TYPE, FLAG_TOMBSTONE, recordExpiresAt, recordPayloadStart } from '../lsm/record.js';
import { INDEXES, LATEST, spaceOf, USER_DATA } from '../lsm/row-key.js';

/** The index rows of a stored value. */
interface StoredRows {
  readonly rows: IndexRows;
  expiresAt: Revision;
}

/**
 * The rows of a value that was read from disk. The value itself is not kept, as a batch may replace
 * 10,000 large ones.
 */
interface FetchedRows extends StoredRows {
  readonly set: IndexSet;
  readonly replicaId: number;
  /**
   * The memtable that was active when the read began. While that is not flushed, every later write
   * of the key is in memory. So writes of other keys force no second read.
   */
  readonly memtable: number;
}

/** What a write has fetched, by the names of its keys. */
export type FetchedIndexRows = Map<string, FetchedRows>;

/** It is above every id, and still a small integer for V8. */
const ANY_EPOCH = 2 ** 30 - 1;
const NO_ROWS: StoredRows = { rows: new IndexRows(), expiresAt: 0 };

/** Adds index rows to the entries of a leader. One object serves one evaluation after the other. */
export class IndexChanges implements IndexUpkeep {
  rowCount = 0;
  /** The index rows of all entries that were appended. */
  rowsWritten = 0;
  readonly #engine: Engine;
  readonly #before: StoredRows = { rows: new IndexRows(), expiresAt: 0 };
  readonly #after = new IndexRows();
  #set = new IndexSet();
  #epoch = ANY_EPOCH;
  #group: Group | null = null;
  #fetched: FetchedIndexRows | null = null;
  #missing: Key[] = [];

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  open(group: Group, set: IndexSet, fetched: FetchedIndexRows | null): void {
    this.#group = group;
    this.#set = set;
    this.#epoch = ANY_EPOCH;
    this.#fetched = fetched;
    this.rowCount = 0;
    if (this.#missing.length > 0) this.#missing = [];
  }

  /** The last evaluation lacks rows, because some old values are on disk. */
  get isIncomplete(): boolean {
    return this.#missing.length > 0;
  }

  /** The entry of the last evaluation is in the log. */
  appended(): void {
    this.rowsWritten += this.rowCount;
  }

  /** The keys whose values the last evaluation missed. Later evaluations do not add to the list. */
  takeMissing(): readonly Key[] {
    return this.#missing.splice(0);
  }

  /** Reads the values of these keys, and adds their rows to `fetched`. */
  async fetch(group: Group, keys: readonly Key[], fetched: FetchedIndexRows): Promise<void> {
    const { replicaId } = group;
    const set = this.#set;
    const memtable = this.#engine.activeMemtable;
    const read = async ({ bytes, hash }: Key): Promise<void> => {
      const found = await this.#engine.read(spaceOf(replicaId, USER_DATA), bytes, hash, LATEST);
      const { rows, expiresAt } =
        found === null ? NO_ROWS : this.#rowsOf(set.covering(bytes), bytes, found.record, 0, found.record.length);
      fetched.set(keyName(bytes), { rows: rows.copy(), expiresAt, set, replicaId, memtable });
    };
    await Promise.all(keys.map(read));
  }

  change(
    rows: RowWriter,
    key: Key,
    value: ValueToStore | null,
    expiresAt: Revision,
    revision: Revision,
    own: Revision,
  ): void {
    const indexes = this.#set.covering(key.bytes);
    const epoch = this.#epoch;
    if (indexes.length === 0 || indexes[0]!.id > epoch) return;
    // The caller refuses a write above the limit, so further rows would only take time and memory.
    if (this.rowCount > MAX_INDEX_ROWS) return;
    // This comes first, as `value` may be a view that the next read invalidates.
    const after = this.#newRows(indexes, key, hasExpired(expiresAt, revision) ? null : value);
    const isBlind = value !== null && bugPlanted('index-put-stays-blind');
    const stored = isBlind ? NO_ROWS : this.#stored(indexes, key, revision);
    const before = stored.rows;
    const isExpirySame = stored.expiresAt === expiresAt || bugPlanted('index-rows-keep-old-expiry');
    const beforeCount = countUpTo(before, epoch);
    const afterCount = countUpTo(after, epoch);
    const rowRevision = bugPlanted('index-rows-at-resolve') ? 0 : own;
    // Both lists are sorted, so one merge finds what differs.
    for (let b = 0, a = 0; b < beforeCount || a < afterCount;) {
      const order = b === beforeCount ? 1 : a === afterCount ? -1 : compareRows(before, b, after, a);
      if (order < 0) this.remove(rows, viewOf(before, b), rowRevision);
      else if (order > 0 || !isExpirySame) this.#put(rows, viewOf(after, a), key, expiresAt, rowRevision);
      if (order <= 0) b++;
      if (order >= 0) a++;
    }
  }

  dropped(): void {
    this.rowCount = 0;
  }

  leaveOutAfter(epoch: number): void {
    this.#epoch = epoch;
  }

  worstChange(key: Key, value: ValueToStore | null, revision: Revision): IndexRowsSize | null {
    const indexes = this.#set.covering(key.bytes);
    if (indexes.length === 0) return null;
    const after = this.#newRows(indexes, key, value);
    const before = this.#stored(indexes, key, revision).rows;
    const bytes = maxBytesOf(before, 0, before.count, key) + maxBytesOf(after, 0, after.count, key);
    return { rowCount: before.count + after.count, bytes };
  }

  build(rows: RowWriter, index: Index, key: Key, revision: Revision, maxBytes: number): boolean {
    const { rows: stored, expiresAt } = this.#stored([index], key, revision);
    // Fetched rows are those of all indexes.
    const from = countUpTo(stored, index.id - 1);
    const to = countUpTo(stored, index.id);
    if (rows.count > 0 && rows.length + maxBytesOf(stored, from, to, key) > maxBytes) return false;
    for (let row = from; row < to; row++) this.#put(rows, viewOf(stored, row), key, expiresAt, 0);
    return true;
  }

  // Index rows need no hash, because they are never the only row of an entry.

  remove(rows: RowWriter, row: Uint8Array, own: Revision = 0): void {
    rows.delete(INDEXES, { bytes: row, hash: 0 }, own);
    this.rowCount++;
  }

  #put(rows: RowWriter, row: Uint8Array, key: Key, expiresAt: Revision, own: Revision): void {
    rows.put(INDEXES, { bytes: row, hash: 0 }, indexRowPayload(key.bytes), expiresAt, '', own);
    this.rowCount++;
  }

  #newRows(indexes: readonly Index[], key: Key, content: ValueToStore | null): IndexRows {
    const rows = this.#after;
    rows.clear();
    if (content === null || content.contentType !== '') return rows;
    for (const index of indexes) rows.add(index, key.bytes, content.value, 0, content.value.length);
    return rows;
  }

  /**
   * The rows of the key's value at `revision`. That is the time of a transaction's commit, not of
   * its resolve: a value that expires in between still loses its rows.
   */
  #stored(indexes: readonly Index[], key: Key, revision: Revision): StoredRows {
    const stored = this.#newest(indexes, key);
    return hasExpired(stored.expiresAt, revision) ? NO_ROWS : stored;
  }

  #newest(indexes: readonly Index[], key: Key): StoredRows {
    const group = this.#group!;
    const engine = this.#engine;
    const { bytes, hash } = key;
    if (!bugPlanted('index-unapplied-ignored') && group.findUnapplied(USER_DATA, key)) {
      return this.#rowsOf(indexes, bytes, group.foundBytes, group.foundStart, group.foundLength);
    }
    const code = engine.lookup(spaceOf(group.replicaId, USER_DATA), bytes, 0, bytes.length, hash, LATEST);
    if (code === ABSENT) return NO_ROWS;
    if (code !== BLOCKED) return this.#rowsOf(indexes, bytes, engine.hit.bytes, engine.hit.start, engine.hit.length);
    const fetched = this.#fetched?.get(keyName(bytes));
    const isValid = fetched?.set === this.#set && fetched.replicaId === group.replicaId;
    if (isValid && (fetched.memtable >= engine.oldestMemtable || bugPlanted('index-fetched-outlives-flush')))
      return fetched;
    this.#missing.push(key);
    return NO_ROWS;
  }

  /** The result is valid until the next call. */
  #rowsOf(indexes: readonly Index[], key: Uint8Array, record: Uint8Array, start: number, length: number): StoredRows {
    if ((record[start]! & (FLAG_TOMBSTONE | FLAG_CONTENT_TYPE)) !== 0) return NO_ROWS;
    const stored = this.#before;
    const payload = recordPayloadStart(record, start, length);
    stored.expiresAt = recordExpiresAt(record, start);
    stored.rows.clear();
    for (const index of indexes) stored.rows.add(index, key, record, payload, start + length);
    return stored;
  }
}

function hasExpired(expiresAt: Revision, revision: Revision): boolean {
  return expiresAt !== 0 && expiresAt <= revision;
}

/** How many rows belong to indexes up to this id. They come first. */
function countUpTo(rows: IndexRows, id: number): number {
  let { count } = rows;
  while (count > 0 && rows.idOf(count - 1) > id) count--;
  return count;
}

function compareRows(a: IndexRows, i: number, b: IndexRows, k: number): number {
  return compareRanges(a.bytes, a.start(i), a.end(i) - a.start(i), b.bytes, b.start(k), b.end(k) - b.start(k));
}

function viewOf(rows: IndexRows, row: number): Uint8Array {
  return rows.bytes.subarray(rows.start(row), rows.end(row));
}

/** The most bytes that the rows from `from` to before `to` take in an entry. */
function maxBytesOf(rows: IndexRows, from: number, to: number, key: Key): number {
  return rows.start(to) - rows.start(from) + (to - from) * (ROW_OVERHEAD_BYTES + indexRowPayload(key.bytes).length);
}
