import { crc32c } from '../codec/crc32c.js';
import { ROW_OVERHEAD_BYTES, type RowWriter } from '../groups/rows.js';
import { recordExpiresAt } from '../lsm/record.js';
import { readSpace, EXPIRIES, USER_DATA, writeSpace, type Revision } from '../lsm/row-key.js';
import type { Key } from './key.js';
import { NOT_HERE, type Version } from './state.js';

/**
 * A value that expires has a second row, in the namespace EXPIRIES. Watches read these rows to tell
 * which keys expire, as nothing is written at that moment. The record of the row holds the user's key
 * and expires with the value, so a compaction drops it like any other. The row's own key is its
 * *place* in the order in which values expire, big endian:
 *
 *   expiry       u64   the instant
 *   written      u64   the revision of the value
 *   partition    u32
 *   key          u64   two hashes, to tell apart the rows of one entry
 *
 * A write that replaces a value deletes its row: otherwise each renewal of a session with a ttl of a
 * month would leave a row for a month. A put does so only if the value is in memory, as it reads nothing
 * from disk.
 */
export const EXPIRY_KEY_BYTES = 28;
const scratch = new Uint8Array(EXPIRY_KEY_BYTES);

export interface ValueToStore {
  readonly value: Uint8Array;
  readonly contentType: string;
}

/**
 * Writes the row of a value, and that of its expiry. `revision`: of the value. `own`: the same if it
 * is not the revision of the entry, else 0.
 */
export function writeValue(
  rows: RowWriter,
  key: Key,
  { value, contentType }: ValueToStore,
  expiresAt: Revision,
  revision: Revision,
  own: Revision = 0,
): void {
  rows.put(USER_DATA, key, value, expiresAt, contentType, own);
  // A value may expire at its own revision. Then nobody ever sees it.
  if (expiresAt <= revision) return;
  writeExpiryKey(scratch, key, expiresAt, revision);
  // The hash is not used, as this is not the entry's only row.
  rows.put(EXPIRIES, { bytes: scratch, hash: 0 }, key.bytes, expiresAt, '', own);
}

/** The place of a version that a write is about to replace; null if it has none, or is not known. */
export function expiryKeyOf(key: Key, version: Version | null): Uint8Array | null {
  if (version === null || version === NOT_HERE) return null;
  const expiresAt = recordExpiresAt(version.bytes, version.recordStart);
  if (expiresAt <= version.revision) return null;
  const place = new Uint8Array(EXPIRY_KEY_BYTES);
  writeExpiryKey(place, key, expiresAt, version.revision);
  return place;
}

/** Deletes the row at a place, if there is one. Call it behind the row that replaces the value. */
export function deleteExpiryKey(rows: RowWriter, place: Uint8Array | null, own: Revision = 0): void {
  if (place !== null) rows.delete(EXPIRIES, { bytes: place, hash: 0 }, own);
}

/** The most bytes that `deleteExpiryKey` writes. */
export const MAX_DELETED_BYTES = ROW_OVERHEAD_BYTES + EXPIRY_KEY_BYTES;

export function writeExpiryKey(
  target: Uint8Array,
  { bytes, hash, partition }: Key,
  expiresAt: Revision,
  written: Revision,
): void {
  writeOrdered(target, 0, expiresAt);
  writeOrdered(target, 8, written);
  writeSpace(target, 16, partition);
  writeSpace(target, 20, hash);
  writeSpace(target, 24, crc32c(bytes));
}

/** The most bytes that `writeValue` and `deleteExpiryKey` write. */
export function mostValueBytes({ bytes: { length } }: Key, content: ValueToStore, mayExpire: boolean): number {
  const valueBytes = ROW_OVERHEAD_BYTES + length + content.contentType.length + content.value.length;
  return mayExpire ? valueBytes + ROW_OVERHEAD_BYTES + EXPIRY_KEY_BYTES + length + MAX_DELETED_BYTES : valueBytes;
}

/** A place before those of all values that expire at `expiry` or later. */
export function firstExpiryKey(expiry: Revision): Uint8Array {
  const place = new Uint8Array(8);
  writeOrdered(place, 0, expiry);
  return place;
}

export interface ExpiryKey {
  readonly expiry: Revision;
  readonly written: Revision;
  readonly partition: number;
}

export function readExpiryKey(bytes: Uint8Array, start: number): ExpiryKey {
  return {
    expiry: readOrdered(bytes, start),
    written: readOrdered(bytes, start + 8),
    partition: readSpace(bytes, start + 16),
  };
}

function writeOrdered(target: Uint8Array, offset: number, revision: Revision): void {
  writeSpace(target, offset, Math.floor(revision / 0x1_0000_0000));
  writeSpace(target, offset + 4, revision >>> 0);
}

function readOrdered(bytes: Uint8Array, start: number): Revision {
  return readSpace(bytes, start) * 0x1_0000_0000 + readSpace(bytes, start + 4);
}
