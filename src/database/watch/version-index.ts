import { readUint32, writeUint32 } from '../../base/bytes.js';
import type { KeyRange } from '../../base/key-ranges.js';
import type { Revision } from '../../base/times.js';
import { dataViewOf, WordCopier } from '../../encoding/codec/items/word-copier.js';
import type { Cursor } from '../../storage/lsm/cursor.js';
import { SPACE_BYTES } from '../../storage/lsm/row-key.js';
import { MAX_LOOKED_AT, type Change, type ListRequest } from './change.js';
import { coversRanges, isInRanges } from './range-index.js';
import { firstAbove, RevisionMerge } from './revision-merge.js';

/**
 * A version begins with the lengths of its key and its record. The key follows, and perhaps the
 * record.
 */
const HEAD_BYTES = 8;
/** A record up to this size is always kept. That includes tombstones. */
const SMALL_RECORD_BYTES = 128;
/** A run is sorted and copied in one step, so it is short. */
const RUN_VERSIONS = 4096;
const RUN_BYTES = 1 << 20;
/** `halve` samples one in this many revisions. */
const SAMPLED = 64;

/** The versions of these keys above `after` and up to `upTo`. */
export interface VersionScope {
  /** By partition: the id of its replica here. */
  readonly replicas: ReadonlyMap<number, number>;
  readonly ranges: readonly KeyRange[];
  readonly after: Revision;
  readonly upTo: Revision;
}

/**
 * A change as a view of the index, which its reader completes in place. `recordLength` is 0 if the record
 * has to be read from the engine, and `kind` is not known yet.
 */
export type IndexedVersion = { -readonly [Member in keyof Change]: Change[Member] };

/** Some versions of one partition, by revision. They are not stored as objects, as there may be a million. */
export interface Run {
  readonly partition: number;
  readonly revisions: Float64Array;
  /** Where each version begins in `bytes`, and where the last one ends. */
  readonly starts: Uint32Array;
  readonly bytes: Uint8Array;
}

/**
 * Tables are in the order of keys, and a watch needs the order of revisions. So the oldest changes
 * are only known after a pass over all versions of the range. The index keeps what one pass has
 * found, for many lists. To reach far with little memory, it leaves out most of the large records.
 */
export class VersionIndex {
  readonly scope: VersionScope;
  /** All versions up to this revision are here. `halve` lowers it. */
  to: Revision;
  bytes = 0;
  /** True if the pass must stop, because all its readers have left. */
  isCancelled = false;
  #runs: Run[] = [];
  /** The remaining memory for large records, in bytes. */
  #roomForRecords: number;
  /** The versions of the next run, in the order of their keys. */
  #revisions: Revision[] = [];
  #starts = [0];
  #unsorted = new Uint8Array(0);
  #unsortedView = dataViewOf(this.#unsorted);
  readonly #copier = new WordCopier();

  /** `recordBytes`: if the large records take no more than this, none has to be read again. */
  constructor(scope: VersionScope, recordBytes: number) {
    this.scope = scope;
    this.to = scope.upTo;
    this.#roomForRecords = recordBytes;
  }

  /** Whether it has the first versions of that scope. */
  covers(wanted: VersionScope): boolean {
    return coversScope(this.scope, this.to, wanted);
  }

  /** Adds the version at which the cursor stands. True if it is time for `endRun`. */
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

  /** Does the same for a version with the bytes that it had in a run. */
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

  /** What was added since the last call belongs to this partition. */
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
  takeRun(): Run | undefined {
    const run = this.#runs.shift();
    if (run !== undefined) this.bytes -= bytesOfRun(run);
    return run;
  }

  /** Nothing more is added. */
  finish(): void {
    this.#unsorted = new Uint8Array(0);
    this.#unsortedView = dataViewOf(this.#unsorted);
    this.#copier.clear();
  }

  /** Drops about the newer half, whole revisions only. False if there is only one revision. */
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

  /** The oldest versions of a scope that it covers: all up to the revision `to`. */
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

  #keep(run: Run): void {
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

function bytesOfRun({ revisions, starts, bytes }: Run): number {
  return revisions.byteLength + starts.byteLength + bytes.length;
}

/**
 * The indexes of at most RUN_VERSIONS revisions, in the order of these. Equal ones keep their order.
 * Where revision and index fit one number, a typed array sorts several times as fast.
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
