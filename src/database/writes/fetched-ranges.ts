// A write may depend on all rows of a range, as an atomic range deletion does. A scan takes many loop turns, while other
// writes change the range. If each such change restarted the scan, the write would starve. So a range is scanned once.
// The evaluation then adds the rows that were applied since the scan began, and the leader's unapplied rows (rule
// fetched-ranges-are-current). A range at a past revision ignores the rows above that revision.
//
// The limits apply to the data in the ranges, not to the writes beside the scan. So only the newest change of a key is
// kept. If the changes still exceed their budget, the range is scanned again, and that scan decides about its size.

import { compareBytes } from '../../base/bytes.ts';
import { covers, type KeyRange } from '../../base/key-ranges.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Semaphore } from '../../base/semaphore.ts';
import type { Revision } from '../../base/times.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Group } from '../../replication/groups/group.ts';
import { RowReader } from '../../replication/groups/rows.ts';
import type { TrackedRange } from '../../replication/groups/tracked-reads.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import { visitRows } from '../../storage/engine/visit-rows.ts';
import { isAbsentAt, recordPayloadStart } from '../../storage/lsm/record.ts';
import { LATEST, spaceOf } from '../../storage/lsm/row-key.ts';
import { keyName } from '../commands/key.ts';
import type { RangeRow, RangeRows, WantedRange } from '../commands/state.ts';
import { MAX_RANGE_BYTES, MAX_RANGE_ROWS } from '../commands/write-limits.ts';

type RangeSource = Pick<Engine, 'scan' | 'history'>;

const FIRST_VALUES_BYTES = 4 << 20;
const reader = new RowReader();

/** The copies of rows that all ranges of a write hold. */
class Budget {
  #rowCount = 0;
  #bytes = 0;

  get isExceeded(): boolean {
    return this.#rowCount > MAX_RANGE_ROWS || this.#bytes > MAX_RANGE_BYTES;
  }

  copy(key: Uint8Array, record: Uint8Array, revision: Revision, { withValues }: WantedRange): RangeRow {
    const hasValue = withValues === 'first' ? this.#bytes < FIRST_VALUES_BYTES : withValues;
    const recordLength = hasValue ? record.length : recordPayloadStart(record, 0, record.length);
    const omittedBytes = record.length - recordLength;
    const bytes = Buffer.concat([key, record], key.length + recordLength);
    this.#rowCount++;
    this.#bytes += bytes.length;
    return { key: bytes.subarray(0, key.length), bytes, recordStart: key.length, recordLength, revision, omittedBytes };
  }

  release(row: RangeRow): void {
    this.#rowCount--;
    this.#bytes -= row.bytes.length;
  }
}

const HISTORY_GONE: RangeRows = { rows: [], isWhole: true, isHistoryGone: true };

class FetchedRange implements TrackedRange {
  readonly scanned: RangeRow[] = [];
  isWhole = true;
  isCurrent = true;
  isHistoryGone = false;
  readonly #wanted: WantedRange;
  readonly #changes: Budget;
  readonly #bounds: readonly KeyRange[];
  /** The newest row of each key that has changed since the scan began, tombstones included. */
  readonly #applied = new Map<string, RangeRow>();

  constructor(wanted: WantedRange, changes: Budget) {
    this.#changes = changes;
    this.#wanted = wanted;
    this.#bounds = [wanted];
  }

  rowApplied(row: RowReader): void {
    const key = this.#keyIfWanted(row);
    if (key === null || !this.isCurrent || bugPlanted('store-range-misses-applied')) return;
    const name = keyName(key);
    const overwritten = this.#applied.get(name);
    if (overwritten !== undefined) this.#changes.release(overwritten);
    const record = row.bytes.subarray(row.recordStart, row.recordStart + row.recordLength);
    this.#applied.set(name, this.#changes.copy(key, record, row.revision, this.#wanted));
    if (this.#changes.isExceeded) this.invalidate();
  }

  /** Drops the changes, so the range must be scanned again. */
  invalidate(): void {
    this.isCurrent = false;
    for (const row of this.#applied.values()) this.#changes.release(row);
    this.#applied.clear();
  }

  currentRows(group: Group, timestamp: Revision): RangeRows {
    if (this.isHistoryGone) return HISTORY_GONE;
    const changed = new Map(this.#applied);
    for (let i = 0; i < group.pendingCount; i++) {
      const { data, revision } = group.pendingAt(i).entry;
      for (reader.open(data, 0, data.length, revision); reader.next();) {
        const key = this.#keyIfWanted(reader);
        if (key !== null) changed.set(keyName(key), viewOf(key, reader, this.#wanted));
      }
    }
    const newer = [...changed.values()].sort((a, b) => compareBytes(a.key, b.key));
    const rows = mergeRows(this.scanned, newer).filter((row) => !isAbsentAt(row.bytes, row.recordStart, timestamp));
    return { rows, isWhole: this.isWhole };
  }

  #keyIfWanted(row: RowReader): Uint8Array | null {
    const { namespace, at = LATEST } = this.#wanted;
    if (row.namespace !== namespace || row.revision > at) return null;
    const key = row.bytes.subarray(row.keyStart, row.recordStart);
    return covers(this.#bounds, key) ? key : null;
  }
}

/** An unapplied row stays in the log during the evaluation, so the row needs no copy and no budget. */
function viewOf(key: Uint8Array, row: RowReader, { withValues }: WantedRange): RangeRow {
  const { bytes, recordStart, revision } = row;
  const record = bytes.subarray(recordStart, recordStart + row.recordLength);
  const recordLength = withValues === false ? recordPayloadStart(record, 0, record.length) : record.length;
  return { key, bytes, recordStart, recordLength, revision, omittedBytes: record.length - recordLength };
}

/** The ranges that one write has read. Their limits apply to all ranges together. Must be closed. */
export class FetchedRanges {
  readonly #group: Group;
  readonly #byName = new Map<string, FetchedRange>();
  readonly #permits: Semaphore;
  readonly #scanned = new Budget();
  readonly #changes = new Budget();

  private constructor(group: Group, permits: Semaphore) {
    this.#group = group;
    this.#permits = permits;
  }

  /** Holds a permit until `close`, which bounds the memory of all writes together. */
  static async open(group: Group, permits: Semaphore): Promise<FetchedRanges> {
    await permits.acquire();
    return new FetchedRanges(group, permits);
  }

  get count(): number {
    return this.#byName.size;
  }

  /** The rows that an entry with the revision `timestamp` finds, or null if the range must be fetched first. */
  find(wanted: WantedRange, timestamp: Revision): RangeRows | null {
    const range = this.#byName.get(nameOf(wanted));
    return range?.isCurrent === true ? range.currentRows(this.#group, timestamp) : null;
  }

  async fetch(wanted: WantedRange, engine: RangeSource, clock: Clock): Promise<void> {
    const previous = this.#byName.get(nameOf(wanted));
    if (previous?.isCurrent === true) return;
    if (previous !== undefined) this.#discard(previous);
    const { replicaId, appliedRevision, trackedReads } = this.#group;
    const { namespace, startKey, endKey, at = LATEST } = wanted;
    const range = new FetchedRange(wanted, this.#changes);
    this.#byName.set(nameOf(wanted), range);
    range.isHistoryGone = at < engine.history.floor;
    if (range.isHistoryGone || (endKey !== null && compareBytes(startKey, endKey) >= 0)) return;
    trackedReads.ranges.add(range);
    const spaces = [spaceOf(replicaId, namespace)];
    const cursor = engine.scan({ spaces, startKey, endKey, at, expiryAt: appliedRevision });
    const pin = at === LATEST ? null : engine.history.pin(at);
    try {
      await visitRows(cursor, clock, (key, record) => {
        range.scanned.push(this.#scanned.copy(key, record, cursor.revision, wanted));
        range.isWhole = !this.#scanned.isExceeded;
        return range.isWhole && range.isCurrent;
      });
    } finally {
      // The installation of a snapshot can override the pin.
      range.isHistoryGone = at < engine.history.keptFrom;
      pin?.release();
    }
  }

  #discard(range: FetchedRange): void {
    this.#group.trackedReads.ranges.delete(range);
    range.invalidate();
    for (const row of range.scanned) this.#scanned.release(row);
  }

  close(): void {
    for (const range of this.#byName.values()) this.#group.trackedReads.ranges.delete(range);
    this.#permits.release();
  }
}

function nameOf({ namespace, startKey, endKey, withValues, at = LATEST }: WantedRange): string {
  return JSON.stringify([namespace, withValues, at, keyName(startKey), endKey && keyName(endKey)]);
}

/** Both lists are sorted by key. A newer row replaces the older row of its key. */
function mergeRows(older: readonly RangeRow[], newer: readonly RangeRow[]): RangeRow[] {
  const merged: RangeRow[] = [];
  let next = 0;
  for (const row of newer) {
    for (; next < older.length; next++) {
      const order = compareBytes(older[next]!.key, row.key);
      if (order > 0) break;
      if (order < 0) merged.push(older[next]!);
    }
    merged.push(row);
  }
  return merged.concat(older.slice(next));
}
