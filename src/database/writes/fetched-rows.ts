// A write under an index needs the index rows of the values that it replaces, and holds them until
// all are read from disk. A batch may replace 10,000 values, each with 800 rows of 2 KB. It is valid
// if few of these rows change, so the number of old rows is no reason to refuse it.
//
// So a write holds only the rows that its new values lack, and a mark for each row that stays. The
// former count towards the limits of a write. When they pass one, the reading ends: the next evaluation
// refuses the write before it comes to a key that was not read.

import { equalRanges } from '../../base/bytes.ts';
import type { Revision } from '../../base/times.ts';
import { IndexRows, type Index } from '../commands/index-rows.ts';
import type { IndexSet } from '../commands/index-set.ts';
import { keyName, type Key } from '../commands/key.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { TrackedRead } from '../../replication/groups/tracked-reads.ts';
import { LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import { entryBytesOf, StoredRows } from './stored-rows.ts';

/** This many values of one write are read at a time. */
const CONCURRENT_READS = 32;

/** A value that an evaluation needs, and that is on disk. */
export interface MissingValue {
  readonly key: Key;
  readonly replicaId: number;
  readonly set: IndexSet;
  readonly indexes: readonly Index[];
  /** The value has no rows if it has expired by then. */
  readonly revision: Revision;
  /** The JSON text that replaces it, or null. 'size-only': no rows are needed. */
  readonly successor: Uint8Array | null | 'size-only';
}

const before = new StoredRows();
const after = new IndexRows();

/** What a write keeps of the index rows of one value. */
export class FetchedValue {
  readonly wanted: MissingValue;
  readonly read: TrackedRead;
  readonly entryBytes: number;
  readonly expiresAt: Revision;
  /** The rows that the successor lacks. */
  readonly gone: IndexRows;
  /** Has a 1 for each index row of the new value that the old value has too. */
  readonly #isShared: Uint8Array;

  constructor(wanted: MissingValue, read: TrackedRead, record: Uint8Array | null) {
    const { key, indexes, revision, successor } = wanted;
    if (record === null) before.clear();
    else before.read(indexes, key, record, 0, record.length, revision);
    const { rows } = before;
    this.wanted = wanted;
    this.read = read;
    this.entryBytes = entryBytesOf(rows, key);
    this.expiresAt = before.expiresAt;
    after.clear();
    if (successor === 'size-only') rows.clear();
    else if (successor !== null) after.addAll(indexes, key.bytes, successor, 0, successor.length);
    this.#isShared = new Uint8Array(after.count);
    const gone = new IndexRows();
    for (let b = 0, a = 0; b < rows.count; b++) {
      while (a < after.count && after.compare(a, rows, b) < 0) a++;
      if (a < after.count && after.compare(a, rows, b) === 0) this.#isShared[a] = 1;
      else gone.append(rows, b);
    }
    this.gone = gone.copy();
  }

  /** Another evaluation may write another value, for example in the other branch of a transaction. */
  serves(successor: MissingValue['successor']): boolean {
    const own = this.wanted.successor;
    if (successor === 'size-only' || successor === own) return true;
    if (successor === null || own === null || own === 'size-only') return false;
    return own.length === successor.length && equalRanges(own, 0, successor, 0, own.length);
  }

  /** Puts all rows of the value together again, with the help of those of its successor. */
  restore(successorRows: IndexRows, target: StoredRows): void {
    const { gone } = this;
    const { rows } = target;
    rows.clear();
    target.expiresAt = this.expiresAt;
    let g = 0;
    for (let a = 0; a < successorRows.count; a++) {
      if (this.#isShared[a] === 0) continue;
      while (g < gone.count && gone.compare(g, successorRows, a) < 0) rows.append(gone, g++);
      rows.append(successorRows, a);
    }
    while (g < gone.count) rows.append(gone, g++);
  }
}

/** What one write has read from disk for its index rows. */
export class FetchedRows {
  readonly #engine: Engine;
  readonly #byName = new Map<string, FetchedValue>();

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Reads the values in their order, until their rows are too many for one write. `reads[i]` tracks `missing[i]`. */
  async fetch(
    missing: readonly MissingValue[],
    reads: readonly TrackedRead[],
    max: { readonly rowCount: number; readonly bytes: number },
  ): Promise<void> {
    const engine = this.#engine;
    let next = 0;
    let rowCount = 0;
    let rowBytes = 0;
    const readOn = async (): Promise<void> => {
      while (next < missing.length && rowCount <= max.rowCount && rowBytes <= max.bytes) {
        const read = reads[next]!;
        const wanted = missing[next++]!;
        const { bytes, hash } = wanted.key;
        const found = await engine.read(spaceOf(wanted.replicaId, USER_DATA), bytes, hash, LATEST);
        const value = new FetchedValue(wanted, read, found?.record ?? null);
        this.#byName.set(keyName(bytes), value);
        rowCount += value.gone.limitedCount / wanted.set.copies;
        rowBytes += value.gone.start(value.gone.count);
      }
    };
    await Promise.all(Array.from({ length: Math.min(CONCURRENT_READS, missing.length) }, readOn));
  }

  /** Returns what was read of a key that is not in memory, if that still holds. */
  find({ key, replicaId, set, indexes, successor }: MissingValue): FetchedValue | null {
    const value = this.#byName.get(keyName(key.bytes));
    if (value?.wanted.set !== set || value.wanted.replicaId !== replicaId || !value.serves(successor)) return null;
    // A patch skips some indexes only in an evaluation in which the expiry stays the same.
    return value.read.isCurrent && value.wanted.indexes.length === indexes.length ? value : null;
  }
}
