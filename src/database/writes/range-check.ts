// A transaction may depend on ranges being unchanged since it has read them (rule compared-ranges-stay). The leader
// looks at the newest version of each key in these ranges, and keeps only one number for each range. It sees the
// tombstones that are newer than the read, and skips runs of older tombstones.
//
// A short scan runs within the evaluation. A longer scan, or a scan that needs the disk, runs in time slices while other
// writes go on. The check then also looks at the rows that are applied meanwhile, so no range is scanned twice.

import { compareRanges } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { contains, covers, disjoint, type KeyRange } from '../../base/key-ranges.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Revision } from '../../base/times.ts';
import { MAX_CHECKED_KEYS, tooManyCheckedKeys } from '../../base/txn-lengths.ts';
import type { Group } from '../../replication/groups/group.ts';
import { RowReader } from '../../replication/groups/rows.ts';
import type { TrackedRange } from '../../replication/groups/tracked-reads.ts';
import { isCorruption } from '../../storage/engine/damage/read-errors.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { Cursor } from '../../storage/lsm/cursor.ts';
import { recordExpiresAt } from '../../storage/lsm/record.ts';
import { LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { ReadRange } from '../commands/state.ts';
import { keyLocked } from './lock-table.ts';
import { historyGone } from '../../storage/engine/history-gone.ts';

/** So many rows take about 0.1 ms. */
const STEPS_AT_ONCE = 256;
/** A seek costs as much as this many rows. */
const STEPS_OF_SEEK = 16;
const CHANGED: Revision = 0;
const reader = new RowReader();

export class RangeCheck implements TrackedRange {
  isCurrent = true;
  readonly #group: Group;
  readonly #engine: Pick<Engine, 'scan' | 'history'>;
  readonly #ranges: readonly ReadRange[];
  /** For each range: `CHANGED`, or the earliest expiry of its keys, or `LATEST`. */
  readonly #ends: Revision[];
  #union: readonly KeyRange[] | null = null;
  #problem: CairnError | null = null;
  #hasChanged = false;
  /** A resolve has stored a version from before the read. The expiry of the version that it replaces must not count. */
  #hasLateRow = false;
  #keyCount = 0;
  /** The position of the range that is being scanned. */
  #position = 0;
  #cursor: Cursor | null = null;
  #hasSought = false;

  constructor(group: Group, engine: Pick<Engine, 'scan' | 'history'>, ranges: readonly ReadRange[]) {
    this.#group = group;
    this.#engine = engine;
    this.#ranges = ranges;
    this.#ends = ranges.map(() => LATEST);
  }

  /** Scans without waiting. Returns false if that takes too long or needs the disk. */
  tryScan(): boolean {
    try {
      return this.#advance() === 'done';
    } catch (error) {
      // `scan` meets the damage again, and its caller reports that.
      if (isCorruption(error)) return false;
      throw error;
    } finally {
      this.#closeCursor();
    }
  }

  /** Scans all ranges, and follows the group's rows until `close`. `pause` may yield, or throw to end the scan. */
  async scan(pause: () => Promise<void> | null): Promise<void> {
    this.#group.trackedReads.ranges.add(this);
    try {
      for (let next = this.#advance(); next !== 'done' && this.isCurrent; next = this.#advance()) {
        if (next === 'load') await this.#cursor!.load();
        await pause();
      }
    } finally {
      this.#closeCursor();
    }
  }

  close(): void {
    this.isCurrent = false;
    this.#group.trackedReads.ranges.delete(this);
  }

  rowApplied(row: RowReader): void {
    if (!this.#hasChanged && !bugPlanted('txn-range-misses-applied')) this.#hasChanged = this.#noteRow(row, this.#ends);
  }

  /**
   * For each range, the first revision at which it differs from what the transaction has read, or 0 if it differs
   * already. One such range decides the transaction, so the check then ignores the other ranges. Call it in the same synchronous step as the append.
   */
  result(timestamp: Revision): readonly Revision[] | CairnError {
    if (this.#problem !== null) return this.#problem;
    // An unapplied entry can still be lost, so its rows count only for this evaluation.
    const ends = [...this.#ends];
    const group = this.#group;
    for (let i = 0; i < group.pendingCount && !this.#hasChanged && !bugPlanted('txn-range-misses-unapplied'); i++) {
      const { data, revision } = group.pendingAt(i).entry;
      for (reader.open(data, 0, data.length, revision); reader.next();) if (this.#noteRow(reader, ends)) return ends;
    }
    const isInDoubt = this.#hasLateRow && !this.#hasChanged && ends.some((end) => end <= timestamp);
    return isInDoubt ? keyLocked('an earlier transaction was still storing a key of the range') : ends;
  }

  #advance(): 'done' | 'load' | 'pause' {
    for (let steps = 0; steps < STEPS_AT_ONCE; steps++) {
      const range = this.#ranges[this.#position];
      if (range === undefined || this.#problem !== null || this.#hasChanged) return 'done';
      if (this.#cursor === null) {
        this.#openCursor(range);
        steps += STEPS_OF_SEEK;
        continue;
      }
      const cursor = this.#cursor;
      if (!(this.#hasSought ? cursor.next() : cursor.seekToFirst())) return 'load';
      this.#hasSought = true;
      if (cursor.valid) this.#noteScanned(range, cursor);
      else {
        this.#closeCursor();
        this.#position++;
      }
    }
    return 'pause';
  }

  /** Compactions drop only the tombstones and expired versions below the history floor, and a cursor pins its tables. */
  #openCursor({ startKey, endKey, since }: ReadRange): void {
    const { floor } = this.#engine.history;
    if (since < floor) {
      this.#problem = historyGone(since, floor);
      return;
    }
    const spaces = [spaceOf(this.#group.replicaId, USER_DATA)];
    const showsLaterAbsent = !bugPlanted('txn-range-misses-deletes');
    this.#cursor = this.#engine.scan({ spaces, startKey, endKey, at: LATEST, expiryAt: since, showsLaterAbsent });
    this.#hasSought = false;
  }

  #closeCursor(): void {
    this.#cursor?.close();
    this.#cursor = null;
  }

  #noteScanned({ since }: ReadRange, { revision, value, valueStart }: Cursor): void {
    const position = this.#position;
    this.#ends[position] = Math.min(this.#ends[position]!, endOf(since, revision, value, valueStart));
    if (revision > since) this.#hasChanged = true;
    else if (++this.#keyCount > MAX_CHECKED_KEYS) this.#problem = tooManyCheckedKeys();
  }

  /** Returns true if the row changes a range. */
  #noteRow(row: RowReader, ends: Revision[]): boolean {
    const ranges = this.#ranges;
    if (row.namespace !== USER_DATA || (ranges.length === 1 && isOutside(row, ranges[0]!))) return false;
    const { bytes, keyStart, recordStart, revision } = row;
    const key = bytes.subarray(keyStart, recordStart);
    if (ranges.length > 1 && !covers((this.#union ??= disjoint(ranges)), key)) return false;
    for (let i = 0; i < ranges.length; i++) {
      if (!contains(ranges[i]!, key)) continue;
      ends[i] = Math.min(ends[i]!, endOf(ranges[i]!.since, revision, bytes, recordStart));
      if (ends[i] === CHANGED) return true;
      this.#hasLateRow = true;
    }
    return false;
  }
}

/** Each commit passes all unapplied rows of a busy partition, so this needs no view of the key. */
function isOutside({ bytes, keyStart, keyLength }: RowReader, { startKey, endKey }: KeyRange): boolean {
  if (compareRanges(bytes, keyStart, keyLength, startKey, 0, startKey.length) < 0) return true;
  return endKey !== null && compareRanges(bytes, keyStart, keyLength, endKey, 0, endKey.length) >= 0;
}

/** Until when a version shows the same as a read at `since` has shown. */
function endOf(since: Revision, revision: Revision, record: Uint8Array, start: number): Revision {
  if (revision > since) return CHANGED;
  const expiresAt = recordExpiresAt(record, start);
  return expiresAt > since && !bugPlanted('txn-range-ignores-expiry') ? expiresAt : LATEST;
}
