import { unfinishedPath } from '../../../storage/log/file-names.ts';
import {
  alignUp,
  CHANGED_VOTE,
  checksumSeed,
  finishRecord,
  FIRST_RECORD_OFFSET,
  ITEM_ENTRY,
  ITEM_HARD_STATE,
  ITEM_HEADER_BYTES,
  RECORD_HEADER_BYTES,
  RECORD_MAGIC,
  writeItemHeader,
  writePrevious,
  writeLogRecordHeader,
  writeSegmentHeader,
} from '../../../storage/log/format.ts';
import type { LoggedEntry } from '../../../storage/log/entry-reader.ts';
import { RecordContents } from '../../../storage/log/record-contents.ts';
import type { SyncDisk, SyncFile } from '../../../ports/disk.ts';
import { writeFullySync } from '../../../ports/file-io.ts';
import { bugPlanted } from '../../../base/mutations.ts';

/** A record is closed at this size. Only a single entry makes a larger one. */
const RECORD_BYTES = 32 * 1024;
const MAX_CONTENTS_BYTES = 16 * 1024;
const NO_PAYLOAD = new Uint8Array(0);

export interface SegmentWriterOptions {
  /** Null: only count the bytes. */
  readonly disk: SyncDisk | null;
  readonly directory: string;
  readonly logId: Uint8Array;
  readonly firstSegment: number;
  /** A segment is closed at this size, as recovery holds a whole one in memory. */
  readonly segmentBytes: number;
}

/**
 * Writes a whole log (log/FORMAT.md) into files with the names of unfinished spares, which no start
 * reads. Each record describes the one before it, so that other nodes can repair damage.
 */
export class SegmentWriter {
  writtenBytes = 0;
  /** The number of the segment that is being written. */
  segment: number;
  readonly #options: SegmentWriterOptions;
  #file: SyncFile | null = null;
  #offset = 0;
  /** The open record, from its first item on. */
  #parts: Uint8Array[] = [];
  #itemCount = 0;
  #bodyBytes = 0;
  readonly #contents = new RecordContents(MAX_CONTENTS_BYTES);
  #recordCount = 0;
  #voteCount = 0;
  /** By group: replica, term and vote of its last hard state. */
  readonly #votes = new Map<number, string>();

  constructor(options: SegmentWriterOptions) {
    this.#options = options;
    this.segment = options.firstSegment - 1;
  }

  entry(group: number, replicaId: number, { term, index, revision, kind, data }: LoggedEntry): void {
    const item = this.#addItem(data);
    writeItemHeader(item, 0, ITEM_ENTRY, kind, group, replicaId, term, index, revision, data.length);
    this.#contents.addEntry(group, replicaId, term, index, kind);
  }

  hardState(group: number, replicaId: number, term: number, vote: number, commit: number): void {
    const state = `${replicaId} ${term} ${vote}`;
    const isChanged = this.#votes.get(group) !== state;
    const item = this.#addItem(NO_PAYLOAD);
    writeItemHeader(item, 0, ITEM_HARD_STATE, isChanged ? CHANGED_VOTE : 0, group, replicaId, term, vote, commit, 0);
    if (!isChanged) return;
    this.#votes.set(group, state);
    this.#voteCount++;
    this.#contents.addVote(group, replicaId, term, vote);
  }

  /** Ends the log with an empty record, which has the clock bound and states that all others are durable. */
  finish(clockBound: number): void {
    if (this.#itemCount > 0) this.#writeRecord(0);
    this.#beginRecord();
    this.#writeRecord(clockBound);
    if (!bugPlanted('upgrade-log-unsynced')) this.#file?.sync();
  }

  close(): void {
    this.#file?.close();
    this.#file = null;
  }

  /** Returns the item, whose header the caller fills in. */
  #addItem(payload: Uint8Array): Uint8Array {
    const item = Buffer.allocUnsafe(ITEM_HEADER_BYTES + payload.length);
    item.set(payload, ITEM_HEADER_BYTES);
    if (this.#itemCount > 0 && this.#bodyBytes + item.length > RECORD_BYTES) this.#writeRecord(0);
    if (this.#itemCount === 0) this.#beginRecord();
    this.#push(item);
    return item;
  }

  #beginRecord(): void {
    const { byteLength, isComplete } = this.#contents;
    const item = new Uint8Array(ITEM_HEADER_BYTES + byteLength);
    const previous = { recordCount: this.#recordCount, voteCount: this.#voteCount, hasContents: isComplete };
    writePrevious(item, 0, previous, byteLength);
    this.#contents.writeTo(item, ITEM_HEADER_BYTES);
    this.#contents.clear();
    this.#push(item);
  }

  #push(item: Uint8Array): void {
    this.#parts.push(item);
    this.#itemCount++;
    this.#bodyBytes += item.length;
  }

  #writeRecord(clockBound: number): void {
    const { logId, segmentBytes } = this.#options;
    if (this.#offset === 0 || this.#offset >= segmentBytes) this.#beginSegment();
    const sizeBytes = alignUp(RECORD_HEADER_BYTES + this.#bodyBytes);
    const record = Buffer.concat([new Uint8Array(RECORD_HEADER_BYTES), ...this.#parts], sizeBytes);
    const offset = this.#offset;
    writeLogRecordHeader(record, 0, RECORD_MAGIC, this.#bodyBytes, this.#itemCount, this.segment, offset, clockBound);
    // The file is synced before it gets the name of a segment, so all before this record is durable then.
    finishRecord(record, 0, offset, checksumSeed(logId));
    this.#write(record);
    this.#parts = [];
    this.#itemCount = this.#bodyBytes = 0;
    this.#recordCount++;
  }

  #beginSegment(): void {
    const { disk, directory, logId } = this.#options;
    const previous = { previousSegment: this.#offset === 0 ? 0 : this.segment, previousEnd: this.#offset };
    this.#file?.sync();
    this.close();
    this.segment++;
    this.#offset = 0;
    this.#file = disk?.open(unfinishedPath(directory, this.segment), 'create') ?? null;
    const header = new Uint8Array(FIRST_RECORD_OFFSET);
    writeSegmentHeader(header, 0, this.segment, { logId, ...previous, clockBound: 0 });
    finishRecord(header, 0, 0, 0);
    this.#write(header);
  }

  #write(bytes: Uint8Array): void {
    if (this.#file !== null) writeFullySync(this.#file, bytes, this.#offset);
    this.#offset += bytes.length;
    this.writtenBytes += bytes.length;
  }
}
