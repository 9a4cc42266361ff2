import { readUint53, writeUint32, writeUint53 } from '../../base/bytes.ts';
import { copyShared, NATIVE_COPY_BYTES } from '../../base/shared-copy.ts';
import { FRAME_HEADER_BYTES } from './frame.ts';
import type { ByteWriter } from './items/byte-writer.ts';
import type { ItemView } from './versions.ts';

/**
 * Hand-written encoders and decoders for the most frequent messages of proto/client.proto: plain
 * Gets and Puts, their answers, batches of Puts, pages of ranges and mirrors, and the progress of watches. They
 * make no objects for fields, and write the same bytes as the generated code
 * (test/encoding/codec/client-hot-codec.sim.test.ts compares them). The readers accept only the usual order of
 * fields; the generated code has to decode anything else.
 */
const TAG_ID = 0x08;
const TAG_REQUEST_GET = 0x1a;
const TAG_REQUEST_PUT = 0x22;
const TAG_REQUEST_BATCH = 0x32;
const TAG_RESPONSE_GET = 0x22;
const TAG_RESPONSE_PUT = 0x2a;
const TAG_RESPONSE_RANGE_PAGE = 0x4a;
const TAG_RESPONSE_WATCH = 0x6a;
/** These tags have two bytes. */
const TAG_RESPONSE_MIRROR = [0xe2, 0x01] as const;
const TAG_REQUEST_SESSION = [0xaa, 0x01] as const;
const TAG_SESSION_CLIENT = 0x0a;
const TAG_SESSION_SLOT = 0x10;
const TAG_SESSION_SEQUENCE = 0x19;
const TAG_SESSION_REPEATED = 0x20;
export const SESSION_CLIENT_BYTES = 16;
/** A slot number takes two bytes of a row key. A client sends further concurrent writes without a session. */
export const MAX_SESSION_SLOTS = 0x1_0000;
const TAG_KEY = 0x0a;
const TAG_GET_CONSISTENCY = 0x18;
const STALE = 1;
const TAG_GET_MIN_REVISION = 0x29;
const TAG_PUT_VALUE = 0x12;
const TAG_PUT_FRACTIONAL_TTL = 0x41;
const TAG_BATCH_OPERATION = 0x0a;
const TAG_OPERATION_PUT = 0x0a;
const TAG_ANSWER_VALUE = 0x0a;
const TAG_ANSWER_REVISION = 0x11;
const TAG_ANSWER_EXPIRES_AT = 0x19;
const TAG_ANSWER_CONTENT_TYPE = 0x22;
const TAG_ANSWER_STALENESS = 0x28;
const TAG_PUT_ANSWER_REVISION = 0x09;
const TAG_WATCH_REVISION = 0x11;
const TAG_PAGE_ITEM = 0x0a;
const TAG_PAGE_REVISION = 0x11;
const TAG_PAGE_DONE = 0x18;
const TAG_PAGE_STALENESS = 0x20;
const TAG_ITEM_VALUE = 0x12;
const TAG_ITEM_REVISION = 0x19;
const TAG_ITEM_EXPIRES_AT = 0x21;
const TAG_ITEM_CONTENT_TYPE = 0x2a;
const TAG_ITEM_COUNT = 0x30;
const TAG_MIRROR_PAGE = 0x12;
const TAG_MIRROR_KIND = 0x08;
const TAG_MIRROR_ROWS = 0x12;
const TAG_MIRROR_REVISION = 0x19;
const UINT64_FIELD_BYTES = 9;
/** Length prefix, id, and the tag and length of the body. */
const MAX_ENVELOPE_BYTES = FRAME_HEADER_BYTES + 6 + 6;
const SHORT_COPY_BYTES = 48;
const DOUBLE = new DataView(new ArrayBuffer(8));

export const MAX_PUT_ANSWER_FRAME_BYTES = MAX_ENVELOPE_BYTES + UINT64_FIELD_BYTES;
export const MAX_PROGRESS_FRAME_BYTES = MAX_PUT_ANSWER_FRAME_BYTES;

/** The most bytes that `writeGetAnswerFrame` writes. */
export function maxGetAnswerFrameBytes(valueBytes: number, contentTypeChars: number): number {
  return MAX_ENVELOPE_BYTES + 6 + valueBytes + 2 * UINT64_FIELD_BYTES + 6 + contentTypeChars + 6;
}

/** The functions of varint.ts also handle values above 2^32, and make a page of a range slower. */
function varintBytes(value: number): number {
  return value < 0x80 ? 1 : value < 0x4000 ? 2 : value < 0x20_0000 ? 3 : value < 0x1000_0000 ? 4 : 5;
}

/** Returns the offset after the varint. `value` is below 2^32. */
function writeVarint(target: Uint8Array, offset: number, value: number): number {
  let at = offset;
  let rest = value;
  while (rest >= 0x80) {
    target[at++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  target[at++] = rest;
  return at;
}

/** Copies `length` bytes. From shared memory, a loop beats `set` with a new view only for a few dozen bytes. */
function copy(target: Uint8Array, at: number, source: Uint8Array, start: number, length: number): void {
  if (length <= SHORT_COPY_BYTES) for (let i = 0; i < length; i++) target[at + i] = source[start + i]!;
  else if (length < NATIVE_COPY_BYTES) target.set(source.subarray(start, start + length), at);
  else copyShared(target, at, source.subarray(start, start + length));
}

function bytesFieldBytes(length: number): number {
  return length === 0 ? 0 : 1 + varintBytes(length) + length;
}

/** Writes length prefix, id, and the tag and length of the body. Returns the offset of the body. */
function writeEnvelope(target: Uint8Array, offset: number, id: number, bodyTag: number, bodyBytes: number): number {
  writeUint32(target, offset, 1 + varintBytes(id) + 1 + varintBytes(bodyBytes) + bodyBytes);
  target[offset + FRAME_HEADER_BYTES] = TAG_ID;
  let at = writeVarint(target, offset + FRAME_HEADER_BYTES + 1, id);
  target[at++] = bodyTag;
  at = writeVarint(target, at, bodyBytes);
  return at;
}

function writeBytesField(
  target: Uint8Array,
  offset: number,
  tag: number,
  source: Uint8Array,
  start: number,
  length: number,
): number {
  if (length === 0) return offset;
  target[offset] = tag;
  const at = writeVarint(target, offset + 1, length);
  copy(target, at, source, start, length);
  return at + length;
}

function writeUint53Field(target: Uint8Array, offset: number, tag: number, value: number): number {
  if (value === 0) return offset;
  target[offset] = tag;
  writeUint53(target, offset + 1, value);
  return offset + UINT64_FIELD_BYTES;
}

function writeAsciiField(target: Uint8Array, offset: number, tag: number, text: string): number {
  if (text === '') return offset;
  target[offset] = tag;
  let at = writeVarint(target, offset + 1, text.length);
  for (let i = 0; i < text.length; i++) target[at++] = text.charCodeAt(i);
  return at;
}

/** Writes the answer to a Get. `contentType` is ASCII. Returns the offset after the frame. */
export function writeGetAnswerFrame(
  target: Uint8Array,
  offset: number,
  id: number,
  value: Uint8Array,
  valueStart: number,
  valueLength: number,
  revision: number,
  expiresAtMs: number,
  contentType: string,
  stalenessMs = 0,
): number {
  const bodyBytes =
    stalenessFieldBytes(stalenessMs) +
    bytesFieldBytes(valueLength) +
    (revision === 0 ? 0 : UINT64_FIELD_BYTES) +
    (expiresAtMs === 0 ? 0 : UINT64_FIELD_BYTES) +
    bytesFieldBytes(contentType.length);
  let at = writeEnvelope(target, offset, id, TAG_RESPONSE_GET, bodyBytes);
  at = writeBytesField(target, at, TAG_ANSWER_VALUE, value, valueStart, valueLength);
  at = writeUint53Field(target, at, TAG_ANSWER_REVISION, revision);
  at = writeUint53Field(target, at, TAG_ANSWER_EXPIRES_AT, expiresAtMs);
  at = writeAsciiField(target, at, TAG_ANSWER_CONTENT_TYPE, contentType);
  return writeStalenessField(target, at, stalenessMs);
}

function stalenessFieldBytes(stalenessMs: number): number {
  return stalenessMs === 0 ? 0 : 1 + varintBytes(stalenessMs);
}

function writeStalenessField(target: Uint8Array, offset: number, stalenessMs: number): number {
  if (stalenessMs === 0) return offset;
  target[offset] = TAG_ANSWER_STALENESS;
  return writeVarint(target, offset + 1, stalenessMs);
}

/** Writes the answer to a Get of an absent key. */
export function writeAbsentAnswerFrame(target: Uint8Array, offset: number, id: number, stalenessMs = 0): number {
  const at = writeEnvelope(target, offset, id, TAG_RESPONSE_GET, stalenessFieldBytes(stalenessMs));
  return writeStalenessField(target, at, stalenessMs);
}

export function writePutAnswerFrame(target: Uint8Array, offset: number, id: number, revision: number): number {
  const at = writeEnvelope(target, offset, id, TAG_RESPONSE_PUT, revision === 0 ? 0 : UINT64_FIELD_BYTES);
  return writeUint53Field(target, at, TAG_PUT_ANSWER_REVISION, revision);
}

/** Writes the part of a watch that has only a revision. */
export function writeProgressFrame(target: Uint8Array, offset: number, id: number, revision: number): number {
  const at = writeEnvelope(target, offset, id, TAG_RESPONSE_WATCH, revision === 0 ? 0 : UINT64_FIELD_BYTES);
  return writeUint53Field(target, at, TAG_WATCH_REVISION, revision);
}

/** The most bytes that `writePageItem` writes. */
export function maxPageItemBytes(keyLength: number, valueLength: number, contentTypeChars: number): number {
  return 6 + 6 + keyLength + 6 + valueLength + 2 * UINT64_FIELD_BYTES + 6 + contentTypeChars + 6;
}

/** Appends one item of a page. */
export function writePageItem(writer: ByteWriter, item: ItemView): void {
  const { revision, expiresAtMs, contentType, count = 0 } = item;
  const target = writer.room(maxPageItemBytes(item.keyLength, item.length, contentType.length));
  const offset = writer.length;
  target[offset] = TAG_PAGE_ITEM;
  const itemBytes =
    bytesFieldBytes(item.keyLength) +
    bytesFieldBytes(item.length) +
    (revision === 0 ? 0 : UINT64_FIELD_BYTES) +
    (expiresAtMs === 0 ? 0 : UINT64_FIELD_BYTES) +
    bytesFieldBytes(contentType.length) +
    (count === 0 ? 0 : 1 + varintBytes(count));
  let at = writeVarint(target, offset + 1, itemBytes);
  at = writeBytesField(target, at, TAG_KEY, item.key, item.keyStart, item.keyLength);
  if (item.length > 0) {
    // The writer copies the values of a page faster than `writeBytesField`.
    target[at] = TAG_ITEM_VALUE;
    writer.length = writeVarint(target, at + 1, item.length);
    writer.bytes(item.bytes, item.start, item.length);
    at = writer.length;
  }
  at = writeUint53Field(target, at, TAG_ITEM_REVISION, revision);
  at = writeUint53Field(target, at, TAG_ITEM_EXPIRES_AT, expiresAtMs);
  at = writeAsciiField(target, at, TAG_ITEM_CONTENT_TYPE, contentType);
  if (count > 0) {
    target[at] = TAG_ITEM_COUNT;
    at = writeVarint(target, at + 1, count);
  }
  writer.length = at;
}

/** The most bytes that `writeMirrorPageFrame` writes. */
export function maxMirrorPageFrameBytes(rowsBytes: number): number {
  return MAX_ENVELOPE_BYTES + 1 + 6 + 2 + 6 + rowsBytes + UINT64_FIELD_BYTES;
}

/** Returns the offset after the frame. `kind` is a MirrorPageKind. */
export function writeMirrorPageFrame(
  target: Uint8Array,
  offset: number,
  id: number,
  kind: number,
  rows: Uint8Array,
  revision: number,
): number {
  const rowsBytes = rows.length === 0 ? 0 : 1 + varintBytes(rows.length) + rows.length;
  const pageBytes = (kind === 0 ? 0 : 2) + rowsBytes + (revision === 0 ? 0 : UINT64_FIELD_BYTES);
  target[offset + FRAME_HEADER_BYTES] = TAG_ID;
  let at = writeVarint(target, offset + FRAME_HEADER_BYTES + 1, id);
  target.set(TAG_RESPONSE_MIRROR, at);
  at = writeVarint(target, at + TAG_RESPONSE_MIRROR.length, 1 + varintBytes(pageBytes) + pageBytes);
  target[at] = TAG_MIRROR_PAGE;
  at = writeVarint(target, at + 1, pageBytes);
  if (kind !== 0) {
    target[at++] = TAG_MIRROR_KIND;
    target[at++] = kind;
  }
  if (rows.length > 0) {
    target[at] = TAG_MIRROR_ROWS;
    at = writeVarint(target, at + 1, rows.length);
    target.set(rows, at);
  }
  const end = writeUint53Field(target, at + rows.length, TAG_MIRROR_REVISION, revision);
  writeUint32(target, offset, end - offset - FRAME_HEADER_BYTES);
  return end;
}

/** The most bytes that `writePageFrame` writes. */
export function maxPageFrameBytes(itemsBytes: number): number {
  return MAX_ENVELOPE_BYTES + itemsBytes + UINT64_FIELD_BYTES + 2 + 6;
}

/** Writes a page. `writePageItem` has written its `items`. Returns the offset after the frame. */
export function writePageFrame(
  target: Uint8Array,
  offset: number,
  id: number,
  items: Uint8Array,
  revision: number,
  done: boolean,
  stalenessMs: number,
): number {
  const bodyBytes =
    items.length +
    (revision === 0 ? 0 : UINT64_FIELD_BYTES) +
    (done ? 2 : 0) +
    (stalenessMs === 0 ? 0 : 1 + varintBytes(stalenessMs));
  let at = writeEnvelope(target, offset, id, TAG_RESPONSE_RANGE_PAGE, bodyBytes);
  target.set(items, at);
  at = writeUint53Field(target, at + items.length, TAG_PAGE_REVISION, revision);
  if (done) {
    target[at++] = TAG_PAGE_DONE;
    target[at++] = 1;
  }
  if (stalenessMs === 0) return at;
  target[at] = TAG_PAGE_STALENESS;
  return writeVarint(target, at + 1, stalenessMs);
}

/** Identifies a client's write, so that a retry is recognized. See Session in proto/client.proto. */
export interface WriteName {
  /** The client's id, of length SESSION_CLIENT_BYTES. */
  readonly client: Uint8Array;
  readonly slot: number;
  readonly sequence: number;
  readonly repeated: boolean;
}

function sessionBytes({ slot, repeated }: WriteName): number {
  const slotBytes = slot === 0 ? 0 : 1 + varintBytes(slot);
  return bytesFieldBytes(SESSION_CLIENT_BYTES) + slotBytes + UINT64_FIELD_BYTES + (repeated ? 2 : 0);
}

/** The exact size of the frame of `writePutFrame`, or with `valueLength` 0 of `writeGetFrame`. */
export function requestFrameBytes(
  id: number,
  keyLength: number,
  valueLength: number,
  name: WriteName | null = null,
): number {
  return frameBytesOf(id, bytesFieldBytes(keyLength) + bytesFieldBytes(valueLength), name);
}

function frameBytesOf(id: number, bodyBytes: number, name: WriteName | null): number {
  const nameBytes = name === null ? 0 : TAG_REQUEST_SESSION.length + 1 + sessionBytes(name);
  return FRAME_HEADER_BYTES + 1 + varintBytes(id) + 1 + varintBytes(bodyBytes) + bodyBytes + nameBytes;
}

export function writeGetFrame(target: Uint8Array, offset: number, id: number, key: Uint8Array): number {
  const at = writeEnvelope(target, offset, id, TAG_REQUEST_GET, bytesFieldBytes(key.length));
  return writeBytesField(target, at, TAG_KEY, key, 0, key.length);
}

/** Writes a Put of JSON without conditions and ttl. */
export function writePutFrame(
  target: Uint8Array,
  offset: number,
  id: number,
  key: Uint8Array,
  value: Uint8Array,
  name: WriteName | null = null,
): number {
  const bodyBytes = bytesFieldBytes(key.length) + bytesFieldBytes(value.length);
  let at = writeEnvelope(target, offset, id, TAG_REQUEST_PUT, bodyBytes);
  at = writeBytesField(target, at, TAG_KEY, key, 0, key.length);
  at = writeBytesField(target, at, TAG_PUT_VALUE, value, 0, value.length);
  if (name === null) return at;
  at = writeSession(target, at, name);
  writeUint32(target, offset, at - offset - FRAME_HEADER_BYTES);
  return at;
}

/** A Put of JSON without conditions and ttl. Neither part is empty. */
export interface PutSpans {
  readonly key: Uint8Array;
  readonly keyStart: number;
  readonly keyLength: number;
  readonly value: Uint8Array;
  readonly valueStart: number;
  readonly valueLength: number;
}

/** Encodes the frame of a Batch. Copies each value once, where the generated code would copy it three times. */
export function encodeBatchFrame(id: number, puts: readonly PutSpans[], name: WriteName | null): Uint8Array {
  let bodyBytes = 0;
  for (const put of puts) bodyBytes += bytesFieldBytes(bytesFieldBytes(putBytes(put)));
  const frame = Buffer.allocUnsafe(frameBytesOf(id, bodyBytes, name));
  let at = writeEnvelope(frame, 0, id, TAG_REQUEST_BATCH, bodyBytes);
  for (const put of puts) {
    const length = putBytes(put);
    frame[at] = TAG_BATCH_OPERATION;
    at = writeVarint(frame, at + 1, bytesFieldBytes(length));
    frame[at] = TAG_OPERATION_PUT;
    at = writeVarint(frame, at + 1, length);
    at = writeBytesField(frame, at, TAG_KEY, put.key, put.keyStart, put.keyLength);
    at = writeBytesField(frame, at, TAG_PUT_VALUE, put.value, put.valueStart, put.valueLength);
  }
  if (name !== null) at = writeSession(frame, at, name);
  writeUint32(frame, 0, at - FRAME_HEADER_BYTES);
  return frame;
}

function putBytes({ keyLength, valueLength }: PutSpans): number {
  return bytesFieldBytes(keyLength) + bytesFieldBytes(valueLength);
}

function writeSession(target: Uint8Array, offset: number, name: WriteName): number {
  const { client, slot, sequence, repeated } = name;
  target[offset] = TAG_REQUEST_SESSION[0];
  target[offset + 1] = TAG_REQUEST_SESSION[1];
  let at = writeVarint(target, offset + 2, sessionBytes(name));
  at = writeBytesField(target, at, TAG_SESSION_CLIENT, client, 0, client.length);
  if (slot !== 0) {
    target[at] = TAG_SESSION_SLOT;
    at = writeVarint(target, at + 1, slot);
  }
  at = writeUint53Field(target, at, TAG_SESSION_SEQUENCE, sequence);
  if (!repeated) return at;
  target[at] = TAG_SESSION_REPEATED;
  target[at + 1] = 1;
  return at + 2;
}

/** The common part of the two readers below. */
class HotReader {
  id = 0;
  protected bytes: Uint8Array = new Uint8Array(0);
  protected at = 0;
  protected end = 0;

  /** Reads an integer below 2^32. Returns -1 when it is incomplete or larger. */
  protected varint(): number {
    const bytes = this.bytes;
    let at = this.at;
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 5 && at < this.end; i++) {
      const byte = bytes[at++]!;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        this.at = at;
        return value <= 0xffff_ffff ? value : -1;
      }
      scale *= 128;
    }
    return -1;
  }

  /**
   * Reads the id, and the tag and length of the body, which then ends at `this.end`. Returns the
   * tag, or -1 for a bad length.
   */
  protected envelope(bytes: Uint8Array, start: number, end: number): number {
    this.bytes = bytes;
    this.at = start + 1;
    this.end = end;
    if (end - start < 4 || bytes[start] !== TAG_ID) return -1;
    this.id = this.varint();
    if (this.id <= 0 || this.at >= end) return -1;
    const tag = bytes[this.at++]!;
    const length = this.varint();
    if (length < 0 || this.at + length > end) return -1;
    this.end = this.at + length;
    return tag;
  }

  /** Reads the tag and length of a bytes field. Returns the length, or -1 if it does not fit. */
  protected bytesField(tag: number): number {
    if (this.at >= this.end || this.bytes[this.at] !== tag) return -1;
    this.at++;
    const length = this.varint();
    return length >= 0 && length <= this.end - this.at ? length : -1;
  }

  protected uint53(tag: number): number {
    if (this.end - this.at < UINT64_FIELD_BYTES || this.bytes[this.at] !== tag) return -1;
    const value = readUint53(this.bytes, this.at + 1);
    this.at += UINT64_FIELD_BYTES;
    return value <= Number.MAX_SAFE_INTEGER ? value : -1;
  }
}

/** Reads plain Gets, and Puts of JSON without conditions, in place. */
export class HotRequestReader extends HotReader {
  keyStart = 0;
  keyLength = 0;
  valueStart = 0;
  valueLength = 0;
  /** These two belong to a Get. */
  isStale = false;
  minRevision = 0;
  /** The field `fractional_ttl_seconds` of a Put. */
  ttlSeconds = 0;
  /** The offset of the client's id in a Put; -1 without a session. */
  clientStart = -1;
  slot = 0;
  sequence = 0;
  repeated = false;

  /** 'other': another message or order of fields. The members above are undefined then. */
  read(bytes: Uint8Array, start: number, end: number): 'get' | 'put' | 'other' {
    const tag = this.envelope(bytes, start, end);
    if (tag !== TAG_REQUEST_GET && tag !== TAG_REQUEST_PUT) return 'other';
    const bodyEnd = this.end;
    this.keyLength = this.bytesField(TAG_KEY);
    if (this.keyLength < 0) return 'other';
    this.keyStart = this.at;
    this.at += this.keyLength;
    if (tag === TAG_REQUEST_GET) {
      this.isStale = this.at !== end;
      return !this.isStale || (bodyEnd === end && this.#staleGet(end)) ? 'get' : 'other';
    }
    this.clientStart = -1;
    this.valueLength = this.bytesField(TAG_PUT_VALUE);
    if (this.valueLength < 0) return 'other';
    this.valueStart = this.at;
    this.at += this.valueLength;
    this.ttlSeconds = 0;
    if (this.at !== bodyEnd && !this.#ttl()) return 'other';
    return bodyEnd === end || this.#session(end) ? 'put' : 'other';
  }

  /** Reads the ttl that fills the rest of a Put. */
  #ttl(): boolean {
    if (this.end - this.at !== UINT64_FIELD_BYTES || this.bytes[this.at++] !== TAG_PUT_FRACTIONAL_TTL) return false;
    for (let i = 0; i < 8; i++) DOUBLE.setUint8(i, this.bytes[this.at++]!);
    this.ttlSeconds = DOUBLE.getFloat64(0, true);
    return true;
  }

  /** Reads the rest of a Get with the consistency STALE. */
  #staleGet(end: number): boolean {
    if (end - this.at < 2 || this.bytes[this.at] !== TAG_GET_CONSISTENCY || this.bytes[this.at + 1] !== STALE)
      return false;
    this.at += 2;
    this.minRevision = this.at === end ? 0 : this.uint53(TAG_GET_MIN_REVISION);
    return this.minRevision >= 0 && this.at === end;
  }

  /** Reads the session that fills the rest of the frame. */
  #session(end: number): boolean {
    const { bytes } = this;
    this.end = end;
    if (bytes[this.at] !== TAG_REQUEST_SESSION[0] || bytes[this.at + 1] !== TAG_REQUEST_SESSION[1]) return false;
    this.at += 2;
    if (this.varint() !== end - this.at) return false;
    if (this.bytesField(TAG_SESSION_CLIENT) !== SESSION_CLIENT_BYTES) return false;
    this.clientStart = this.at;
    this.at += SESSION_CLIENT_BYTES;
    this.slot = 0;
    if (bytes[this.at] === TAG_SESSION_SLOT) {
      this.at++;
      this.slot = this.varint();
    }
    this.sequence = this.uint53(TAG_SESSION_SEQUENCE);
    this.repeated = this.at === end - 2 && bytes[this.at] === TAG_SESSION_REPEATED && bytes[this.at + 1] === 1;
    return this.slot >= 0 && this.sequence > 0 && this.at + (this.repeated ? 2 : 0) === end;
  }
}

/** Reads the answers to Gets of JSON without expiry, and to Puts, in place. */
export class HotResponseReader extends HotReader {
  valueStart = 0;
  valueLength = 0;
  /** 0 in the answer to a Get: the key is absent. */
  revision = 0;

  read(bytes: Uint8Array, start: number, end: number): 'get' | 'put' | 'other' {
    const tag = this.envelope(bytes, start, end);
    if (this.end !== end) return 'other';
    if (tag === TAG_RESPONSE_PUT) return this.#revision(TAG_PUT_ANSWER_REVISION) && this.at === end ? 'put' : 'other';
    if (tag !== TAG_RESPONSE_GET) return 'other';
    this.valueStart = this.at;
    this.valueLength = 0;
    this.revision = 0;
    if (this.at === end) return 'get';
    this.valueLength = this.bytesField(TAG_ANSWER_VALUE);
    if (this.valueLength < 0) return 'other';
    this.valueStart = this.at;
    this.at += this.valueLength;
    return this.#revision(TAG_ANSWER_REVISION) && this.at === end ? 'get' : 'other';
  }

  #revision(tag: number): boolean {
    this.revision = this.uint53(tag);
    return this.revision >= 0;
  }
}
