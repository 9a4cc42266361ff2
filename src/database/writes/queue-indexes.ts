// Each waiter of an etcd lock or election asks for the oldest key of a prefix, or for the newest key before its own.
// Keys are not stored in that order, so N waiters would scan N * N keys.
//
// The leader therefore keeps the result of the first scan as a *queue index*: the keys of the range, sorted by
// `create_revision`. An index follows the leader's log, unapplied entries included, and is valid only in one term (rule
// queue-indexes-follow-the-log). An index is only a cache. Without the index, the next request scans the range.

import { binarySearch } from '../../base/binary-search.ts';
import { compareBytes } from '../../base/bytes.ts';
import { decodeText } from '../../base/decode-text.ts';
import { covers, disjoint, type KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import type { Group } from '../../replication/groups/group.ts';
import { RowReader } from '../../replication/groups/rows.ts';
import type { TrackedRange } from '../../replication/groups/tracked-reads.ts';
import { isTombstone, recordEtcdFields } from '../../storage/lsm/record.ts';
import { USER_DATA } from '../../storage/lsm/row-key.ts';
import type { Queue, RangeRow, Version } from '../commands/state.ts';

const MAX_INDEXES = 16;
/** The bound on all indexes together, which is enough for about 100,000 waiters. */
const MAX_BYTES = 16 << 20;
const KEY_OVERHEAD_BYTES = 120;
/** An index checks every row of the log, so the index ends after this many rows without a request. */
const MAX_UNUSED_ROWS = 4096;

interface QueuedKey {
  /** The user key in latin1. */
  readonly name: string;
  readonly createRevision: Revision;
}

const reader = new RowReader();

export class QueueIndexes {
  readonly #indexes = new Set<QueueIndex>();

  /** The queue that the leader's next entry finds, or null if the range has no index. */
  find(group: Group, { startKey, endKey }: KeyRange): Queue | null {
    for (const index of this.#indexes) {
      const [range] = index.bounds;
      if (compareBytes(range!.startKey, startKey) !== 0 || compareBytes(range!.endKey!, endKey!) !== 0) continue;
      if (index.term === group.raft.term && index.catchUp()) return index;
      index.close();
    }
    return null;
  }

  /** `rows` are all rows that the leader's next entry finds in the range. The shortest other queue makes room. */
  add(group: Group, range: KeyRange, rows: readonly RangeRow[]): void {
    if (rows.length === 0) return;
    if (this.#indexes.size === MAX_INDEXES) [...this.#indexes].sort((a, b) => a.length - b.length)[0]!.close();
    new QueueIndex(group, range, this.#indexes).open(rows);
  }
}

class QueueIndex implements Queue, TrackedRange {
  readonly bounds: readonly KeyRange[];
  readonly term: number;
  isCurrent = true;
  readonly #group: Group;
  readonly #all: Set<QueueIndex>;
  readonly #sorted: QueuedKey[] = [];
  readonly #byName = new Map<string, QueuedKey>();
  /** The end of the log at the last request. The index has all entries up to there, and all applied entries. */
  #logIndex: number;
  #unusedRows = 0;
  #bytes = 0;

  constructor(group: Group, range: KeyRange, all: Set<QueueIndex>) {
    this.bounds = disjoint([range]);
    this.term = group.raft.term;
    this.#group = group;
    this.#all = all;
    this.#logIndex = group.raft.lastIndex;
  }

  get length(): number {
    return this.#sorted.length;
  }

  open(rows: readonly RangeRow[]): void {
    this.#all.add(this);
    this.#group.trackedReads.ranges.add(this);
    const keys = rows.map((row) => queuedKey(decodeText(row.key, 'latin1'), row));
    for (const key of keys.sort((a, b) => a.createRevision - b.createRevision)) this.#insert(key);
  }

  close(): void {
    this.isCurrent = false;
    this.#all.delete(this);
    this.#group.trackedReads.ranges.delete(this);
  }

  rowApplied(row: RowReader): void {
    const { appliedIndex, appliedRevision } = this.#group;
    // Only a mirror writes rows with other revisions, and such a row need not be the newest version of its key.
    if (row.namespace === USER_DATA && row.revision !== appliedRevision) this.close();
    else if (appliedIndex > this.#logIndex) this.#record(row);
  }

  /** Adds the unapplied entries. Returns false if the index has ended. */
  catchUp(): boolean {
    const group = this.#group;
    let next = group.pendingCount;
    while (next > 0 && group.pendingAt(next - 1).entry.index > this.#logIndex) next--;
    for (; next < group.pendingCount; next++) {
      const { data, revision } = group.pendingAt(next).entry;
      for (reader.open(data, 0, data.length, revision); reader.next();) this.#record(reader);
    }
    this.#logIndex = group.raft.lastIndex;
    this.#unusedRows = 0;
    return this.isCurrent;
  }

  keysAtEnd(end: 'oldest' | 'newest', count: number, maxCreateRevision: Revision): Uint8Array[] {
    const sorted = this.#sorted;
    let [from, to] = [0, this.#countUpTo(maxCreateRevision)];
    if (to > count && end === 'oldest') to = this.#countUpTo(sorted[count - 1]!.createRevision);
    else if (to > count) from = this.#countUpTo(sorted[to - count]!.createRevision - 1);
    return sorted.slice(from, to).map(({ name }) => Buffer.from(name, 'latin1'));
  }

  #record(row: RowReader): void {
    if (++this.#unusedRows > MAX_UNUSED_ROWS) return this.close();
    const key = row.bytes.subarray(row.keyStart, row.recordStart);
    if (row.namespace !== USER_DATA || !covers(this.bounds, key)) return;
    const name = decodeText(key, 'latin1');
    const previous = this.#byName.get(name);
    if (previous !== undefined) this.#remove(previous);
    if (!isTombstone(row.bytes, row.recordStart)) this.#insert(queuedKey(name, row));
  }

  #insert(key: QueuedKey): void {
    this.#sorted.splice(this.#countUpTo(key.createRevision), 0, key);
    this.#byName.set(key.name, key);
    this.#bytes += KEY_OVERHEAD_BYTES + key.name.length;
    let totalBytes = 0;
    for (const index of this.#all) totalBytes += index.#bytes;
    if (totalBytes > MAX_BYTES) this.close();
  }

  #remove(key: QueuedKey): void {
    this.#sorted.splice(this.#sorted.lastIndexOf(key, this.#countUpTo(key.createRevision)), 1);
    this.#byName.delete(key.name);
    this.#bytes -= KEY_OVERHEAD_BYTES + key.name.length;
  }

  #countUpTo(createRevision: Revision): number {
    return binarySearch(this.#sorted.length, (i) => this.#sorted[i]!.createRevision <= createRevision);
  }
}

function queuedKey(name: string, { bytes, recordStart }: Version): QueuedKey {
  return { name, createRevision: recordEtcdFields(bytes, recordStart).createRevision };
}
