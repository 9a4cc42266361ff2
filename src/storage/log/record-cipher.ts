/**
 * In an encrypted segment the body of each record is one envelope with all its items (FORMAT.md).
 * The header stays plain and the checksum covers the envelope. So torn and damaged records are
 * found as in a plain segment, and only whole records are ever decrypted.
 */
import { ENVELOPE_BYTES, type FileCipher } from '../../encoding/codec/cipher.ts';
import { PLAIN, type KeyId } from '../../base/key-id.ts';
import type { Keyring } from '../../encoding/codec/keyring.ts';
import type { Random } from '../../ports/random.ts';
import { checkedHeader, finishRecord, RECORD_HEADER_BYTES, recordBodyBytes, setDurableOffset } from './format.ts';

/** The size of a record without items under this key. */
export function recordOverheadBytes(keyId: KeyId): number {
  return RECORD_HEADER_BYTES + (keyId === PLAIN ? 0 : ENVELOPE_BYTES);
}

/** Null for a plain segment. Throws `configuration` if the key is missing. */
export function segmentCipher(keyring: Keyring, segment: number, keyId: KeyId): FileCipher | null {
  return keyId === PLAIN ? null : keyring.forReading('log', segment, keyId);
}

/**
 * Like `finishRecord`, for a record of which `bytes` has only the header so far. The header's
 * length of the body includes the envelope. `items` may not overlap the record.
 */
export function finishEncryptedRecord(
  bytes: Uint8Array,
  at: number,
  durableOffset: number,
  seed: number,
  items: Uint8Array,
  cipher: FileCipher,
  random: Random,
): void {
  setDurableOffset(bytes, at, durableOffset);
  cipher.encrypt(items, checkedHeader(bytes, at), random, bytes, at + RECORD_HEADER_BYTES);
  finishRecord(bytes, at, durableOffset, seed);
}

/**
 * The plain items of a valid record, which is at `offset` in the file. A wrong tag throws a
 * `CorruptionError`: no crash explains it under a valid checksum (rule wrong-key-is-not-damage).
 */
export function recordItems(
  bytes: Uint8Array,
  at: number,
  cipher: FileCipher | null,
  path: string,
  offset = at,
): Uint8Array {
  const start = at + RECORD_HEADER_BYTES;
  const body = bytes.subarray(start, start + recordBodyBytes(bytes, at));
  return cipher === null ? body : cipher.decrypt(body, checkedHeader(bytes, at), `${path} at offset ${offset}`);
}
