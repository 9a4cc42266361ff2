import { readUint32, readUint53, writeUint32, writeUint53 } from '../../base/bytes.ts';
import { type KeyId, PLAIN, readKeyId, writeKeyId } from '../../base/key-id.ts';
import { crc32c } from '../../encoding/codec/crc32c.ts';

/** Encoder and decoder of the log's bytes share these constants. The format is described in FORMAT.md. */
const PLAIN_FORMAT = 2;
const ENCRYPTED_FORMAT = 3;
export const LOG_ID_BYTES = 16;
/**
 * The size of a disk sector. Every record begins at a multiple of it, in its file and in the ring.
 * So a write never touches a sector with durable bytes, and a torn write can't damage them.
 */
export const RECORD_ALIGNMENT_BYTES = 512;

/** 'CLOG' and 'CSEG' as little-endian integers. */
export const RECORD_MAGIC = 0x474f4c43;
export const SEGMENT_MAGIC = 0x47455343;

const AT_CHECKSUM = 0;
const AT_MAGIC = 4;
const AT_BODY_BYTES = 8;
const AT_ITEM_COUNT = 12;
const AT_SEGMENT = 16;
const AT_OFFSET = 24;
const AT_DURABLE_OFFSET = 32;
const AT_CLOCK_BOUND = 40;
export const RECORD_HEADER_BYTES = 48;

/** A segment header has no items, and its body cannot grow: releases up to 0.12.0 read exactly its present length. */
const AT_FILE_SECTORS = AT_ITEM_COUNT;
const AT_FORMAT_VERSION = RECORD_HEADER_BYTES;
const AT_KEY_ID = RECORD_HEADER_BYTES + 4;
const AT_LOG_ID = RECORD_HEADER_BYTES + 8;
const AT_PREVIOUS_SEGMENT = AT_LOG_ID + LOG_ID_BYTES;
const AT_PREVIOUS_END = AT_PREVIOUS_SEGMENT + 8;
export const SEGMENT_HEADER_BYTES = AT_PREVIOUS_END + 8;
/** Where a segment's first record begins. */
export const FIRST_RECORD_OFFSET = RECORD_ALIGNMENT_BYTES;

const AT_PAYLOAD_BYTES = 0;
const AT_ITEM_TYPE = 4;
const AT_ENTRY_KIND = 5;
const AT_RESERVED = 6;
const AT_GROUP = 8;
const AT_REPLICA_ID = 12;
const AT_TERM = 16;
const AT_INDEX = 24;
const AT_REVISION = 32;
export const ITEM_HEADER_BYTES = 40;

export const ITEM_ENTRY = 1;
/** A hard state stores the vote in the index field, and the commit index in the revision field. */
export const ITEM_HARD_STATE = 2;
/**
 * The kind of a hard state with a new term or vote, which must not be lost. The others repeat term
 * and vote only to record a commit index.
 */
export const CHANGED_VOTE = 1;
/**
 * The first item of every record of a log that other nodes can repair. It describes the records
 * before it, in case they can't be read: see `writePrevious`.
 */
export const ITEM_PREVIOUS = 3;

export function alignUp(bytes: number): number {
  const over = bytes % RECORD_ALIGNMENT_BYTES;
  return over === 0 ? bytes : bytes + RECORD_ALIGNMENT_BYTES - over;
}

/** The start value of records' checksums, so that a record of another log never looks valid. */
export function checksumSeed(logId: Uint8Array): number {
  return crc32c(logId);
}

/** Writes a record's header without durable offset and checksum, which `finishRecord` adds. */
export function writeLogRecordHeader(
  bytes: Uint8Array,
  at: number,
  magic: number,
  bodyBytes: number,
  itemCount: number,
  segment: number,
  offset: number,
  clockBound: number,
): void {
  writeUint32(bytes, at + AT_MAGIC, magic);
  writeUint32(bytes, at + AT_BODY_BYTES, bodyBytes);
  writeUint32(bytes, at + AT_ITEM_COUNT, itemCount);
  writeUint53(bytes, at + AT_SEGMENT, segment);
  writeUint53(bytes, at + AT_OFFSET, offset);
  writeUint53(bytes, at + AT_CLOCK_BOUND, clockBound);
}

export function setDurableOffset(bytes: Uint8Array, at: number, durableOffset: number): void {
  writeUint53(bytes, at + AT_DURABLE_OFFSET, durableOffset);
}

/** A record's header without the checksum: the associated data of an encrypted body. */
export function checkedHeader(bytes: Uint8Array, at: number): Uint8Array {
  return bytes.subarray(at + AT_MAGIC, at + RECORD_HEADER_BYTES);
}

/** Called right before the write, when it is known what is durable. `seed` is 0 for a segment header. */
export function finishRecord(bytes: Uint8Array, at: number, durableOffset: number, seed: number): void {
  setDurableOffset(bytes, at, durableOffset);
  const end = at + RECORD_HEADER_BYTES + recordBodyBytes(bytes, at);
  writeUint32(bytes, at + AT_CHECKSUM, crc32c(bytes.subarray(at + AT_MAGIC, end), seed));
}

export function recordMagic(bytes: Uint8Array, at: number): number {
  return readUint32(bytes, at + AT_MAGIC);
}
export function recordBodyBytes(bytes: Uint8Array, at: number): number {
  return readUint32(bytes, at + AT_BODY_BYTES);
}
export function recordItemCount(bytes: Uint8Array, at: number): number {
  return readUint32(bytes, at + AT_ITEM_COUNT);
}
export function recordSegment(bytes: Uint8Array, at: number): number {
  return readUint53(bytes, at + AT_SEGMENT);
}
export function recordOffset(bytes: Uint8Array, at: number): number {
  return readUint53(bytes, at + AT_OFFSET);
}
export function recordDurableOffset(bytes: Uint8Array, at: number): number {
  return readUint53(bytes, at + AT_DURABLE_OFFSET);
}
export function recordClockBound(bytes: Uint8Array, at: number): number {
  return readUint53(bytes, at + AT_CLOCK_BOUND);
}

/** Whether a record with these items has neither entries nor hard states. */
export function isEmptyRecord(itemCount: number, items: Uint8Array): boolean {
  return itemCount === 0 || (itemCount === 1 && itemType(items, 0) === ITEM_PREVIOUS);
}

/**
 * True when there is a whole, valid record of this segment at `at`, which is `offset` in the file.
 * `length` is how much of `bytes` belongs to the file. The cheap comparisons come first, because a
 * scan calls this at every sector.
 */
export function isValidRecord(
  bytes: Uint8Array,
  at: number,
  length: number,
  segment: number,
  magic: number,
  seed: number,
  offset = at,
): boolean {
  if (at + RECORD_HEADER_BYTES > length) return false;
  if (recordMagic(bytes, at) !== magic || recordSegment(bytes, at) !== segment) return false;
  if (recordOffset(bytes, at) !== offset || recordDurableOffset(bytes, at) > offset) return false;
  const end = at + RECORD_HEADER_BYTES + recordBodyBytes(bytes, at);
  if (end > length) return false;
  return crc32c(bytes.subarray(at + AT_MAGIC, end), seed) === readUint32(bytes, at + AT_CHECKSUM);
}

export interface SegmentHeader {
  readonly formatVersion: number;
  /** The key of all records in the file, or PLAIN. */
  readonly keyId: KeyId;
  readonly logId: Uint8Array;
  readonly previousSegment: number;
  /** Where the previous segment's last valid record ends; everything below it is durable. 0 without a previous one. */
  readonly previousEnd: number;
  readonly clockBound: number;
  /** The size of the file when it became this segment, or 0 if the header does not state it. */
  readonly fileBytes: number;
}

/** Writes a segment header without the file's size and the checksum, which `finishSegmentHeader` adds. */
export function writeSegmentHeader(
  bytes: Uint8Array,
  at: number,
  segment: number,
  header: Omit<SegmentHeader, 'formatVersion' | 'keyId' | 'fileBytes'>,
  keyId: KeyId = PLAIN,
): void {
  const bodyBytes = SEGMENT_HEADER_BYTES - RECORD_HEADER_BYTES;
  writeLogRecordHeader(bytes, at, SEGMENT_MAGIC, bodyBytes, 0, segment, 0, header.clockBound);
  writeUint32(bytes, at + AT_FORMAT_VERSION, keyId === PLAIN ? PLAIN_FORMAT : ENCRYPTED_FORMAT);
  writeKeyId(bytes, at + AT_KEY_ID, keyId);
  bytes.set(header.logId, at + AT_LOG_ID);
  writeUint53(bytes, at + AT_PREVIOUS_SEGMENT, header.previousSegment);
  writeUint53(bytes, at + AT_PREVIOUS_END, header.previousEnd);
}

/** `fileBytes` must be durable before the file gets the segment's name. */
export function finishSegmentHeader(bytes: Uint8Array, at: number, fileBytes: number): void {
  writeUint32(bytes, at + AT_FILE_SECTORS, Math.floor(fileBytes / RECORD_ALIGNMENT_BYTES));
  finishRecord(bytes, at, 0, 0);
}

/** Null when `bytes` begins with no valid header of this segment. The version is not checked. */
export function readSegmentHeader(bytes: Uint8Array, length: number, segment: number): SegmentHeader | null {
  if (length < SEGMENT_HEADER_BYTES || !isValidRecord(bytes, 0, length, segment, SEGMENT_MAGIC, 0)) return null;
  const formatVersion = readUint32(bytes, AT_FORMAT_VERSION);
  return {
    formatVersion,
    keyId: formatVersion === ENCRYPTED_FORMAT ? readKeyId(bytes, AT_KEY_ID) : PLAIN,
    logId: bytes.slice(AT_LOG_ID, AT_LOG_ID + LOG_ID_BYTES),
    previousSegment: readUint53(bytes, AT_PREVIOUS_SEGMENT),
    previousEnd: readUint53(bytes, AT_PREVIOUS_END),
    clockBound: recordClockBound(bytes, 0),
    fileBytes: readUint32(bytes, AT_FILE_SECTORS) * RECORD_ALIGNMENT_BYTES,
  };
}

/** Whether a record of this segment, valid or not, begins at `at`. */
export function looksBegun(bytes: Uint8Array, at: number, segment: number): boolean {
  if (at + RECORD_HEADER_BYTES > bytes.length) return false;
  return recordMagic(bytes, at) === RECORD_MAGIC && recordSegment(bytes, at) === segment;
}

/**
 * The size that the newest segment's file needs to show that its valid records end at `end`. It includes the next
 * sector, or the whole torn record that begins there. A shorter file was cut, and may have had more records.
 */
export function requiredFileBytes(bytes: Uint8Array, end: number, segment: number, header: SegmentHeader): number {
  const tornBodyBytes = looksBegun(bytes, end, segment) ? recordBodyBytes(bytes, end) : 0;
  return Math.min(header.fileBytes, alignUp(end + RECORD_HEADER_BYTES + tornBodyBytes));
}

export function writeItemHeader(
  bytes: Uint8Array,
  at: number,
  type: number,
  entryKind: number,
  group: number,
  replicaId: number,
  term: number,
  index: number,
  revision: number,
  payloadBytes: number,
): void {
  writeUint32(bytes, at + AT_PAYLOAD_BYTES, payloadBytes);
  bytes[at + AT_ITEM_TYPE] = type;
  bytes[at + AT_ENTRY_KIND] = entryKind;
  bytes[at + AT_RESERVED] = 0;
  bytes[at + AT_RESERVED + 1] = 0;
  writeUint32(bytes, at + AT_GROUP, group);
  writeUint32(bytes, at + AT_REPLICA_ID, replicaId);
  writeUint53(bytes, at + AT_TERM, term);
  writeUint53(bytes, at + AT_INDEX, index);
  writeUint53(bytes, at + AT_REVISION, revision);
}

/** The count of records starts again from 0 at this number. */
export const RECORD_COUNT_MODULUS = 2 ** 32;
/** The kind of an ITEM_PREVIOUS whose payload contains the complete summary (`RecordContents`). */
const CONTENTS_COMPLETE = 1;

/** The counters that a record stores about the preceding records. */
export interface Previous {
  /** How many records with entries or hard states the log has had, modulo 2^32. */
  readonly recordCount: number;
  /** How many changes of a term or vote it has had, in all groups. */
  readonly voteCount: number;
  /** Whether the payload has the contents of the last of those records. */
  readonly hasContents: boolean;
}

export function writePrevious(bytes: Uint8Array, at: number, previous: Previous, contentsBytes: number): void {
  const { recordCount, voteCount, hasContents } = previous;
  const kind = hasContents ? CONTENTS_COMPLETE : 0;
  writeItemHeader(bytes, at, ITEM_PREVIOUS, kind, recordCount, 0, 0, voteCount, 0, contentsBytes);
}

export function readPrevious(bytes: Uint8Array, at: number): Previous {
  const hasContents = itemEntryKind(bytes, at) === CONTENTS_COMPLETE;
  return { recordCount: itemGroup(bytes, at), voteCount: itemIndex(bytes, at), hasContents };
}

export function itemPayloadBytes(bytes: Uint8Array, at: number): number {
  return readUint32(bytes, at + AT_PAYLOAD_BYTES);
}
export function itemType(bytes: Uint8Array, at: number): number {
  return bytes[at + AT_ITEM_TYPE]!;
}
export function itemEntryKind(bytes: Uint8Array, at: number): number {
  return bytes[at + AT_ENTRY_KIND]!;
}
export function itemGroup(bytes: Uint8Array, at: number): number {
  return readUint32(bytes, at + AT_GROUP);
}
export function itemReplicaId(bytes: Uint8Array, at: number): number {
  return readUint32(bytes, at + AT_REPLICA_ID);
}
export function itemTerm(bytes: Uint8Array, at: number): number {
  return readUint53(bytes, at + AT_TERM);
}
export function itemIndex(bytes: Uint8Array, at: number): number {
  return readUint53(bytes, at + AT_INDEX);
}
export function itemRevision(bytes: Uint8Array, at: number): number {
  return readUint53(bytes, at + AT_REVISION);
}
