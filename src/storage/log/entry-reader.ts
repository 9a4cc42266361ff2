import { CorruptionError } from '../../base/errors.ts';
import type { Keyring } from '../../encoding/codec/keyring.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import type { Disk } from '../../ports/disk.ts';
import { readFully } from '../../ports/file-io.ts';
import { segmentPath } from './file-names.ts';
import {
  alignUp,
  checksumSeed,
  FIRST_RECORD_OFFSET,
  isValidRecord,
  ITEM_ENTRY,
  ITEM_HEADER_BYTES,
  itemEntryKind,
  itemIndex,
  itemPayloadBytes,
  itemReplicaId,
  itemRevision,
  itemTerm,
  itemType,
  RECORD_HEADER_BYTES,
  RECORD_MAGIC,
  recordBodyBytes,
  recordItemCount,
  recordMagic,
} from './format.ts';
import { recordItems, segmentCipher } from './record-cipher.ts';
import type { Segment } from './segment.ts';

/** An entry as the log has it. */
export interface LoggedEntry {
  readonly term: number;
  readonly index: number;
  readonly revision: number;
  readonly kind: number;
  readonly data: Uint8Array;
}

export interface EntryRequest {
  readonly replicaId: number;
  /**
   * Asks for the entries `from` to `to`: at least one, then as many as fit into `maxBytes`. All of
   * them are durable.
   */
  readonly from: number;
  readonly to: number;
  readonly maxBytes: number;
  /** The term of the replica's entry at `index`. Other entries at this index were replaced. */
  readonly termAt: (index: number) => number;
}

interface Waiting extends EntryRequest {
  readonly entries: LoggedEntry[];
  /** The next entry that it needs. */
  next: number;
  bytes: number;
  readonly done: (entries: readonly LoggedEntry[] | null) => void;
}

interface LogPosition {
  readonly segment: number;
  readonly offset: number;
}

/** At least this much is read at once, and searched in one step of the event loop. */
const MIN_CHUNK_BYTES = 256 * 1024;
/** A sweep (one pass over the segments) ends when it has collected this many bytes. */
const SWEEP_BYTES = 4 * 1024 * 1024;
/** Sweeps pause to stay below these rates: the network and the main thread have other work. */
const COLLECTED_BYTES_PER_MS = 64 * 1024;
const READ_BYTES_PER_MS = 128 * 1024;

/**
 * Reads entries back from the log's segments, for followers that need entries that memory no longer
 * has. The entries of all groups are mixed, so one sweep over the segments serves all waiting
 * requests. The reader remembers where a replica's next entry is. So a follower that asks step by
 * step costs about one pass over the log.
 *
 * A segment may be released and written over meanwhile. The checksums cover the segment number and
 * the offset, so the reader notices this like any damage, and the entries count as gone.
 */
export class EntryReader {
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #directory: string;
  readonly #seed: number;
  readonly #keyring: Keyring;
  readonly #maxRecordBytes: number;
  /** The segments that are not released, oldest first. */
  readonly #segments: () => readonly Segment[];
  #waiting: Waiting[] = [];
  /** The requests of the running sweep, by replica. */
  readonly #wanted = new Map<number, Waiting[]>();
  /** For each replica, the position of the record with its next entry, or of an earlier record. */
  readonly #positions = new Map<number, LogPosition & { readonly next: number }>();
  #collectedBytes = 0;
  #readBytes = 0;
  #sweeping: Promise<void> | null = null;
  #pause: Timer | null = null;
  #closed = false;

  constructor(
    disk: Disk,
    clock: Clock,
    directory: string,
    logId: Uint8Array,
    keyring: Keyring,
    maxRecordBytes: number,
    segments: () => readonly Segment[],
  ) {
    this.#disk = disk;
    this.#clock = clock;
    this.#directory = directory;
    this.#seed = checksumSeed(logId);
    this.#keyring = keyring;
    this.#maxRecordBytes = maxRecordBytes;
    this.#segments = segments;
  }

  /** Resolves to null when the first entry is no longer in the log, or can't be read. */
  read(request: EntryRequest): Promise<readonly LoggedEntry[] | null> {
    return new Promise((resolve) => {
      this.#waiting.push({ ...request, entries: [], next: request.from, bytes: 0, done: resolve });
      this.#run();
    });
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#pause?.cancel();
    this.#run();
    await this.#sweeping;
  }

  #run(): void {
    if (this.#closed) for (const waiting of this.#waiting.splice(0)) waiting.done(null);
    if (this.#sweeping !== null || (this.#pause !== null && !this.#closed) || this.#waiting.length === 0) return;
    this.#collectedBytes = 0;
    this.#readBytes = 0;
    this.#sweeping = this.#sweep().finally(() => {
      this.#sweeping = null;
      const pauseMs = Math.max(this.#collectedBytes / COLLECTED_BYTES_PER_MS, this.#readBytes / READ_BYTES_PER_MS);
      if (!this.#closed) {
        this.#pause = this.#clock.setTimer(Math.ceil(pauseMs), () => {
          this.#pause = null;
          this.#run();
        });
      } else this.#run();
    });
  }

  async #sweep(): Promise<void> {
    const start = this.#begin();
    try {
      for (let number = start.segment; this.#isWanted; number++) {
        const segment = this.#segments().find((one) => one.number === number);
        if (segment === undefined) break;
        await this.#sweepSegment(segment, number === start.segment ? start.offset : FIRST_RECORD_OFFSET);
      }
    } catch {
      // The entries count as gone. The next start reports what is wrong with the segment.
    }
    for (const waiting of [...this.#wanted.values()].flat()) this.#finish(waiting);
  }

  get #isWanted(): boolean {
    return this.#wanted.size > 0 && !this.#closed;
  }

  /** Each read waits for a loop turn, so large requests get large reads. The last read is partly in vain. */
  get #chunkBytes(): number {
    const largestBytes = Math.max(...[...this.#wanted.values()].flat().map(({ maxBytes }) => maxBytes));
    return Math.max(MIN_CHUNK_BYTES, Math.min(largestBytes, SWEEP_BYTES) >> 1);
  }

  /** Moves the waiting requests into the sweep. Returns the earliest position that any of them needs. */
  #begin(): LogPosition {
    let start: LogPosition = { segment: Infinity, offset: 0 };
    for (const waiting of this.#waiting.splice(0)) {
      const position = this.#positionOf(waiting);
      if (position === null) {
        waiting.done(null);
        continue;
      }
      const others = this.#wanted.get(waiting.replicaId);
      if (others === undefined) this.#wanted.set(waiting.replicaId, [waiting]);
      else others.push(waiting);
      if (position.segment < start.segment || (position.segment === start.segment && position.offset < start.offset)) {
        start = position;
      }
    }
    return start;
  }

  /** Where to begin the search for an entry; null when no segment has it. */
  #positionOf({ replicaId, from }: EntryRequest): LogPosition | null {
    const segments = this.#segments();
    const known = this.#positions.get(replicaId);
    if (known !== undefined && segments.some(({ number }) => number === known.segment)) {
      if (known.next === from) return known;
    } else this.#positions.delete(replicaId);
    const first = segments.find((segment) => segment.lastIndexOf(replicaId) >= from);
    return first === undefined ? null : { segment: first.number, offset: FIRST_RECORD_OFFSET };
  }

  async #sweepSegment(segment: Segment, start: number): Promise<void> {
    const { number } = segment;
    const path = segmentPath(this.#directory, number);
    const cipher = segmentCipher(this.#keyring, number, segment.keyId);
    await using file = await this.#disk.open(path, 'read');
    let bytes = new Uint8Array(Math.min(this.#chunkBytes, segment.fileBytes));
    let at = start;
    while (at < segment.end && this.#isWanted) {
      const length = await readFully(file, bytes.subarray(0, Math.min(bytes.length, segment.end - at)), at);
      this.#readBytes += length;
      let taken = 0;
      while (this.#isWanted && isValidRecord(bytes, taken, length, number, RECORD_MAGIC, this.#seed, at + taken)) {
        const offset = at + taken;
        const items = recordItems(bytes, taken, cipher, path, offset);
        this.#takeRecord(items, recordItemCount(bytes, taken), { segment: number, offset });
        taken += alignUp(RECORD_HEADER_BYTES + recordBodyBytes(bytes, taken));
      }
      if (taken === 0) bytes = this.#largerBuffer(bytes, length, segment.end - at, `${path} at offset ${at}`);
      at += taken;
    }
  }

  /** A larger buffer for a record that did not fit. `most` is the number of bytes left in the segment. */
  #largerBuffer(bytes: Uint8Array, length: number, most: number, where: string): Uint8Array<ArrayBuffer> {
    const isBegun = length >= RECORD_HEADER_BYTES && recordMagic(bytes, 0) === RECORD_MAGIC;
    const needed = isBegun ? RECORD_HEADER_BYTES + recordBodyBytes(bytes, 0) : 0;
    if (needed <= length || needed > Math.min(most, this.#maxRecordBytes))
      throw new CorruptionError(where, 'a valid record', 'none');
    return new Uint8Array(alignUp(needed));
  }

  #takeRecord(bytes: Uint8Array, count: number, position: LogPosition): void {
    let at = 0;
    for (let i = 0; i < count && this.#wanted.size > 0; i++) {
      const wanted = itemType(bytes, at) === ITEM_ENTRY ? this.#wanted.get(itemReplicaId(bytes, at)) : undefined;
      if (wanted !== undefined) for (const waiting of [...wanted]) this.#takeItem(waiting, bytes, at, position);
      at += ITEM_HEADER_BYTES + itemPayloadBytes(bytes, at);
    }
  }

  #takeItem(waiting: Waiting, bytes: Uint8Array, at: number, position: LogPosition): void {
    const index = itemIndex(bytes, at);
    const term = itemTerm(bytes, at);
    if (index !== waiting.next || term !== waiting.termAt(index)) return;
    const size = ITEM_HEADER_BYTES + itemPayloadBytes(bytes, at);
    const { entries } = waiting;
    if (entries.length > 0 && waiting.bytes + size > waiting.maxBytes) {
      this.#finish(waiting, position);
      return;
    }
    const data = bytes.slice(at + ITEM_HEADER_BYTES, at + size);
    entries.push({ term, index, revision: itemRevision(bytes, at), kind: itemEntryKind(bytes, at), data });
    waiting.next++;
    waiting.bytes += size;
    this.#collectedBytes += size;
    if (waiting.next > waiting.to || waiting.bytes >= waiting.maxBytes) this.#finish(waiting, position);
    if (this.#collectedBytes >= SWEEP_BYTES) this.#endSweep(position);
  }

  /** Ends the requests that have entries. The others go into the next sweep. */
  #endSweep(position: LogPosition): void {
    for (const waiting of [...this.#wanted.values()].flat()) {
      if (waiting.entries.length > 0) this.#finish(waiting, position);
      else this.#waiting.push(waiting);
    }
    this.#wanted.clear();
  }

  /** `position` is where the sweep stopped. Absent if the sweep reached the end of the log or a damaged record. */
  #finish(waiting: Waiting, position?: LogPosition): void {
    const { replicaId, next, entries, done } = waiting;
    const others = this.#wanted.get(replicaId)!.filter((other) => other !== waiting);
    if (others.length > 0) this.#wanted.set(replicaId, others);
    else this.#wanted.delete(replicaId);
    if (position !== undefined) this.#positions.set(replicaId, { ...position, next });
    done(entries.length > 0 ? entries : null);
  }
}
