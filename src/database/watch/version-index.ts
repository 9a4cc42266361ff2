import { readUint32, writeUint32 } from '../../base/bytes.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import { dataViewOf, WordCopier } from '../../encoding/codec/items/word-copier.ts';
import type { Cursor } from '../../storage/lsm/cursor.ts';
import { SPACE_BYTES } from '../../storage/lsm/row-key.ts';
import { MAX_LOOKED_AT, type Change, type ListRequest } from './change.ts';
import { coversRanges, isInRanges } from './range-index.ts';
import { firstAbove, RevisionMerge } from './revision-merge.ts';

/**
 * A version begins with the lengths of its key and its record. The key follows, and perhaps the
 * record.
 */
const HEAD_BYTES = 8;
/** A record up to this size is always kept. That includes tombstones. */
const SMALL_RECORD_BYTES = 128;
/** Runs are short, because each run is sorted and copied without yielding to the event loop. */
const RUN_VERSIONS = 4096;
const RUN_BYTES = 1 << 20;
/** `halve` samples one in this many revisions. */
const SAMPLED = 64;

/** The versions of these keys above `after` and up to `upTo`. */
export interface VersionScope {
  /** Maps each partition to the id of its local replica. */
  readonly replicas: ReadonlyMap<number, number>;
  readonly ranges: readonly KeyRange[];
  readonly after: Revision;
  readonly upTo: Revision;
}

/**
 * A change that refers to the memory of the index. The caller fills in `kind`, and reads the record from the engine if
 * `recordLength` is 0.
 */
export type IndexedVersion = { -readonly [Member in keyof Change]: Change[Member] };

/** Some versions of one partition, by revision. They are not stored as objects, as there may be a million. */
export interface VersionRun {
  readonly partition: number;
  readonly revisions: Float64Array;
  /** Where each version begins in `bytes`, and where the last one ends. */
  readonly starts: Uint32Array;
  readonly bytes: Uint8Array;
}

/**
 * Tables are sorted by key, but a watch needs revision order. Finding the oldest changes therefore takes a *pass* over
 * all versions of the range. This index stores the result of one pass, and serves many lists from it. It omits most
 * large records, so that it covers many revisions with little memory.
 */
export class VersionIndex {
  readonly scope: VersionScope;
  /** The index contains all versions of its scope up to this revision. `halve` lowers the revision. */
  to: Revision;
  bytes = 0;
  /** True if the pass must stop, because all its readers have left. */
  isCancelled = false;
  #runs: VersionRun[] = [];
  /** The remaining memory for large records, in bytes. */
  #roomForRecords: number;
  /** The versions of the next run, in the order of their keys. */
  #revisions: Revision[] = [];
  #starts = [0];
  #unsorted = new Uint8Array(0);
  #unsortedView = dataViewOf(this.#unsorted);
  readonly #copier = new WordCopier();

  /** The index keeps large records up to a total of `recordBytes`. Further large records must be read again later. */
  constructor(scope: VersionScope, recordBytes: number) {
    this.scope = scope;
    this.to = scope.upTo;
    this.#roomForRecords = recordBytes;
  }

  /** Whether the index contains the oldest versions of the wanted scope. */
  covers(wanted: VersionScope): boolean {
    return coversScope(this.scope, this.to, wanted);
  }

  /** Adds the cursor's current version. Returns true if the run is full, so that the caller must call `endRun`. */
  add({ key, keyStart, keyLength, value, valueStart, valueLength, revision }: Cursor): boolean {
    const isLarge = valueLength > SMALL_RECORD_BYTES;
    const isKept = !isLarge || valueLength <= this.#roomForRecords;
    if (isLarge && isKept) this.#roomForRecords -= valueLength;
    const start = this.#starts.at(-1)!;
    const recordStart = start + HEAD_BYTES + keyLength - SPACE_BYTES;
    const end = recordStart + (isKept ? valueLength : 0);
    this.#reserve(end);
    const bytes = this.#unsorted;
    writeUint32(bytes, start, keyLength - SPACE_BYTES);
    writeUint32(bytes, start + 4, valueLength);
    const view = this.#unsortedView;
    this.#copier.copy(bytes, view, start + HEAD_BYTES, key, keyStart + SPACE_BYTES, keyLength - SPACE_BYTES);
    if (isKept) this.#copier.copy(bytes, view, recordStart, value, valueStart, valueLength);
    return this.#added(revision, end);
  }

  /** Like `add`, for a version that is already encoded as in a run. */
  addEncoded(revision: Revision, source: Uint8Array, sourceStart: number, length: number): boolean {
    const start = this.#starts.at(-1)!;
    this.#reserve(start + length);
    this.#copier.copy(this.#unsorted, this.#unsortedView, start, source, sourceStart, length);
    return this.#added(revision, start + length);
  }

  #reserve(end: number): void {
    if (end <= this.#unsorted.length) return;
    const larger = new Uint8Array(2 * end);
    larger.set(this.#unsorted);
    this.#unsorted = larger;
    this.#unsortedView = dataViewOf(larger);
  }

  #added(revision: Revision, end: number): boolean {
    this.#starts.push(end);
    return this.#revisions.push(revision) >= RUN_VERSIONS || end >= RUN_BYTES;
  }

  /** Sorts the versions that were added since the last call into a run of this partition. */
  endRun(partition: number): void {
    const [added, addedStarts] = [this.#revisions, this.#starts];
    if (added.length === 0) return;
    const order = orderOf(added);
    const revisions = new Float64Array(order.length);
    const starts = new Uint32Array(order.length + 1);
    const bytes = new Uint8Array(addedStarts.at(-1)!);
    const view = dataViewOf(bytes);
    for (let i = 0; i < order.length; i++) {
      const from = order[i]!;
      const length = addedStarts[from + 1]! - addedStarts[from]!;
      this.#copier.copy(bytes, view, starts[i]!, this.#unsorted, addedStarts[from]!, length);
      revisions[i] = added[from]!;
      starts[i + 1] = starts[i]! + length;
    }
    this.#keep({ partition, revisions, starts, bytes });
    this.#revisions = [];
    this.#starts = [0];
  }

  /** Removes the run that was added first. */
  takeRun(): VersionRun | undefined {
    const run = this.#runs.shift();
    if (run !== undefined) this.bytes -= bytesOfRun(run);
    return run;
  }

  /** Frees the buffers for adding versions. */
  finish(): void {
    this.#unsorted = new Uint8Array(0);
    this.#unsortedView = dataViewOf(this.#unsorted);
    this.#copier.clear();
  }

  /**
   * Drops about the newer half of the versions, without splitting a revision. Returns false if there is only one
   * revision.
   */
  halve(): boolean {
    const runs = this.#runs;
    const sampled = runs.flatMap(({ revisions }) => [...revisions.filter((_, i) => i % SAMPLED === 0)]);
    const sorted = Float64Array.from(sampled).sort();
    const newest = Math.max(...runs.map(({ revisions }) => revisions.at(-1)!));
    if (runs.length === 0 || sorted[0] === newest) return false;
    this.to = Math.min(this.to, sorted[sorted.length >> 1]!, newest - 1);
    this.#runs = [];
    this.bytes = 0;
    for (const { partition, revisions, starts, bytes } of runs) {
      const count = firstAbove(revisions, this.to);
      if (count === 0) continue;
      const older = { revisions: revisions.slice(0, count), starts: starts.slice(0, count + 1) };
      this.#keep({ partition, ...older, bytes: bytes.slice(0, starts[count]) });
    }
    return true;
  }

  /** Returns the oldest requested versions, which are complete up to `to`. The index must cover the request. */
  read(partitions: readonly number[], request: ListRequest): { versions: IndexedVersion[]; to: Revision } {
    const { ranges, after, maxChanges, maxBytes } = request;
    const upTo = Math.min(request.upTo, this.to);
    const wanted = new Set(partitions);
    const runs = this.#runs.filter(({ partition }) => wanted.has(partition));
    const merge = new RevisionMerge(
      runs.map(({ revisions }) => revisions),
      after,
    );
    const versions: IndexedVersion[] = [];
    let listBytes = 0;
    for (let lookedAt = 0, last = after; merge.revision <= upTo; lookedAt++, merge.next()) {
      const { revision, index } = merge;
      const isFull = versions.length >= maxChanges || listBytes >= maxBytes || lookedAt >= MAX_LOOKED_AT;
      if (isFull && revision > last) return { versions, to: revision - 1 };
      last = revision;
      const { partition, starts, bytes } = runs[merge.list]!;
      const start = starts[index]!;
      const keyStart = start + HEAD_BYTES;
      const keyLength = readUint32(bytes, start);
      if (!isInRanges(ranges, bytes, keyStart, keyLength)) continue;
      const recordStart = keyStart + keyLength;
      const recordLength = starts[index + 1]! - recordStart;
      versions.push({
        kind: 'put',
        revision,
        partition,
        bytes,
        keyStart,
        keyLength,
        recordStart,
        recordLength,
        position: null,
      });
      listBytes += keyLength + readUint32(bytes, start + 4);
    }
    return { versions, to: upTo };
  }

  #keep(run: VersionRun): void {
    this.#runs.push(run);
    this.bytes += bytesOfRun(run);
  }
}

/** Whether the versions of `scope` up to `to` include the first versions of the other scope. */
export function coversScope(scope: VersionScope, to: Revision, { replicas, ranges, after }: VersionScope): boolean {
  if (after < scope.after || after >= to || !coversRanges(scope.ranges, ranges)) return false;
  for (const [partition, id] of replicas) if (scope.replicas.get(partition) !== id) return false;
  return true;
}

function bytesOfRun({ revisions, starts, bytes }: VersionRun): number {
  return revisions.byteLength + starts.byteLength + bytes.length;
}

/**
 * Returns the positions of at most RUN_VERSIONS revisions in stable sorted order. If possible, each revision is packed
 * into one number with its position, because a typed array sorts several times as fast.
 */
function orderOf(revisions: readonly Revision[]): ArrayLike<number> {
  const lowest = Math.min(...revisions);
  if (Math.max(...revisions) - lowest >= Number.MAX_SAFE_INTEGER / RUN_VERSIONS - 1) {
    return revisions.map((_, i) => i).sort((a, b) => revisions[a]! - revisions[b]!);
  }
  const packed = new Float64Array(revisions.length);
  for (let i = 0; i < packed.length; i++) packed[i] = (revisions[i]! - lowest) * RUN_VERSIONS + i;
  packed.sort();
  const order = new Uint16Array(packed.length);
  // The low bits survive the conversion to 32 bits.
  for (let i = 0; i < packed.length; i++) order[i] = packed[i]! & (RUN_VERSIONS - 1);
  return order;
}
