import { assert } from '../../base/assert.ts';
import type { KeyId } from '../../base/key-id.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { FIRST_RECORD_OFFSET } from './format.ts';
import type { LogOptions, LogSizes } from './log-options.ts';
import { Segment, type ReplicaRange } from './segment.ts';
import { type Spare, Spares } from './spares.ts';
import type { StartedLog } from './start.ts';
import type { DiskSpace } from '../space/disk-space.ts';

/** The highest flushed index of a replica; Infinity for one that is no longer alive. */
export type FlushedIndexOf = (group: number, replicaId: number) => number;

/**
 * The files of the log: which of them has room for the next record, and which of them are no longer
 * needed.
 */
export class Segments {
  /** The segment that is being written. */
  current: Segment;
  readonly spares: Spares;
  /** Oldest first, up to the current one. */
  readonly #all: Segment[];
  readonly #options: LogOptions;
  readonly #sizes: LogSizes;
  /** The segment that was begun on a full disk and takes only urgent items, if there is one. */
  readonly #small: Segment | null;
  /** How many of the oldest segments are being removed or made spares. */
  #releasingCount = 0;
  /** Set when a record needs the next segment, even though the current segment may be nearly empty. */
  #lacksSpare = false;

  constructor(
    options: LogOptions,
    sizes: LogSizes,
    started: StartedLog,
    space: DiskSpace,
    onFatal: (error: Error) => void,
  ) {
    this.#options = options;
    this.#sizes = sizes;
    this.#all = started.segments;
    this.current = started.segments.at(-1)!;
    this.#small = started.isShortOfSpace ? this.current : null;
    this.spares = new Spares({
      ...options,
      ...sizes,
      keyId: this.current.keyId,
      ready: started.spares,
      space,
      isDiskFull: started.isShortOfSpace,
      nextNumber: started.nextSpareNumber,
      isSpareDue: () => this.#isSpareDue,
      isSpareLate: () => this.#isSpareLate,
      currentBytes: () => this.current.fileBytes,
      onChange: () => options.onAdmission?.(),
      onNoSpace: () => options.onNoSpace?.(),
      onReleased: (segment) => this.#released(segment),
      onFatal,
    });
  }

  get count(): number {
    return this.#all.length;
  }

  /** Size of all segments, without spares. */
  get sizeBytes(): number {
    let bytes = 0;
    for (const segment of this.#all) bytes += segment.fileBytes;
    return bytes;
  }

  /** A segment is included until its removal is durable. Spares use only the current segment's key. */
  get bytesByKey(): Map<KeyId, number> {
    const bytes = new Map<KeyId, number>();
    for (const { keyId, fileBytes } of this.#all) bytes.set(keyId, (bytes.get(keyId) ?? 0) + fileBytes);
    return bytes;
  }

  /** The segments that are not released, oldest first. */
  get kept(): readonly Segment[] {
    return this.#all.slice(this.#releasingCount);
  }

  // --- Space.

  /**
   * Whether the current segment has room. While there is no spare, its last bytes are kept for what
   * the node needs to step down and to recover.
   */
  hasRoom(recordBytes: number, urgent: boolean): boolean {
    const segment = this.current;
    const isKept = !urgent && this.spares.readyCount === 0;
    if (isKept && segment === this.#small) return false;
    return segment.end + recordBytes <= segment.fileBytes - (isKept ? this.#sizes.urgentSegmentBytes : 0);
  }

  /** On a full disk the next segment may be too small for the record. */
  hasSpareFor(recordBytes: number): boolean {
    const { segmentBytes, urgentSegmentBytes } = this.#sizes;
    const { nextBytes } = this.spares;
    return nextBytes === segmentBytes || FIRST_RECORD_OFFSET + recordBytes + urgentSegmentBytes <= nextBytes;
  }

  /** Whether there is room in this segment or the next one, besides the room for urgent records. */
  takes(recordBytes: number): boolean {
    return this.hasRoom(recordBytes, false) || this.hasSpareFor(recordBytes);
  }

  /** Why there is no spare. */
  get noSpare(): 'disk_full' | 'overloaded' {
    return this.spares.isDiskFull ? 'disk_full' : 'overloaded';
  }

  /** True if records with only a clock bound must be skipped, to leave space for the next start. */
  get savesSpace(): boolean {
    const segment = this.current;
    return segment === this.#small && this.spares.readyCount === 0 && segment.end > segment.fileBytes / 2;
  }

  /** Makes a spare, because a record found no room. */
  makeMissingSpare(recordBytes: number): void {
    this.spares.neededBytes = FIRST_RECORD_OFFSET + recordBytes + this.#sizes.urgentSegmentBytes;
    this.#lacksSpare = true;
    this.spares.run();
  }

  /** Call it when a record was added to the current segment. */
  grown(): void {
    if (this.spares.readyCount === 0 && this.#isWellUsed) this.spares.run();
  }

  /** Goes on to the next segment, which the log's writer makes from the spare. */
  begin(spare: Spare): void {
    this.#lacksSpare = false;
    this.spares.neededBytes = 0;
    const { number, keyId } = this.current;
    this.current = new Segment(number + 1, keyId, spare.sizeBytes, FIRST_RECORD_OFFSET);
    this.#all.push(this.current);
    if (this.spares.isStale(spare)) this.spares.lastStaleSegment = this.current.number;
    this.spares.run();
    const { sizeBytes } = this;
    const { sizeBoundBytes } = this.#sizes;
    if (sizeBytes <= sizeBoundBytes) return;
    this.#options.onWarning?.(
      `the write-ahead log has grown to ${sizeBytes} bytes, above its target of ${sizeBoundBytes} bytes`,
    );
  }

  /**
   * Whether to create a spare now. With small memtables, a segment is released soon after the next segment begins.
   * Waiting to reuse it avoids writing a file of zeros, and saves one segment of disk space.
   */
  get #isSpareDue(): boolean {
    const isReleasedSoon = this.#all.at(-2)?.fileBytes === this.#sizes.segmentBytes;
    return this.#isWellUsed || this.#lacksSpare || !isReleasedSoon || this.#isStale(this.current);
  }

  get #isSpareLate(): boolean {
    const { end, fileBytes } = this.current;
    return this.spares.readyCount === 0 && (this.#lacksSpare || this.current === this.#small || end >= fileBytes / 2);
  }

  /** The current segment is past its first quarter, so the next one is needed before long. */
  get #isWellUsed(): boolean {
    const segment = this.current;
    return segment === this.#small || segment.end >= segment.fileBytes / 4;
  }

  // --- Release.

  /** The oldest segments whose entries are all flushed. */
  flushed(flushedIndexOf: FlushedIndexOf): readonly Segment[] {
    const first = this.#releasingCount;
    let end = first;
    const isFree = (segment: Segment): boolean =>
      bugPlanted('log-released-early') || pinning(segment, flushedIndexOf).length === 0;
    while (end < this.#all.length - 1 && isFree(this.#all[end]!)) end++;
    while (end > first && this.#all[end]!.beginsDamaged) end--;
    return this.#all.slice(first, end);
  }

  /** Removes the segments that `flushed` returned, or recycles them as spares. */
  giveBack(segments: readonly Segment[]): void {
    this.#releasingCount += segments.length;
    for (const segment of segments) {
      this.#options.onEntriesReleased?.(segment.ranges);
      this.spares.release(segment);
    }
  }

  /** Unpins the replica's entries in earlier segments, after they have been copied. */
  forgetBefore(segmentNumber: number, replicaId: number): void {
    for (const segment of this.#all) if (segment.number < segmentNumber) segment.forget(replicaId);
  }

  /**
   * The replicas that pin the oldest segment. Empty if only the newest segment is left. A segment that begins damaged
   * needs its predecessor, so its replicas pin that segment too.
   */
  pinning(flushedIndexOf: FlushedIndexOf): ReplicaRange[] {
    for (let i = this.#releasingCount; i < this.#all.length - 1; i++) {
      const ranges = pinning(this.#all[i]!, flushedIndexOf);
      if (ranges.length > 0 || !this.#all[i + 1]!.beginsDamaged) return ranges;
    }
    return [];
  }

  /** Like `pinning`, for all segments before the current one. A replica may be there several times. */
  pinningAny(flushedIndexOf: FlushedIndexOf): ReplicaRange[] {
    return this.kept.slice(0, -1).flatMap((segment) => pinning(segment, flushedIndexOf));
  }

  /** Whether an erasure can end the current segment: no spare would carry old records into the next segment. */
  get isStaleEndDue(): boolean {
    return this.#isStale(this.current) && !this.spares.hasStale;
  }

  /** Whether the removal of all stale files is durable. */
  get isErased(): boolean {
    return !this.#isStale(this.#all[0]!) && !this.spares.hasStale && !this.spares.isWorking;
  }

  #isStale({ number }: Segment): boolean {
    return number <= this.spares.lastStaleSegment;
  }

  #released(segment: Segment): void {
    assert(this.#all[0] === segment, 'log segments are released oldest first');
    this.#all.shift();
    this.#releasingCount--;
  }
}

/** The replicas with entries in the segment that were not flushed. */
function pinning(segment: Segment, flushedIndexOf: FlushedIndexOf): ReplicaRange[] {
  return [...segment.ranges].filter((range) => flushedIndexOf(range.group, range.replicaId) < range.maxIndex);
}
