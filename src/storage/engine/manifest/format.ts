// The bytes of a manifest file and of CURRENT. FORMAT.md describes them.
import { readUint32, readUint53, writeUint32, writeUint53 } from '../../../base/bytes.ts';
import { CorruptionError } from '../../../base/errors.ts';
import { formatsText, readsFormat } from '../../../base/versions.ts';
import { ENVELOPE_BYTES, type FileCipher } from '../../../encoding/codec/cipher.ts';
import { crc32c } from '../../../encoding/codec/crc32c.ts';
import type { Random } from '../../../ports/random.ts';

const PLAIN_VERSION = 1;
/** Each record has an envelope of its edit. */
const ENCRYPTED_VERSION = 2;
/** The size of the largest disk sectors. */
const SECTOR_BYTES = 4096;
export const SLOT_STRIDE_BYTES = SECTOR_BYTES;
export const RECORDS_START = 2 * SLOT_STRIDE_BYTES;
export const MANIFEST_RECORD_HEADER_BYTES = 8;
/** Far above any real edit. A larger length is corruption, not a reason to allocate. */
export const MAX_EDIT_BYTES = 1024 ** 3;

const MAGIC = Uint8Array.from('CAIRNMAN', (letter) => letter.charCodeAt(0));
const SLOT_BYTES = 40;

export interface CommitSlot {
  readonly sequence: number;
  /** All edits before this offset are acknowledged. */
  readonly durableEnd: number;
  readonly isEncrypted: boolean;
}

export interface RecordEncryption {
  readonly cipher: FileCipher;
  readonly random: Random;
}

export function encodeSlot(manifestNumber: number, slot: CommitSlot): Uint8Array {
  const bytes = new Uint8Array(SLOT_BYTES);
  bytes.set(MAGIC, 0);
  writeUint32(bytes, 8, slot.isEncrypted ? ENCRYPTED_VERSION : PLAIN_VERSION);
  writeUint53(bytes, 12, manifestNumber);
  writeUint53(bytes, 20, slot.sequence);
  writeUint53(bytes, 28, slot.durableEnd);
  writeUint32(bytes, 36, crc32c(bytes.subarray(0, 36)));
  return bytes;
}

/**
 * Null when the slot was never written, is torn or damaged. CorruptionError for an unknown format
 * version or the number of another manifest.
 */
export function decodeSlot(file: Uint8Array, offset: number, manifestNumber: number, path: string): CommitSlot | null {
  if (file.length < offset + SLOT_BYTES) return null;
  const bytes = file.subarray(offset, offset + SLOT_BYTES);
  if (readUint32(bytes, 36) !== crc32c(bytes.subarray(0, 36))) return null;
  if (!MAGIC.every((byte, i) => bytes[i] === byte)) return null;
  const version = readUint32(bytes, 8);
  if (!readsFormat('manifest', version)) {
    throw new CorruptionError(path, `format version ${formatsText('manifest')}`, `version ${version}`);
  }
  const found = readUint53(bytes, 12);
  if (found !== manifestNumber) throw new CorruptionError(path, `manifest number ${manifestNumber}`, `${found}`);
  const isEncrypted = version === ENCRYPTED_VERSION;
  return { sequence: readUint53(bytes, 20), durableEnd: readUint53(bytes, 28), isEncrypted };
}

export function encodeRecord(
  manifestNumber: number,
  offset: number,
  edit: Uint8Array,
  encryption: RecordEncryption | null,
): Uint8Array {
  const length = edit.length + (encryption === null ? 0 : ENVELOPE_BYTES);
  const bytes = new Uint8Array(recordBytes(length));
  const body = bytes.subarray(MANIFEST_RECORD_HEADER_BYTES, MANIFEST_RECORD_HEADER_BYTES + length);
  if (encryption === null) body.set(edit);
  else encryption.cipher.encrypt(edit, locationOf(manifestNumber, offset, length), encryption.random, body);
  writeUint32(bytes, 0, length);
  writeUint32(bytes, 4, recordChecksum(manifestNumber, offset, body));
  return bytes;
}

/** The bytes that a record takes in the file: whole sectors. */
export function recordBytes(bodyLength: number): number {
  return Math.ceil((MANIFEST_RECORD_HEADER_BYTES + bodyLength) / SECTOR_BYTES) * SECTOR_BYTES;
}

/**
 * The body of the record at `offset`, or null when there is no whole and valid record. A record
 * without its padding is not whole. Such an edit was never acknowledged, and a full disk may have
 * no space for the padding.
 */
export function decodeRecord(file: Uint8Array, offset: number, manifestNumber: number): Uint8Array | null {
  if (offset + MANIFEST_RECORD_HEADER_BYTES > file.length) return null;
  const length = readUint32(file, offset);
  const start = offset + MANIFEST_RECORD_HEADER_BYTES;
  if (length === 0 || length > MAX_EDIT_BYTES || offset + recordBytes(length) > file.length) return null;
  const body = file.subarray(start, start + length);
  return recordChecksum(manifestNumber, offset, body) === readUint32(file, offset + 4) ? body : null;
}

/** The edit in the body of an encrypted record. Throws CorruptionError, which names `where`. */
export function decryptEdit(
  manifestNumber: number,
  offset: number,
  body: Uint8Array,
  cipher: FileCipher,
  where: string,
): Uint8Array {
  return cipher.decrypt(body, locationOf(manifestNumber, offset, body.length), where);
}

function recordChecksum(manifestNumber: number, offset: number, body: Uint8Array): number {
  return crc32c(body, crc32c(locationOf(manifestNumber, offset, body.length)));
}

/** Checksum and tag also cover these bytes, so a record is valid only at its original location. */
function locationOf(manifestNumber: number, offset: number, bodyLength: number): Uint8Array {
  const location = new Uint8Array(20);
  writeUint53(location, 0, manifestNumber);
  writeUint53(location, 8, offset);
  writeUint32(location, 16, bodyLength);
  return location;
}

export function manifestName(manifestNumber: number): string {
  return `MANIFEST-${String(manifestNumber).padStart(6, '0')}`;
}

/** The number in a manifest's file name, or null for any other name. */
export function parseManifestName(name: string): number | null {
  const match = /^MANIFEST-([0-9]{6,15})$/.exec(name);
  return match === null ? null : Number(match[1]);
}

export const CURRENT_NAME = 'CURRENT';
export const CURRENT_TEMPORARY_NAME = 'CURRENT.tmp';

/** The text of CURRENT: the manifest's name and its checksum. */
export function encodeCurrent(manifestNumber: number): Uint8Array {
  const name = manifestName(manifestNumber);
  return Uint8Array.from(`${name} ${nameChecksum(name)}\n`, (letter) => letter.charCodeAt(0));
}

/** The number of the manifest that CURRENT names. */
export function decodeCurrent(bytes: Uint8Array, path: string): number {
  const text = String.fromCharCode(...bytes.subarray(0, 256));
  const match = /^(MANIFEST-[0-9]{6,15}) ([0-9a-f]{8})\n$/.exec(text);
  const number = match === null ? null : parseManifestName(match[1]!);
  if (match === null || number === null || match[2] !== nameChecksum(match[1]!)) {
    throw new CorruptionError(path, 'a manifest name and its checksum', JSON.stringify(text.slice(0, 64)));
  }
  return number;
}

function nameChecksum(name: string): string {
  return crc32c(Uint8Array.from(name, (letter) => letter.charCodeAt(0)))
    .toString(16)
    .padStart(8, '0');
}
