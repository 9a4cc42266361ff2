// A write under an indexed prefix can't be blind: it must delete the index rows of the value that
// it replaces (rule rows-with-their-value). So the old value is read, the rows of both values are
// computed, and those that differ join the entry. If the old value is on disk, the evaluation continues
// to find all such keys. The writer then drops it, has them read, and evaluates again.

import { copyBytes } from '../../base/bytes.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Revision } from '../../base/times.ts';
import { indexRowPayload, IndexRows, isSpelledRow, type Index } from '../commands/index-rows.ts';
import { IndexSet } from '../commands/index-set.ts';
import type { Key } from '../commands/key.ts';
import type { IndexUpkeep, ValueToStore } from '../commands/state.ts';
import { MAX_INDEX_ROWS, MAX_INDEX_STEPS } from '../commands/write-limits.ts';
import { spentSteps } from '../../encoding/json/work-budget.ts';
import { ABSENT, BLOCKED, FOUND, type Engine } from '../../storage/engine/engine.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import { INDEXES, LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { FetchedRows, FetchedValue, MissingValue } from './fetched-rows.ts';
import { hasExpired, entryBytesOf, StoredRows } from './stored-rows.ts';

/** It is above every id, and still a small integer for V8. */
const ANY_EPOCH = 2 ** 30 - 1;
/** Up to this size a copy of a value costs less than a new DataView of it. */
const COPIED_VALUE_BYTES = 2048;

/** A step of a build parses the values that have changed since a worker read them. It ends after this many bytes. */
export const MAX_BUILD_PARSED_BYTES: number = 256 << 10;

/** Adds index rows to the entries of a leader. One object serves one evaluation after the other. */
export class IndexChanges implements IndexUpkeep {
  rowCount = 0;
  /** The index rows of all entries that were appended. */
  rowsWritten = 0;
  maxRows = MAX_INDEX_ROWS;
  isOverBudget = false;
  #steps = 0;
  #maxEntryBytes = Infinity;
  /** The bytes of the stored values that this evaluation has parsed. */
  #parsedBytes = 0;
  readonly #engine: Engine;
  readonly #before = new StoredRows();
  readonly #value = new Uint8Array(COPIED_VALUE_BYTES);
  readonly #after = new IndexRows();
  #set = new IndexSet();
  #epoch = ANY_EPOCH;
  #group: Group | null = null;
  #fetched: FetchedRows | null = null;
  #missing: MissingValue[] = [];

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  open(group: Group, set: IndexSet, fetched: FetchedRows | null): void {
    this.#group = group;
    this.#set = set;
    this.#epoch = ANY_EPOCH;
    this.#fetched = fetched;
    this.#parsedBytes = 0;
    this.dropped();
    if (this.#missing.length > 0) this.#missing = [];
  }

  /** Sets the limits of the evaluation that follows. */
  limit(maxRows: number, maxEntryBytes: number): void {
    this.maxRows = maxRows * this.#set.copies;
    this.#maxEntryBytes = maxEntryBytes;
  }

  /** The last evaluation lacks rows, because some old values are on disk. */
  get isIncomplete(): boolean {
    return this.#missing.length > 0;
  }

  /** The entry of the last evaluation is in the log. */
  appended(): void {
    this.rowsWritten += this.rowCount;
  }

  /** The values that the last evaluation missed. Later evaluations do not add to the list. */
  takeMissing(): readonly MissingValue[] {
    return this.#missing.splice(0);
  }

  change(
    rows: RowWriter,
    key: Key,
    value: ValueToStore | null,
    expiresAt: Revision,
    revision: Revision,
    own: Revision,
  ): void {
    const covering = this.#set.covering(key.bytes);
    if (covering.length === 0) return;
    const kept = this.#epoch === ANY_EPOCH ? covering : createdUpTo(covering, this.#epoch);
    const indexes = value?.madeBy ? changedBy(value.madeBy, kept) : kept;
    // The caller refuses a write above a limit, so further rows would only take time and memory.
    if (indexes.length === 0 || this.rowCount > this.maxRows) return;
    if (this.rowCount > 0 && rows.length > this.#maxEntryBytes) return;
    const json = hasExpired(expiresAt, revision) ? null : jsonOf(value);
    // Transactions and steps have no limit of rows, and none here. The first key of any write fits.
    if (this.#steps > MAX_INDEX_STEPS * this.#set.copies && this.maxRows !== Infinity) {
      this.isOverBudget = true;
      return;
    }
    const stepsBefore = spentSteps();
    const after = this.#newRows(indexes, key, json);
    const isKnown = this.#readStored(indexes, key, revision, json);
    this.#steps += spentSteps() - stepsBefore;
    if (!isKnown) return;
    const before = this.#before.rows;
    const isExpirySame = this.#before.expiresAt === expiresAt;
    // Both lists are sorted, so one merge finds what differs.
    for (let b = 0, a = 0; b < before.count || a < after.count;) {
      const order = b === before.count ? 1 : a === after.count ? -1 : before.compare(b, after, a);
      if (order < 0) this.#delete(rows, before.bytes, before.start(b), before.end(b), own);
      else if (order > 0 || !isExpirySame) this.#put(rows, after, a, key, expiresAt, own);
      if (order <= 0) b++;
      if (order >= 0) a++;
    }
  }

  dropped(): void {
    this.rowCount = this.#steps = 0;
    this.isOverBudget = false;
  }

  leaveOutAfter(epoch: number): void {
    this.#epoch = epoch;
  }

  worstChangeBytes(key: Key, value: ValueToStore | null, revision: Revision): number | null {
    const indexes = this.#set.covering(key.bytes);
    if (indexes.length === 0) return null;
    const after = entryBytesOf(this.#newRows(indexes, key, jsonOf(value)), key);
    return after + this.#storedBytes(indexes, key, revision);
  }

  build(rows: RowWriter, index: Index, key: Key, revision: Revision, maxBytes: number): boolean {
    if (this.#parsedBytes >= MAX_BUILD_PARSED_BYTES) return false;
    this.#after.clear();
    if (!this.#readFromMemory([index], key, revision, 'build')) this.#readFetched([index], key, revision, null);
    const { rows: stored, expiresAt } = this.#before;
    if (rows.count > 0 && rows.length + entryBytesOf(stored, key) > maxBytes) return false;
    for (let row = 0; row < stored.count; row++) this.#put(rows, stored, row, key, expiresAt, 0);
    return true;
  }

  buildRow(rows: RowWriter, row: Uint8Array, key: Uint8Array, expiresAt: Revision, revision: Revision): void {
    rows.putDerived(INDEXES, row, 0, row.length, indexRowPayload(key), expiresAt, revision);
    this.rowCount++;
  }

  remove(rows: RowWriter, row: Uint8Array): void {
    this.#delete(rows, row, 0, row.length, 0);
  }

  #delete(rows: RowWriter, bytes: Uint8Array, start: number, end: number, own: Revision): void {
    rows.deleteDerived(INDEXES, bytes, start, end, bugPlanted('txn-index-rows-deleted-at-end') ? 0 : own);
    this.#count(bytes, start);
  }

  #put(rows: RowWriter, from: IndexRows, row: number, key: Key, expiresAt: Revision, own: Revision): void {
    rows.putDerived(INDEXES, from.bytes, from.start(row), from.end(row), indexRowPayload(key.bytes), expiresAt, own);
    this.#count(from.bytes, from.start(row));
  }

  /** A spelled row only repeats a displaced row, and does not count against the limit. */
  #count(row: Uint8Array, start: number): void {
    this.rowCount++;
    if (isSpelledRow(row, start)) this.maxRows++;
  }

  #newRows(indexes: readonly Index[], key: Key, json: Uint8Array | null): IndexRows {
    const rows = this.#after;
    rows.clear();
    if (json === null) return rows;
    const isCopied = json.length <= COPIED_VALUE_BYTES;
    if (isCopied) this.#value.set(json);
    rows.addAll(indexes, key.bytes, isCopied ? this.#value : json, 0, json.length);
    return rows;
  }

  /**
   * Fills `#before` with the rows of the key's value at `revision`. That is the time of a
   * transaction's commit, not of its resolve: a value that expires in between still loses its rows.
   * `#after` must have the rows of `successor`. Returns false if the value has to be read first.
   */
  #readStored(indexes: readonly Index[], key: Key, revision: Revision, successor: Uint8Array | null): boolean {
    return (
      this.#readFromMemory(indexes, key, revision, 'write') || this.#readFetched(indexes, key, revision, successor)
    );
  }

  #readFetched(indexes: readonly Index[], key: Key, revision: Revision, successor: Uint8Array | null): boolean {
    const fetched = this.#fromDisk(indexes, key, revision, successor);
    if (fetched === null || hasExpired(fetched.expiresAt, revision)) this.#before.clear();
    else fetched.restore(this.#after, this.#before);
    return fetched !== null;
  }

  #storedBytes(indexes: readonly Index[], key: Key, revision: Revision): number {
    if (this.#readFromMemory(indexes, key, revision, 'write')) return entryBytesOf(this.#before.rows, key);
    const fetched = this.#fromDisk(indexes, key, revision, 'size-only');
    return fetched === null || hasExpired(fetched.expiresAt, revision) ? 0 : fetched.entryBytes;
  }

  /** Returns false if the value is on disk. */
  #readFromMemory(indexes: readonly Index[], key: Key, revision: Revision, purpose: 'write' | 'build'): boolean {
    const group = this.#group!;
    if (group.findUnapplied(USER_DATA, key)) {
      this.#before.read(indexes, key, group.foundBytes, group.foundStart, group.foundLength, revision);
      this.#parsedBytes += group.foundLength;
      return true;
    }
    const engine = this.#engine;
    const { bytes, hash } = key;
    const space = spaceOf(group.replicaId, USER_DATA);
    // `lookupRecent` makes the engine retain a third memtable, which is of no use for the old values of a build.
    const isRecent = purpose === 'write' && engine.lookupRecent(space, bytes, hash);
    const code = isRecent ? FOUND : engine.lookup(space, bytes, 0, bytes.length, hash, LATEST);
    if (code === BLOCKED) return false;
    if (code === ABSENT) {
      this.#before.clear();
      return true;
    }
    this.#parsedBytes += engine.hit.length;
    this.#before.read(indexes, key, engine.hit.bytes, engine.hit.start, engine.hit.length, revision);
    return true;
  }

  /** Returns null if the value has to be read first. */
  #fromDisk(
    indexes: readonly Index[],
    key: Key,
    revision: Revision,
    successor: MissingValue['successor'],
  ): FetchedValue | null {
    const wanted = { key, replicaId: this.#group!.replicaId, set: this.#set, indexes, revision, successor };
    const fetched = this.#fetched?.find(wanted) ?? null;
    if (fetched !== null) return fetched;
    // The new value may be a view that does not outlive this evaluation.
    this.#missing.push(successor instanceof Uint8Array ? { ...wanted, successor: copyBytes(successor) } : wanted);
    return null;
  }
}

function createdUpTo(indexes: readonly Index[], epoch: number): readonly Index[] {
  return indexes.filter(({ id }) => id <= epoch);
}

/** A change deep within a member may add elements to an array on the way, so only the first step of a path counts. */
function changedBy(patch: NonNullable<ValueToStore['madeBy']>, indexes: readonly Index[]): readonly Index[] {
  return indexes.filter(({ paths }) =>
    paths.some(({ steps }) => steps.length === 0 || patch.mayChange(String(steps[0]))),
  );
}

/** A raw value has no index rows. */
function jsonOf(value: ValueToStore | null): Uint8Array | null {
  return value === null || value.contentType !== '' ? null : value.value;
}
