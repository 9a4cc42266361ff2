import { readUint32, readUint53, writeUint32, writeUint53 } from '../../base/bytes.ts';
import { assert } from '../../base/assert.ts';
import { CorruptionError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';

/**
 * A record is the content of one version of a key. Log entries, memtables and tables hold the same
 * bytes.
 *
 *   flags         u8    bit 0: tombstone; bit 1: expiry follows; bit 2: content type follows;
 *                       bit 3: etcd's fields follow; bits 4-7: 0
 *   expiresAt     u64   little endian, in revision units; only with bit 1
 *   contentType   u8 length, then that many bytes of ASCII; only with bit 2; without it the payload
 *                       is JSON text
 *   etcd's fields       only with bit 3, little endian: createRevision u64, version u64, lease u64, position u16
 *   payload       the rest
 *
 * A reader refuses unknown flag bits, so that it never misreads the fields of a later version.
 */
export const FLAG_TOMBSTONE = 1;
export const FLAG_EXPIRY = 2;
export const FLAG_CONTENT_TYPE = 4;
const FLAG_ETCD = 8;
const KNOWN_FLAGS = FLAG_TOMBSTONE | FLAG_EXPIRY | FLAG_CONTENT_TYPE | FLAG_ETCD;
const ETCD_FIELDS_BYTES = 26;
export const MAX_CONTENT_TYPE_BYTES = 255;

export function recordHeaderBytes(hasExpiry: boolean, contentTypeBytes: number): number {
  return 1 + (hasExpiry ? 8 : 0) + (contentTypeBytes === 0 ? 0 : 1 + contentTypeBytes);
}

/**
 * Writes a put record's header and returns the offset of the payload.
 * `expiresAt` 0 means none; `contentType` '' means JSON.
 */
export function writeRecordHeader(
  target: Uint8Array,
  offset: number,
  expiresAt: Revision,
  contentType: string,
): number {
  let at = offset + 1;
  let flags = 0;
  if (expiresAt > 0) {
    flags |= FLAG_EXPIRY;
    writeUint53(target, at, expiresAt);
    at += 8;
  }
  if (contentType !== '') {
    assert(contentType.length <= MAX_CONTENT_TYPE_BYTES, 'content type longer than 255 bytes');
    flags |= FLAG_CONTENT_TYPE;
    target[at++] = contentType.length;
    for (let i = 0; i < contentType.length; i++) target[at++] = contentType.charCodeAt(i);
  }
  target[offset] = flags;
  return at;
}

export function isTombstone(bytes: Uint8Array, start: number): boolean {
  return (bytes[start]! & FLAG_TOMBSTONE) !== 0;
}

/** The revision from which the record counts as absent, or 0 when it never expires. */
export function recordExpiresAt(bytes: Uint8Array, start: number): Revision {
  return (bytes[start]! & FLAG_EXPIRY) === 0 ? 0 : readUint53(bytes, start + 1);
}

/** True when the key is absent at `at`: a tombstone, or expired. */
export function isAbsentAt(bytes: Uint8Array, start: number, at: Revision): boolean {
  const flags = bytes[start]!;
  if (flags === 0) return false;
  if ((flags & FLAG_TOMBSTONE) !== 0) return true;
  return (flags & FLAG_EXPIRY) !== 0 && readUint53(bytes, start + 1) <= at;
}

/** '' for JSON. */
export function recordContentType(bytes: Uint8Array, start: number): string {
  const flags = bytes[start]!;
  if ((flags & FLAG_CONTENT_TYPE) === 0) return '';
  const at = start + 1 + ((flags & FLAG_EXPIRY) === 0 ? 0 : 8);
  const length = bytes[at]!;
  let text = '';
  for (let i = 1; i <= length; i++) text += String.fromCharCode(bytes[at + i]!);
  return text;
}

/**
 * Offset of the payload, after checking that the header's flags are known and that it fits in
 * `length`.
 */
export function recordPayloadStart(bytes: Uint8Array, start: number, length: number): number {
  const flags = length > 0 ? bytes[start]! : 0;
  if (length < 1 || (flags & ~KNOWN_FLAGS) !== 0) {
    throw new CorruptionError('record', 'a known header', length < 1 ? 'no bytes' : `flags ${flags}`);
  }
  let at = start + 1;
  if ((flags & FLAG_EXPIRY) !== 0) at += 8;
  if ((flags & FLAG_CONTENT_TYPE) !== 0) at += 1 + (at < start + length ? bytes[at]! : length);
  if ((flags & FLAG_ETCD) !== 0) at += ETCD_FIELDS_BYTES;
  if (at > start + length) throw new CorruptionError('record', `a header within ${length} bytes`, `${at - start}`);
  return at;
}

export const TOMBSTONE_RECORD: Uint8Array = Uint8Array.of(FLAG_TOMBSTONE);

/** What a version in the etcd keyspace has beside its value. Such a version never has an expiry. */
export interface EtcdFields {
  readonly createRevision: Revision;
  /** The number of puts since the key was created. */
  readonly version: number;
  /** 0n for none. */
  readonly lease: bigint;
  /** Which write of its transaction made the change. Watches order the changes of a revision by position, then by key. */
  readonly position: number;
}

export const NO_ETCD_FIELDS: EtcdFields = { createRevision: 0, version: 0, lease: 0n, position: 0 };

export function etcdRecordHeaderBytes(contentTypeBytes: number): number {
  return recordHeaderBytes(false, contentTypeBytes) + ETCD_FIELDS_BYTES;
}

/** Returns the offset of the payload. `contentType` null writes a tombstone. */
export function writeEtcdRecordHeader(
  target: Uint8Array,
  offset: number,
  contentType: string | null,
  { createRevision, version, lease, position }: EtcdFields,
): number {
  const at = writeRecordHeader(target, offset, 0, contentType ?? '');
  target[offset]! |= contentType === null ? FLAG_ETCD | FLAG_TOMBSTONE : FLAG_ETCD;
  writeUint53(target, at, createRevision);
  writeUint53(target, at + 8, version);
  writeUint32(target, at + 16, Number(lease & 0xffff_ffffn));
  writeUint32(target, at + 20, Number(lease >> 32n));
  target[at + 24] = position;
  target[at + 25] = position >>> 8;
  return at + ETCD_FIELDS_BYTES;
}

export function hasEtcdFields(bytes: Uint8Array, start: number): boolean {
  return (bytes[start]! & FLAG_ETCD) !== 0;
}

/** Returns NO_ETCD_FIELDS for a record without these fields. */
export function recordEtcdFields(bytes: Uint8Array, start: number): EtcdFields {
  if (!hasEtcdFields(bytes, start)) return NO_ETCD_FIELDS;
  const at = recordPayloadStart(bytes, start, bytes.length - start) - ETCD_FIELDS_BYTES;
  const [low, high] = [readUint32(bytes, at + 16), readUint32(bytes, at + 20)];
  return {
    createRevision: readUint53(bytes, at),
    version: readUint53(bytes, at + 8),
    lease: low === 0 && high === 0 ? 0n : (BigInt(high) << 32n) | BigInt(low),
    position: bytes[at + 24]! | (bytes[at + 25]! << 8),
  };
}
