// A write may be acknowledged only when it is on disk, and a sync costs far more than a write. So
// all Raft groups of a node share one write-ahead log (WAL) with group commit: whatever a loop turn
// appends becomes one checksummed record, which another thread syncs. A segment is released when
// all its entries are in the tables of the LSM tree.

import { assert, AssertionFailure } from '../../base/assert.ts';
import { CairnError } from '../../base/errors.ts';
import type { KeyId } from '../../base/key-id.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { failpoint } from '../../base/failpoints.ts';
import { Keyring } from '../../encoding/codec/keyring.ts';
import type { Timer } from '../../ports/clock.ts';
import type { LogWriter } from '../../ports/log-writer.ts';
import { EntryReader, type EntryRequest, type LoggedEntry } from './entry-reader.ts';
import { segmentPath } from './file-names.ts';
import {
  alignUp,
  CHANGED_VOTE,
  FIRST_RECORD_OFFSET,
  ITEM_ENTRY,
  ITEM_HARD_STATE,
  ITEM_HEADER_BYTES,
  RECORD_HEADER_BYTES,
  RECORD_MAGIC,
  RECORD_COUNT_MODULUS,
  SEGMENT_HEADER_BYTES,
  writeItemHeader,
  writePrevious,
  writeLogRecordHeader,
  writeSegmentHeader,
} from './format.ts';
import { type LogOptions, type LogSizes, logSizes } from './log-options.ts';
import { recordOverheadBytes } from './record-cipher.ts';
import { RecordContents } from './record-contents.ts';
import type { LogRecoverySink } from './recovery.ts';
import { LogRing } from './ring.ts';
import { type HardState, isSameVote, type LogEnd, type ReplicaRange, type Segment } from './segment.ts';
import { Segments, type FlushedIndexOf } from './segments.ts';
import {
  CONTROL_BYTES,
  ControlArea,
  NO_SPARE,
  WORD_STALLED,
  WORD_NOTIFIED,
  WORD_WRITES,
  WRITE_FIGURES,
} from './shared-area.ts';
import { endPosition, startLog, type StartedLog } from './start.ts';
import { DiskSpace, type LogUsage } from '../space/disk-space.ts';

/** A record of this size is closed, so that the writer begins before a large loop turn ends. */
const RECORD_FULL_BYTES = 1024 * 1024;
const ADMISSION_BYTES = 1024;

/** 'failed' also after `close`. */
export type LogAdmission = 'open' | 'overloaded' | 'disk_full' | 'failed';

export interface LogStatistics {
  readonly records: number;
  readonly entries: number;
  readonly writtenBytes: number;
  readonly spareCount: number;
}

interface DurableWaiter {
  readonly sequence: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/**
 * The node-wide write-ahead log. It encodes the entries of all groups directly into a shared ring.
 * `seal` closes everything that a loop turn appended into one checksummed record, which the log's
 * writer makes durable. FORMAT.md describes the bytes and the recovery.
 */
export class Log {
  /** The ring buffer. The space from `reserveEntry` is valid until its record is released. */
  readonly bytes: Uint8Array;
  readonly logId: Uint8Array;
  readonly recovered: StartedLog;
  readonly #options: LogOptions;
  readonly #sizes: LogSizes;
  readonly #writer: LogWriter;
  readonly #control: ControlArea;
  readonly #ring: LogRing;
  readonly #reader: EntryReader;
  readonly #segments: Segments;
  /**
   * From the beginning of a record to its first item. With a key this includes room for the envelope,
   * so a record is as long in the ring as in its file. The ring is never encrypted.
   */
  readonly #itemsAt: number;
  readonly #hardStates: Map<number, HardState>;
  #clockBound: number;
  /** Changes of a term or vote so far. */
  #voteCount: number;
  /** Records with entries or hard states so far. */
  #recordCount: number;
  /** The summary of the last such record, which the next record will contain, and the summary of the open record. */
  #lastContents: RecordContents;
  #contents: RecordContents;
  /** Position of the open record in the ring, or -1. */
  #recordAt = -1;
  #recordEnd = 0;
  #itemCount = 0;
  #boundChanged = false;
  /** Runs while the last record is not confirmed. */
  #confirmation: Timer | null = null;
  /** The newest sequence when `#confirmation` fired last. */
  #seenAt = 0;
  #woken = 0;
  /** The end of the log at an earlier call of `durablePosition`, and the newest such end that is durable. */
  #sampled = { sequence: 0, position: 0 };
  #durablePosition = 0;
  #waiters: DurableWaiter[] = [];
  #failure: Error | null = null;
  #isEnding = false;
  #closing = false;
  #closed: Promise<void> | null = null;
  #isStalled = false;
  #releasing = false;
  #refusal: LogAdmission = 'open';
  #entries = 0;
  #writes = 0;
  #writtenBytes = 0;

  /**
   * Recovers the log and blocks meanwhile. When it returns, the sink has received everything and a
   * new segment is durable. Throws a `CorruptionError` for anything that a crash can't explain,
   * `configuration` for a missing key, and the disk's errors.
   */
  static open(options: LogOptions, sink: LogRecoverySink): Log {
    const sizes = logSizes(options);
    const { disk, directory, random, expectedLogId = null, space = new DiskSpace({ disk, directory }) } = options;
    const keyring = new Keyring(options.keys);
    const { closedLogEnd, onLostEnd, allowsRollback = false } = options;
    const known = { expectedLogId, closedLogEnd, onLostEnd, allowsRollback };
    const started = startLog({ ...sizes, ...known, disk: disk.blocking, space, directory, random, keyring }, sink);
    return new Log(options, sizes, space, keyring, started);
  }

  private constructor(options: LogOptions, sizes: LogSizes, space: DiskSpace, keyring: Keyring, started: StartedLog) {
    const ring = new SharedArrayBuffer(sizes.ringBytes);
    const control = new SharedArrayBuffer(CONTROL_BYTES);
    this.#options = options;
    this.#sizes = sizes;
    this.#control = new ControlArea(control);
    this.#ring = new LogRing(ring, this.#control, sizes.urgentRingBytes);
    this.bytes = this.#ring.bytes;
    this.logId = started.logId;
    this.recovered = started;
    const onFatal = (error: Error): void => this.#fail(error);
    this.#segments = new Segments(options, sizes, started, space, onFatal);
    space.log = this;
    this.#itemsAt = recordOverheadBytes(keyring.keys.writingId);
    this.#hardStates = started.hardStates;
    this.#clockBound = started.clockBound;
    this.#voteCount = started.voteCount;
    this.#recordCount = started.recordCount;
    this.#lastContents = started.lastContents;
    this.#contents = new RecordContents(sizes.maxContentsBytes);
    const maxRecordBytes = RECORD_FULL_BYTES + ITEM_HEADER_BYTES + sizes.maxEntryBytes;
    const { disk, clock, directory } = options;
    const kept = (): readonly Segment[] => this.#segments.kept;
    this.#reader = new EntryReader(disk, clock, directory, this.logId, keyring, maxRecordBytes, kept);
    this.#writer = options.writer;
    this.#writer.onProgress = () => this.#progress();
    this.#writer.onFailure = onFatal;
    this.#writer.start({ directory, ring, control, logId: started.logId, keys: keyring.keys });
    this.#segments.spares.run();
  }

  /** Whether an entry of ordinary size would be taken now. */
  get admission(): LogAdmission {
    if (this.#failure !== null || this.#closing) return 'failed';
    if (this.#isStalled) return 'disk_full';
    const bytes = this.#openRecordBytes() + ADMISSION_BYTES;
    if (!this.#segments.takes(bytes)) return this.#segments.noSpare;
    return this.#ring.find(bytes, false) < 0 ? 'overloaded' : 'open';
  }

  /** A write to an allocated segment waits for space, which happens on a copy-on-write file system. */
  get isStalled(): boolean {
    return this.#isStalled;
  }

  /** Whether `admission` is 'disk_full'. Every write checks this, so it avoids searching the ring buffer. */
  get isDiskFull(): boolean {
    return (this.#isStalled || this.#segments.spares.isDiskFull) && this.admission === 'disk_full';
  }

  /**
   * Estimates whether the log would accept `count` entries with `bytes` of payload in total, including `lastBytes` in
   * the last entry. The record boundaries are not known yet, so the result can be wrong. If false, see `refusal`.
   */
  wouldTake(count: number, bytes: number, lastBytes: number): boolean {
    if (!this.#isWritable(false)) return false;
    const needed = this.#openRecordBytes() + bytes + count * ITEM_HEADER_BYTES;
    if (!this.#segments.takes(needed)) return this.#refuseForSpare(needed);
    if (this.#ring.find(needed, false) >= 0) return true;
    // Wrapping around the ring buffer wastes at most the size of the last item.
    const spread = needed + lastBytes + ADMISSION_BYTES;
    return spread <= this.#ring.freeBytes || this.#refuse('overloaded');
  }

  /** Why the last `reserveEntry`, `wouldTake` or `appendHardState` found no room. */
  get refusal(): LogAdmission {
    return this.#refusal;
  }

  /** The newest sequence that is on disk. */
  get durableSequence(): number {
    return this.#ring.durable;
  }

  /** Where the log ended before this start. No earlier `durablePosition` of this log is higher. */
  get recoveredPosition(): number {
    return this.recovered.position;
  }

  /** A position up to which the log is durable. While the log is being written, the result lags by one call. */
  durablePosition(): number {
    const { published, durable } = this.#ring;
    if (this.#sampled.sequence <= durable) {
      const position = endPosition(this.#segments.current);
      this.#durablePosition = published === durable ? position : this.#sampled.position;
      this.#sampled = { sequence: published, position };
    }
    return this.#durablePosition;
  }

  /** Whether something that was sealed is not durable yet. */
  get isWriting(): boolean {
    return this.#ring.published !== this.#ring.durable;
  }

  get clockBound(): number {
    return this.#clockBound;
  }

  /** Size of all segments, oldest to newest, without spares. */
  get sizeBytes(): number {
    return this.#segments.sizeBytes;
  }

  get usage(): LogUsage['usage'] {
    const { kept, current, spares } = this.#segments;
    const heldBytes = kept.reduce((sum, { fileBytes }) => sum + fileBytes, spares.readyBytes);
    return { heldBytes, currentBytes: current.fileBytes, isChanging: spares.isWorking };
  }

  /** See `LogOptions.sizeBoundBytes`. The node flushes when the segments are larger. */
  get sizeBoundBytes(): number {
    return this.#sizes.sizeBoundBytes;
  }

  get segmentCount(): number {
    return this.#segments.count;
  }

  /**
   * The size of the segments for each key id that the log's files may use, including PLAIN. An id is listed until the
   * removal of its last file is durable.
   */
  get bytesByKey(): ReadonlyMap<KeyId, number> {
    return this.#segments.bytesByKey;
  }

  /** The size of the segments that use an old encryption key. */
  get oldKeyBytes(): number {
    return this.sizeBytes - this.bytesByKey.get(this.#segments.current.keyId)!;
  }

  /** Whether a segment with an old key has not been released yet. */
  get keepsOldKeys(): boolean {
    const { kept, current } = this.#segments;
    return kept.some(({ keyId }) => keyId !== current.keyId);
  }

  get statistics(): LogStatistics {
    return {
      records: this.#ring.published,
      entries: this.#entries,
      writtenBytes: this.#writtenBytes,
      spareCount: this.#segments.spares.readyCount,
    };
  }

  /**
   * Reserves space for an entry, and returns the offset of its payload in `bytes`. The caller must write the whole
   * payload before any other call. Returns -1 if there is no space (see `refusal`). An *urgent* entry, without which
   * the node cannot serve, can also use the space reserved for hard states.
   */
  reserveEntry(
    group: number,
    replicaId: number,
    term: number,
    index: number,
    revision: number,
    kind: number,
    payloadLength: number,
    urgent = false,
  ): number {
    if (!(payloadLength <= this.#sizes.maxEntryBytes))
      throw new AssertionFailure(`log entry of ${payloadLength} bytes is larger than the limit`);
    const at = this.#reserve(ITEM_HEADER_BYTES + payloadLength, urgent);
    if (at < 0) return -1;
    writeItemHeader(this.bytes, at, ITEM_ENTRY, kind, group, replicaId, term, index, revision, payloadLength);
    this.#segments.current.noteEntry(group, replicaId, index);
    if (this.#sizes.isRepairable) this.#contents.addEntry(group, replicaId, term, index, kind);
    this.#entries++;
    return at + ITEM_HEADER_BYTES;
  }

  /** False if even the reserved space is full. The caller must then send no message that depends on this state. */
  appendHardState(group: number, replicaId: number, term: number, vote: number, commit: number): boolean {
    const before = this.#hardStates.get(group);
    const state = { group, replicaId, term, vote };
    return this.#writeHardState(state, commit, isSameVote(before, state) ? before.segment : 0);
  }

  /** `votedIn` is the segment that recorded this term and vote as a change, or 0 to record them as a change now. */
  #writeHardState(state: Omit<HardState, 'segment'>, commit: number, votedIn: number): boolean {
    const { group, replicaId, term, vote } = state;
    const at = this.#reserve(ITEM_HEADER_BYTES, true);
    if (at < 0) return false;
    if (votedIn === 0) {
      this.#voteCount++;
      this.#contents.addVote(group, replicaId, term, vote);
    }
    const kind = votedIn === 0 ? CHANGED_VOTE : 0;
    writeItemHeader(this.bytes, at, ITEM_HARD_STATE, kind, group, replicaId, term, vote, commit, 0);
    const segment = votedIn === 0 ? this.#segments.current.number : votedIn;
    this.#hardStates.set(group, { group, replicaId, term, vote, segment });
    return true;
  }

  /** All later records carry the bound. It is durable once the `boundSequence` after the next `seal` is durable. */
  appendClockBound(revision: number): void {
    if (!(revision >= this.#clockBound))
      throw new AssertionFailure(`clock bound ${revision} below the one given, ${this.#clockBound}`);
    if (revision === this.#clockBound) return;
    this.#clockBound = revision;
    this.#boundChanged = true;
  }

  /**
   * Closes the open record and wakes the writer. Returns the newest sequence: when it is durable,
   * all entries and hard states appended so far are.
   */
  seal(): number {
    if (this.#boundChanged && this.#recordAt < 0 && !this.#segments.savesSpace) this.#open(0, true);
    this.#closeRecord();
    if (this.#ring.published !== this.#woken && this.#failure === null) {
      this.#woken = this.#ring.published;
      this.#writer.wake();
    }
    return this.#ring.published;
  }

  /**
   * After `seal`: the sequence of the record with the newest clock bound. A bound that found no
   * room goes into the next record.
   */
  get boundSequence(): number {
    return this.#boundChanged ? this.#ring.published + 1 : this.#ring.published;
  }

  /** Resolves when everything up to the sequence is on disk; rejects when it never will be. */
  whenDurable(sequence: number): Promise<void> {
    if (sequence <= this.#ring.durable) return Promise.resolve();
    if (this.#failure !== null) return Promise.reject(this.#failure);
    const durable = new Promise<void>((resolve, reject) => this.#waiters.push({ sequence, resolve, reject }));
    this.#rejectStalled();
    return durable;
  }

  /** Frees the ring's space of everything up to the sequence, which must be durable. */
  release(sequence: number): void {
    this.#ring.release(sequence);
    // `boundSequence` promised a record for a bound that did not fit, and there may be no other call of `seal`.
    if (this.#boundChanged && this.#recordAt < 0) this.seal();
  }

  /** Reads entries back. Resolves to null when the first of them is gone or can't be read. */
  readEntries(request: EntryRequest): Promise<readonly LoggedEntry[] | null> {
    return this.#reader.read(request);
  }

  /**
   * Releases the oldest segments whose entries are all flushed. The flush must already be durable. Terms and votes that
   * exist only in these segments are appended again first. Resolves to the number of released segments.
   */
  async releaseBefore(flushedIndexOf: FlushedIndexOf): Promise<number> {
    if (this.#releasing || this.#failure !== null || this.#closing) return 0;
    const released = this.#segments.flushed(flushedIndexOf);
    if (released.length === 0) return 0;
    const last = released.at(-1)!.number;
    for (const state of this.#hardStates.values()) {
      if (state.segment > last || bugPlanted('log-hard-state-not-copied')) continue;
      // Omit the commit index, because it may refer to entries that were lost to damage. It is not needed: a later
      // segment repeats it, or the entries that it covers are flushed.
      if (!this.#writeHardState(state, 0, 0)) return 0;
    }
    this.#releasing = true;
    try {
      await this.#sealedDurable();
    } finally {
      this.#releasing = false;
    }
    failpoint('log-segments-released');
    this.#segments.giveBack(released);
    return released.length;
  }

  /** The number of the segment that is being written. */
  get newestSegment(): number {
    return this.#segments.current.number;
  }

  /** The segments whose files must exist: they are not released, and the writer has begun them. */
  get segmentPaths(): string[] {
    const begun = this.#segments.kept.filter(({ headerSequence }) => headerSequence <= this.#ring.durable);
    return begun.map(({ number }) => segmentPath(this.#options.directory, number));
  }

  get end(): LogEnd {
    const { number, end } = this.#segments.current;
    return { number, end };
  }

  /** Begins the next segment early, so that a flush can release the current segment. Does nothing without room. */
  endSegment(): void {
    if (this.admission !== 'open' || this.#segments.spares.nextBytes < this.#sizes.segmentBytes) return;
    this.#closeRecord();
    if (this.#ring.find(FIRST_RECORD_OFFSET, false) >= 0) this.#rotate(false);
    this.seal();
  }

  /**
   * Replaces all present files of the log (FORMAT.md, "Erasure"), and resolves to whether they are gone. Each call of
   * `release` starts to release old segments and pauses. It resolves to false to give up. Erasures must not overlap.
   */
  async erase(release: () => Promise<boolean>): Promise<boolean> {
    const segments = this.#segments;
    segments.spares.beginErasure(segments.current.number);
    while (!segments.isErased && (await release())) {
      if (segments.isStaleEndDue) this.endSegment();
      if (!segments.isErased) segments.spares.run();
    }
    const { isErased } = segments;
    segments.spares.endErasure();
    return isErased;
  }

  /** Unpins the replica's entries before this segment. Call it once copies of those entries are durable. */
  forgetBefore(segmentNumber: number, replicaId: number): void {
    this.#segments.forgetBefore(segmentNumber, replicaId);
  }

  /**
   * Removes the spares, and segments that are becoming spares, when others need the space
   * (`DiskSpace.isNeeded`). Resolves to whether there was anything to remove.
   */
  giveSpaceBack(): Promise<boolean> {
    this.#options.onNoSpace?.();
    return this.#segments.spares.giveBack();
  }

  /** The replicas that pin the oldest segment. Empty if only the newest segment is left. */
  pinning(flushedIndexOf: FlushedIndexOf): ReplicaRange[] {
    return this.#segments.pinning(flushedIndexOf);
  }

  /** The replicas that pin any segment except the newest, listed once per segment. */
  pinningAny(flushedIndexOf: FlushedIndexOf): ReplicaRange[] {
    return this.#segments.pinningAny(flushedIndexOf);
  }

  /**
   * Makes everything durable and stops. A final empty record confirms all earlier records, so that recovery cannot
   * mistake later damage for a torn tail. Its clock bound comes from `lastTimestamp`, which is called after the log has
   * stopped accepting items, and can be lower than earlier bounds. Rejects if the disk is full or has failed.
   */
  close(lastTimestamp: () => number = () => this.#clockBound): Promise<void> {
    this.#closed ??= this.#close(lastTimestamp);
    return this.#closed;
  }

  async #close(lastTimestamp: () => number): Promise<void> {
    try {
      this.#isEnding = true;
      this.#confirmation?.cancel();
      this.#rejectStalled();
      if (this.#failure !== null) return;
      // The empty record can confirm the other records only if it is written after they are durable.
      await this.#sealedDurable();
      if (this.#recordAt < 0 && this.#open(0, true)) this.#clockBound = lastTimestamp();
      const last = this.#sealedDurable();
      this.#closing = true;
      await last;
    } finally {
      this.#closing = true;
      await this.#reader.close();
      await this.#segments.spares.close();
      await this.#writer.stop();
    }
  }

  /**
   * Seals, and resolves when all records are durable. It does not wait for a clock bound that found
   * no room: space may only come after this has resolved.
   */
  #sealedDurable(): Promise<void> {
    return this.whenDurable(this.seal());
  }

  #reserve(bytes: number, urgent: boolean): number {
    if (!this.#isWritable(urgent)) return -1;
    if (this.#recordAt >= 0) {
      const size = this.#recordEnd - this.#recordAt;
      const isFull =
        size >= RECORD_FULL_BYTES ||
        this.#recordEnd + bytes > this.#ring.reach(this.#recordAt, urgent) ||
        !this.#segments.hasRoom(size + bytes, urgent);
      if (isFull) this.#closeRecord();
    }
    if (this.#recordAt < 0 && !this.#open(bytes, urgent)) return -1;
    const at = this.#recordEnd;
    this.#recordEnd += bytes;
    this.#itemCount++;
    return this.#ring.offset(at);
  }

  #isWritable(urgent: boolean): boolean {
    if (this.#failure !== null || this.#closing) return this.#refuse('failed');
    return this.#isStalled && !urgent ? this.#refuse('disk_full') : true;
  }

  #refuse(reason: LogAdmission): false {
    this.#refusal = reason;
    return false;
  }

  /** Begins a record with room for `itemBytes` of items. False when there is none, see `#refusal`. */
  #open(itemBytes: number, urgent: boolean): boolean {
    // Drop the summary of the previous record if an urgent item needs the space, to step down or to recover.
    if (urgent && !this.#hasRoom(this.#emptyRecordBytes() + itemBytes)) this.#lastContents.leaveOut();
    const bytes = this.#emptyRecordBytes() + itemBytes;
    if (!this.#segments.hasRoom(bytes, urgent)) {
      if (!this.#segments.hasSpareFor(bytes)) return this.#refuseForSpare(bytes);
      if (this.#ring.find(FIRST_RECORD_OFFSET + bytes, urgent) < 0) return this.#refuse('overloaded');
      this.#rotate(urgent);
    }
    const at = this.#ring.find(bytes, urgent);
    if (at < 0 || !this.#segments.hasRoom(bytes, urgent)) return this.#refuse('overloaded');
    this.#recordAt = at;
    this.#recordEnd = at + this.#itemsAt;
    this.#itemCount = 0;
    if (this.#sizes.isRepairable) this.#appendPrevious();
    return true;
  }

  /** Whether a record of this size fits without using the space reserved for urgent items. */
  #hasRoom(recordBytes: number): boolean {
    return this.#segments.takes(recordBytes) && this.#ring.find(FIRST_RECORD_OFFSET + recordBytes, false) >= 0;
  }

  /** The size of the open record, or of a new one if none is open. */
  #openRecordBytes(): number {
    return this.#recordAt < 0 ? this.#emptyRecordBytes() : this.#recordEnd - this.#recordAt;
  }

  /** The size of a new record without items of its own. */
  #emptyRecordBytes(): number {
    return this.#itemsAt + (this.#sizes.isRepairable ? ITEM_HEADER_BYTES + this.#lastContents.byteLength : 0);
  }

  /** Writes the item about previous records. */
  #appendPrevious(): void {
    const contents = this.#lastContents;
    const at = this.#ring.offset(this.#recordEnd);
    const previous = {
      recordCount: this.#recordCount,
      voteCount: this.#voteCount,
      hasContents: contents.isComplete,
    };
    writePrevious(this.bytes, at, previous, contents.byteLength);
    contents.writeTo(this.bytes, at + ITEM_HEADER_BYTES);
    this.#recordEnd += ITEM_HEADER_BYTES + contents.byteLength;
    this.#itemCount++;
  }

  #closeRecord(): void {
    if (this.#recordAt < 0) return;
    const bytes = this.#recordEnd - this.#recordAt;
    const segment = this.#segments.current;
    writeLogRecordHeader(
      this.bytes,
      this.#ring.offset(this.#recordAt),
      RECORD_MAGIC,
      bytes - RECORD_HEADER_BYTES,
      this.#itemCount,
      segment.number,
      segment.end,
      this.#clockBound,
    );
    this.#ring.publish(this.#recordAt, bytes, NO_SPARE);
    segment.end += alignUp(bytes);
    if (this.#itemCount > (this.#sizes.isRepairable ? 1 : 0)) {
      this.#recordCount = (this.#recordCount + 1) % RECORD_COUNT_MODULUS;
      const before = this.#lastContents;
      this.#lastContents = this.#contents;
      this.#contents = before;
      before.clear();
      this.#confirmLater();
    }
    this.#segments.grown();
    this.#recordAt = -1;
    this.#boundChanged = false;
  }

  /**
   * Schedules an empty record for when the log is idle. Until a later record confirms the last record, recovery would
   * mistake damage to it for a torn tail, and silently lose its contents.
   */
  #confirmLater(): void {
    const { confirmAfterMs } = this.#sizes;
    if (this.#isEnding || confirmAfterMs === Infinity) return;
    this.#confirmation ??= this.#options.clock.setTimer(confirmAfterMs, () => {
      this.#confirmation = null;
      const { published, durable } = this.#ring;
      const isIdle = published === this.#seenAt && published === durable && this.#recordAt < 0;
      this.#seenAt = published;
      if (this.#failure !== null) return;
      if (!isIdle) this.#confirmLater();
      else if (!this.#segments.savesSpace && this.#open(0, false)) this.seal();
    });
  }

  /** Begins a new segment. There must be a spare, and room in the ring. */
  #rotate(urgent: boolean): void {
    const at = this.#ring.find(SEGMENT_HEADER_BYTES, urgent);
    const spare = this.#segments.spares.take();
    assert(at >= 0 && spare !== null, 'a new log segment needs a spare and room in the ring');
    const previous = this.#segments.current;
    const header = {
      logId: this.logId,
      previousSegment: previous.number,
      previousEnd: previous.end,
      clockBound: this.#clockBound,
    };
    writeSegmentHeader(this.bytes, this.#ring.offset(at), previous.number + 1, header, previous.keyId);
    this.#ring.publish(at, SEGMENT_HEADER_BYTES, spare.number);
    this.#boundChanged = false;
    this.#segments.begin(spare);
    this.#segments.current.headerSequence = this.#ring.published;
  }

  #refuseForSpare(recordBytes: number): false {
    this.#segments.makeMissingSpare(recordBytes);
    return this.#refuse(this.#segments.noSpare);
  }

  #progress(): void {
    if (this.#failure !== null) return;
    const words = this.#control.words;
    Atomics.store(words, WORD_NOTIFIED, 0);
    const isStalled = Atomics.load(words, WORD_STALLED) !== 0;
    if (isStalled !== this.#isStalled) {
      this.#isStalled = isStalled;
      this.#rejectStalled();
      // A copy-on-write file system needs free space even to write into a file that is allocated.
      if (isStalled) void this.#segments.spares.giveBack();
      this.#options.onAdmission?.();
    }
    this.#takeFigures();
    if (!this.#ring.refresh()) return;
    const durable = this.#ring.durable;
    if (this.#waiters.length > 0) {
      for (const waiter of this.#waiters) if (waiter.sequence <= durable) waiter.resolve();
      this.#waiters = this.#waiters.filter((waiter) => waiter.sequence > durable);
    }
    this.#options.onDurable(durable);
  }

  #takeFigures(): void {
    const count = Atomics.load(this.#control.words, WORD_WRITES);
    const fresh = (count - (this.#writes | 0)) | 0;
    this.#writes += fresh;
    // If the main thread polls rarely, the statistics of older writes are overwritten. This affects only metrics.
    for (let i = Math.min(fresh, WRITE_FIGURES - 1); i > 0; i--) {
      const write = (count - i) | 0;
      const bytes = this.#control.writtenBytes(write);
      this.#writtenBytes += bytes;
      this.#options.onWrite?.(this.#control.durationMs(write), bytes, this.#control.writtenRecords(write));
    }
  }

  /** Rejects the callers that wait for durability when the log is closed on a full disk. */
  #rejectStalled(): void {
    if (!this.#isEnding || !this.#isStalled) return;
    this.#rejectWaiters(
      new CairnError(
        'disk_full',
        'the node is stopping, and cannot write its last records to the write-ahead log: the disk is full',
      ),
    );
  }

  #rejectWaiters(error: Error): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const waiter of waiters) waiter.reject(error);
  }

  #fail(error: Error): void {
    if (this.#failure !== null) return;
    this.#failure = error;
    this.#rejectWaiters(error);
    this.#options.onFatal(error);
  }
}
