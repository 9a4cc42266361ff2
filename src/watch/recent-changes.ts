import { readUint32, writeUint32 } from '../base/bytes.js';
import { bugPlanted } from '../base/mutations.js';
import { PayloadSlabs } from '../base/payload-slabs.js';
import type { Revision } from '../base/times.js';
import type { RowReader } from '../groups/rows.js';
import { kindOfRecord, MAX_LOOKED_AT, type Change, type ChangeList, type ListRequest } from './change.js';
import { isInRanges } from './range-index.js';
import { firstAbove, RevisionMerge } from './revision-merge.js';

/** The changes of all partitions together take at most so much memory. */
const MAX_BYTES = 64 << 20;
/** A change in a slab begins with the lengths of its key and its record. Both follow. */
const HEAD_BYTES = 8;
/** About what a change takes in the lists of its partition. */
const LISTED_BYTES = 40;
const SLAB_BYTES = 16 << 10;

/** The record follows the key. */
export type ChangedRow = Pick<RowReader, 'bytes' | 'keyStart' | 'keyLength' | 'recordLength'>;

/**
 * The changes of one partition, by revision. They are no objects, as the garbage collector would
 * have to move and visit hundreds of thousands while a backup runs.
 */
class Recent {
  /** All changes above this revision are here. */
  from: Revision;
  /** The newest change that was left out, as no topic had its key. */
  skipped: Revision = 0;
  bytes = 0;
  readonly revisions: Revision[] = [];
  /** For each revision: in which slab its change is, and where. */
  readonly slabs: Uint8Array[] = [];
  readonly starts: number[] = [];
  readonly memory = new PayloadSlabs(SLAB_BYTES);

  constructor(from: Revision) {
    this.from = from;
  }
}

/** The last changes of partitions that somebody watches, as the replicas here have applied them. */
export class RecentChanges {
  readonly #partitions: (Recent | undefined)[] = [];
  readonly #maxBytes: number;
  #bytes = 0;
  /** The newest change of any partition that was left out. */
  newestSkipped: Revision = 0;

  constructor(maxBytes = MAX_BYTES) {
    this.#maxBytes = maxBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The caller adds or skips each change of the partition above `from`. Forgets what was here. */
  begin(partition: number, from: Revision): void {
    this.end(partition);
    this.#partitions[partition] = new Recent(from);
  }

  end(partition: number): void {
    this.#bytes -= this.#partitions[partition]?.bytes ?? 0;
    this.#partitions[partition] = undefined;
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

  /** Notes a change that is not copied. Who needs it after all reads it from the tables. */
  skip(partition: number, revision: Revision): void {
    const recent = this.#partitions[partition]!;
    if (revision > recent.skipped) recent.skipped = revision;
    if (revision > this.newestSkipped) this.newestSkipped = revision;
  }

  /** Each partition must have all changes above `after`. */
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
    const start = memory.reserve(HEAD_BYTES + length);
    const slab = memory.bytes;
    memory.take(HEAD_BYTES + length);
    writeUint32(slab, start, keyLength);
    writeUint32(slab, start + 4, recordLength);
    slab.set(bytes.subarray(keyStart, keyStart + length), start + HEAD_BYTES);
    // What a transaction over several partitions has written comes with a later entry.
    let at = revisions.length;
    for (; at > 0 && revisions[at - 1]! > revision; at--) {
      revisions[at] = revisions[at - 1]!;
      slabs[at] = slabs[at - 1]!;
      starts[at] = starts[at - 1]!;
    }
    revisions[at] = revision;
    slabs[at] = slab;
    starts[at] = start;
    this.#count(recent, HEAD_BYTES + length + LISTED_BYTES);
    while (this.#bytes > this.#maxBytes) this.#dropSome();
  }

  /** Each partition must have all changes above `after`. */
  read(partitions: readonly number[], request: ListRequest): ChangeList {
    const { ranges, after, upTo, maxChanges, maxBytes } = request;
    const recents = partitions.map((partition) => this.#partitions[partition]!);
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
      if (!isInRanges(ranges, slab, start + HEAD_BYTES, readUint32(slab, start))) continue;
      const change = changeAt(slab, start, partitions[list]!, revision);
      found.push(change);
      bytes += change.keyLength + change.recordLength;
    }
    return { changes: found, to: upTo, within: null };
  }

  dropUpTo(partition: number, revision: Revision): void {
    this.#drop(this.#partitions[partition]!, revision);
  }

  /** Drops the oldest eighth of the partition that takes the most. */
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
    for (let i = 0; i < count; i++) {
      const length = readUint32(slabs[i]!, starts[i]!) + readUint32(slabs[i]!, starts[i]! + 4);
      this.#count(recent, -(HEAD_BYTES + length + LISTED_BYTES));
    }
    for (const list of [revisions, slabs, starts]) list.splice(0, count);
  }

  #count(recent: Recent, bytes: number): void {
    recent.bytes += bytes;
    this.#bytes += bytes;
  }
}

function changeAt(bytes: Uint8Array, start: number, partition: number, revision: Revision): Change {
  const keyStart = start + HEAD_BYTES;
  const keyLength = readUint32(bytes, start);
  const recordStart = keyStart + keyLength;
  const recordLength = readUint32(bytes, start + 4);
  const kind = kindOfRecord(bytes, recordStart, revision);
  return { kind, revision, partition, bytes, keyStart, keyLength, recordStart, recordLength, place: null };
}
