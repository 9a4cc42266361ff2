import { bugPlanted } from '../../base/mutations.ts';
import type { Revision } from '../../base/times.ts';
import {
  keyLengthOfRow,
  OWN_HEAD_BYTES,
  recordLengthOfRow,
  writeOwnHead,
  type RowReader,
} from '../../replication/groups/rows.ts';
import { changeKindOf, MAX_LOOKED_AT, type Change, type ChangeList, type ListRequest } from './change.ts';
import { ChangeSlabs, type SpareSlabs } from './change-slabs.ts';
import { isInRanges } from './range-index.ts';
import { firstAbove, RevisionMerge } from './revision-merge.ts';

/** The changes of all partitions together take at most this much memory. */
export const MAX_RECENT_BYTES: number = 64 << 20;
/** The approximate memory that one change takes in the arrays of `Recent`. */
const LISTED_BYTES = 40;
/** A packed list ends after about this many changes. */
const MAX_PACKED = 16_384;
/** If the changes do not fit, the next attempt aims to fill this share of the buffer. */
const FILLED_SHARE = 0.75;

/** In `bytes`, the record directly follows the key. */
export type ChangedRow = Pick<RowReader, 'bytes' | 'keyStart' | 'keyLength' | 'recordLength'>;

/**
 * The changes of one partition, by revision. They are not stored as objects, as the garbage collector would
 * have to move and visit hundreds of thousands while a backup runs. Each is a row with a revision of its
 * own (replication/groups/rows.ts), which is also how it travels to a mirror.
 */
class Recent {
  /** All changes above this revision are here. */
  from: Revision;
  /** The revision of the newest change that was not copied, because no topic covered its key. */
  skipped: Revision = 0;
  bytes = 0;
  readonly revisions: Revision[] = [];
  /** The slab and the offset of each change, in the order of `revisions`. */
  readonly slabs: Uint8Array[] = [];
  readonly starts: number[] = [];
  readonly memory: ChangeSlabs;

  constructor(from: Revision, spare: SpareSlabs) {
    this.from = from;
    this.memory = new ChangeSlabs(spare);
  }

  /** Returns the rows of the changes in (after, upTo]. Adjacent rows of a slab share one view. */
  runs(after: Revision, upTo: Revision): Uint8Array[] {
    const { revisions, slabs, starts } = this;
    const runs: Uint8Array[] = [];
    for (let i = firstAbove(revisions, after), end = firstAbove(revisions, upTo); i < end;) {
      const [slab, start] = [slabs[i]!, starts[i]!];
      let at = start;
      for (; i < end && slabs[i] === slab && starts[i] === at; i++) at += rowBytes(slab, at);
      runs.push(slab.subarray(start, at));
    }
    return runs;
  }
}

/** An in-memory copy of the latest changes that the local replicas of watched partitions have applied. */
export class RecentChanges {
  readonly #partitions: (Recent | undefined)[] = [];
  readonly #spare: SpareSlabs = [];
  readonly #maxBytes: number;
  #bytes = 0;
  /** The highest `skipped` revision of all partitions. */
  newestSkipped: Revision = 0;

  constructor(maxBytes: number = MAX_RECENT_BYTES) {
    this.#maxBytes = maxBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Discards the partition's changes. From here on, the caller must `add` or `skip` each change above `from`. */
  begin(partition: number, from: Revision): void {
    this.end(partition);
    this.#partitions[partition] = new Recent(from, this.#spare);
  }

  end(partition: number): void {
    this.#bytes -= this.#partitions[partition]?.bytes ?? 0;
    this.#partitions[partition] = undefined;
    this.#spare.length = 0;
  }

  /**
   * Whether all changes above `after` are here. A reader that knows that none of its keys was
   * skipped above some revision passes that as `recordedFrom`.
   */
  hasAllAfter(partition: number, after: Revision, recordedFrom: Revision = Infinity): boolean {
    const recent = this.#partitions[partition];
    if (recent === undefined || recent.from > after) return false;
    return Math.min(recent.skipped, recordedFrom) <= after || bugPlanted('watch-skipped-change-unnoticed');
  }

  /** Notes a change that is not copied. A reader that needs it after all reads it from the tables. */
  skip(partition: number, revision: Revision): void {
    const recent = this.#partitions[partition]!;
    if (revision > recent.skipped) recent.skipped = revision;
    if (revision > this.newestSkipped) this.newestSkipped = revision;
  }

  /** Counts the changes above `after`. `hasAllAfter` must hold for each partition. */
  countAfter(partitions: readonly number[], after: Revision): number {
    let count = 0;
    for (const partition of partitions) {
      const recent = this.#partitions[partition]!;
      count += recent.revisions.length - firstAbove(recent.revisions, after);
    }
    return count;
  }

  /** Copies the row. */
  add(partition: number, revision: Revision, { bytes, keyStart, keyLength, recordLength }: ChangedRow): void {
    const recent = this.#partitions[partition]!;
    const { revisions, slabs, starts, memory } = recent;
    const length = keyLength + recordLength;
    const start = memory.take(OWN_HEAD_BYTES + length, revision);
    const slab = memory.bytes;
    // Most entries have one row. Copying the whole entry and overwriting its header avoids allocating a view.
    const isAlone = keyStart <= OWN_HEAD_BYTES && keyStart + length === bytes.length;
    if (isAlone) slab.set(bytes, start + OWN_HEAD_BYTES - keyStart);
    else slab.set(bytes.subarray(keyStart, keyStart + length), start + OWN_HEAD_BYTES);
    writeOwnHead(slab, start, keyLength, recordLength, revision);
    // Revisions may arrive out of order: the rows of a two-phase commit are applied only when its intent is resolved.
    let at = revisions.length;
    for (; at > 0 && revisions[at - 1]! > revision; at--) {
      revisions[at] = revisions[at - 1]!;
      slabs[at] = slabs[at - 1]!;
      starts[at] = starts[at - 1]!;
    }
    revisions[at] = revision;
    slabs[at] = slab;
    starts[at] = start;
    this.#count(recent, OWN_HEAD_BYTES + length + LISTED_BYTES);
    while (this.#bytes > this.#maxBytes) this.#dropSome();
  }

  /** `hasAllAfter` must hold for each partition. */
  read(partitions: readonly number[], request: ListRequest): ChangeList {
    const { ranges, after, upTo, maxChanges, maxBytes } = request;
    const recents = partitions.map((partition) => this.#partitions[partition]!);
    for (const { memory } of recents) memory.lent();
    const merge = new RevisionMerge(
      recents.map(({ revisions }) => revisions),
      after,
    );
    const found: Change[] = [];
    let bytes = 0;
    for (let lookedAt = 0, last = after; merge.revision <= upTo; lookedAt++, merge.next()) {
      const { revision, list, index } = merge;
      const isFull = found.length >= maxChanges || bytes >= maxBytes || lookedAt >= MAX_LOOKED_AT;
      if (isFull && revision > last) return { changes: found, to: revision - 1, within: null };
      last = revision;
      const slab = recents[list]!.slabs[index]!;
      const start = recents[list]!.starts[index]!;
      if (!isInRanges(ranges, slab, start + OWN_HEAD_BYTES, keyLengthOfRow(slab, start))) continue;
      const change = changeAt(slab, start, partitions[list]!, revision);
      found.push(change);
      bytes += change.keyLength + change.recordLength;
    }
    return { changes: found, to: upTo, within: null };
  }

  /**
   * Copies the changes of all keys into `room`, without creating an object per change. Returns null if not even the
   * next revision fits. `hasAllAfter` must hold for each partition.
   */
  pack(partitions: readonly number[], after: Revision, upTo: Revision, room: Uint8Array): ChangeList | null {
    const recents = partitions.map((partition) => this.#partitions[partition]!);
    const waiting = this.countAfter(partitions, after);
    for (let most = MAX_PACKED; ;) {
      const to = this.#endOf(partitions, after, upTo, waiting - most);
      const count = waiting - this.countAfter(partitions, to);
      if (count === 0) return to < upTo ? null : { changes: [], to, within: null };
      const runs = recents.flatMap((recent) => recent.runs(after, to));
      const bytes = runs.reduce((sum, { length }) => sum + length, 0);
      if (bytes <= room.length) return { changes: [], to, within: null, packed: { rows: copied(runs, room), count } };
      most = Math.floor((FILLED_SHARE * count * room.length) / bytes);
    }
  }

  /** Returns the highest revision from `low` to `high` that has at least `left` changes above it. */
  #endOf(partitions: readonly number[], low: Revision, high: Revision, left: number): Revision {
    if (this.countAfter(partitions, high) >= left) return high;
    while (high - low > 1) {
      const middle = low + Math.floor((high - low) / 2);
      if (this.countAfter(partitions, middle) >= left) low = middle;
      else high = middle;
    }
    return low;
  }

  dropUpTo(partition: number, revision: Revision): void {
    this.#drop(this.#partitions[partition]!, revision);
  }

  /** Drops the oldest eighth of the changes of the partition that uses the most memory. */
  #dropSome(): void {
    let largest: Recent | undefined;
    for (const recent of this.#partitions) if (recent && recent.bytes > (largest?.bytes ?? 0)) largest = recent;
    if (largest === undefined) return;
    this.#drop(largest, largest.revisions[largest.revisions.length >> 3]!);
  }

  #drop(recent: Recent, upTo: Revision): void {
    const { revisions, slabs, starts } = recent;
    recent.from = Math.max(recent.from, upTo);
    const count = firstAbove(revisions, upTo);
    if (count === 0) return;
    for (let i = 0; i < count; i++) this.#count(recent, -(rowBytes(slabs[i]!, starts[i]!) + LISTED_BYTES));
    for (const list of [revisions, slabs, starts]) list.splice(0, count);
    recent.memory.dropped(upTo);
  }

  #count(recent: Recent, bytes: number): void {
    recent.bytes += bytes;
    this.#bytes += bytes;
  }
}

function copied(runs: readonly Uint8Array[], room: Uint8Array): Uint8Array {
  let at = 0;
  for (const run of runs) {
    room.set(run, at);
    at += run.length;
  }
  return room.subarray(0, at);
}

function rowBytes(slab: Uint8Array, start: number): number {
  return OWN_HEAD_BYTES + keyLengthOfRow(slab, start) + recordLengthOfRow(slab, start);
}

function changeAt(bytes: Uint8Array, start: number, partition: number, revision: Revision): Change {
  const keyStart = start + OWN_HEAD_BYTES;
  const keyLength = keyLengthOfRow(bytes, start);
  const recordStart = keyStart + keyLength;
  const recordLength = recordLengthOfRow(bytes, start);
  const kind = changeKindOf(bytes, recordStart, revision);
  return { kind, revision, partition, bytes, keyStart, keyLength, recordStart, recordLength, position: null };
}
