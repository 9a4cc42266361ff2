// Recovery stops at damage that Raft cannot repair, and syncs what it has read. A salvage needs the opposite: every
// record that is still valid, from files that may be on a read-only mount. This scan skips all damage and reports it.
import { CorruptionError } from '../../base/errors.ts';
import { PLAIN, readKeyId, type KeyId } from '../../base/key-id.ts';
import type { Keyring } from '../../encoding/codec/keyring.ts';
import { DiskError, type SyncDisk } from '../../ports/disk.ts';
import { readSectorsSync, SECTOR_BYTES } from '../../ports/file-io.ts';
import type { LoggedEntry } from './entry-reader.ts';
import { segmentPath } from './file-names.ts';
import * as format from './format.ts';
import { recordItems, segmentCipher } from './record-cipher.ts';
import { readContents } from './record-contents.ts';
import { endPosition } from './start.ts';

export interface LogScanSink {
  /** `entry.data` is a view of the whole segment. */
  entry(replicaId: number, entry: LoggedEntry, groupId: number): void;
  commit(replicaId: number, index: number, groupId: number): void;
  /** Entries of these replicas were lost at this point of the log. Null stands for any replica. */
  lost(replicaIds: readonly number[] | null): void;
  damaged(path: string, problem: string): void;
  /** The log ends with an invalid record, which is a torn tail or undetectable damage (FORMAT.md). */
  torn(path: string): void;
}

export interface LogScanOptions {
  readonly disk: SyncDisk;
  readonly directory: string;
  readonly logId: Uint8Array;
  readonly keyring: Keyring;
  /** False for format 1, whose "previous records" items have another layout. */
  readonly hasSummaries: boolean;
}

export class LogScan {
  readonly #options: LogScanOptions;
  readonly #sink: LogScanSink;
  readonly #seed: number;
  /** The number of non-empty records so far. NaN until a record states it. */
  #recordCount = Number.NaN;
  /** True from damage until the sink has heard which replicas it affects. */
  #isAfterDamage = false;
  #position = 0;

  constructor(options: LogScanOptions, sink: LogScanSink) {
    this.#options = options;
    this.#sink = sink;
    this.#seed = format.checksumSeed(options.logId);
  }

  /**
   * `segments` has the numbers in the directory, ascending. `marked` is the number of the newest segment, or 0
   * if no marker tells it. Returns the position behind the last valid record.
   */
  run(segments: readonly number[], marked = 0): number {
    const { directory } = this.#options;
    if (segments.length === 0) this.#damaged(directory, 'all log segments are missing');
    for (const [i, number] of segments.entries()) {
      const next = segments[i + 1];
      this.#scanSegment(number, next === number + 1 ? this.#previousEnd(next) : null);
      if (next !== undefined && next !== number + 1)
        this.#damaged(segmentPath(directory, number + 1), 'the file is missing');
    }
    if (marked > (segments.at(-1) ?? Infinity)) this.#damaged(segmentPath(directory, marked), 'the file is missing');
    if (this.#isAfterDamage) this.#sink.lost(null);
    return this.#position;
  }

  #previousEnd(number: number): number | null {
    const { bytes } = this.#read(number, format.SEGMENT_HEADER_BYTES);
    return format.readSegmentHeader(bytes, bytes.length, number)?.previousEnd ?? null;
  }

  /** `statedEnd` comes from the header of the next segment. */
  #scanSegment(number: number, statedEnd: number | null): void {
    const path = segmentPath(this.#options.directory, number);
    const { bytes, unreadableEnd } = this.#read(number, statedEnd ?? Infinity);
    const header = format.readSegmentHeader(bytes, bytes.length, number);
    const records = this.#validRecords(bytes, number);
    const isOwnHeader = header !== null && format.checksumSeed(header.logId) === this.#seed;
    if (!isOwnHeader) this.#sink.damaged(path, 'the header is invalid');
    if (!isOwnHeader && records.length === 0) this.#isAfterDamage = true;
    const durableEnd =
      statedEnd ?? records.reduce((end, at) => Math.max(end, format.recordDurableOffset(bytes, at)), unreadableEnd);
    let end = format.FIRST_RECORD_OFFSET;
    for (const at of records) {
      if (at > end && end >= durableEnd) return this.#sink.torn(path);
      if (at > end) this.#damaged(path, `bytes ${end} to ${at} are invalid`);
      this.#takeRecord(path, bytes, at, header?.keyId ?? this.#keyOfRecord(bytes, at));
      end = endOfRecord(bytes, at);
      this.#position = endPosition({ number, end });
    }
    if (end < durableEnd) return this.#damaged(path, `bytes ${end} to ${durableEnd} are invalid`);
    if (statedEnd !== null) return;
    const isBegun = format.looksBegun(bytes, end, number);
    // If no header states the file's size, the only signs of a cut are a partial page and a partial record.
    const isCut =
      header !== null && header.fileBytes > 0
        ? bytes.length < format.requiredFileBytes(bytes, end, number, header)
        : bytes.length % SECTOR_BYTES !== 0 || (isBegun && endOfRecord(bytes, end) > bytes.length);
    // A segment is truncated to its records after the next segment has begun.
    const hasNext = this.#options.disk.exists(segmentPath(this.#options.directory, number + 1));
    if (isCut && !(hasNext && end === bytes.length))
      this.#damaged(path, 'the file is truncated, or the next segment is missing');
    else if (isBegun || (end === bytes.length && !hasNext)) this.#sink.torn(path);
  }

  #validRecords(bytes: Uint8Array, number: number): number[] {
    const offsets: number[] = [];
    for (let at = format.FIRST_RECORD_OFFSET; at < bytes.length;) {
      const isValid = format.isValidRecord(bytes, at, bytes.length, number, format.RECORD_MAGIC, this.#seed);
      if (isValid) offsets.push(at);
      at = isValid ? endOfRecord(bytes, at) : at + format.RECORD_ALIGNMENT_BYTES;
    }
    return offsets;
  }

  /** An encrypted body begins with the id of its key, which replaces a damaged header. */
  #keyOfRecord(bytes: Uint8Array, at: number): KeyId {
    const keyId = readKeyId(bytes, at + format.RECORD_HEADER_BYTES);
    return this.#options.keyring.keys.keys.some(({ id }) => id === keyId) ? keyId : PLAIN;
  }

  #takeRecord(path: string, bytes: Uint8Array, recordAt: number, keyId: KeyId): void {
    const cipher = segmentCipher(this.#options.keyring, format.recordSegment(bytes, recordAt), keyId);
    let items: Uint8Array;
    try {
      items = recordItems(bytes, recordAt, cipher, path);
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error;
      return this.#damaged(
        path,
        `the record at ${recordAt} fails authentication with its encryption key, so it is damaged or was altered`,
      );
    }
    const hasSummary = this.#options.hasSummaries && format.itemType(items, 0) === format.ITEM_PREVIOUS;
    if (this.#isAfterDamage) this.#sink.lost(hasSummary ? this.#replicasInLostRecords(items) : null);
    this.#isAfterDamage = false;
    if (hasSummary) this.#recordCount = format.readPrevious(items, 0).recordCount;
    if (!format.isEmptyRecord(format.recordItemCount(bytes, recordAt), items)) this.#recordCount++;
    for (let at = 0; at < items.length;) at = this.#takeItem(items, at);
  }

  /** Returns the offset of the next item. */
  #takeItem(items: Uint8Array, at: number): number {
    const start = at + format.ITEM_HEADER_BYTES;
    const end = start + format.itemPayloadBytes(items, at);
    const replicaId = format.itemReplicaId(items, at);
    const groupId = format.itemGroup(items, at);
    const revision = format.itemRevision(items, at);
    if (format.itemType(items, at) === format.ITEM_HARD_STATE) this.#sink.commit(replicaId, revision, groupId);
    if (format.itemType(items, at) !== format.ITEM_ENTRY) return end;
    const [term, index, kind] = [
      format.itemTerm(items, at),
      format.itemIndex(items, at),
      format.itemEntryKind(items, at),
    ];
    this.#sink.entry(replicaId, { term, index, revision, kind, data: items.subarray(start, end) }, groupId);
    return end;
  }

  #replicasInLostRecords(items: Uint8Array): number[] | null {
    const { recordCount, hasContents } = format.readPrevious(items, 0);
    if (recordCount === this.#recordCount) return [];
    if (recordCount !== this.#recordCount + 1 || !hasContents) return null;
    const contents = readContents(items, format.ITEM_HEADER_BYTES, format.itemPayloadBytes(items, 0));
    return contents.filter(({ type }) => type === format.ITEM_ENTRY).map(({ replicaId }) => replicaId);
  }

  #damaged(path: string, problem: string): void {
    this.#sink.damaged(path, problem);
    this.#isAfterDamage = true;
  }

  /** `unreadableEnd` is the end of the last unreadable sector, which is never a torn tail. */
  #read(number: number, maxBytes: number): { readonly bytes: Uint8Array; readonly unreadableEnd: number } {
    try {
      using file = this.#options.disk.open(segmentPath(this.#options.directory, number), 'read');
      const bytes = new Uint8Array(Math.min(file.size(), maxBytes));
      const { failure } = readSectorsSync(file, bytes);
      return { bytes, unreadableEnd: failure === null ? 0 : failure.offset + SECTOR_BYTES };
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== 'EIO') throw error;
      return { bytes: new Uint8Array(0), unreadableEnd: 0 };
    }
  }
}

function endOfRecord(bytes: Uint8Array, at: number): number {
  return format.alignUp(at + format.RECORD_HEADER_BYTES + format.recordBodyBytes(bytes, at));
}
