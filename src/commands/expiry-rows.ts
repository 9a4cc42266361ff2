import { crc32c } from '../codec/crc32c.js';
import { readSpace, writeSpace, type Revision } from '../lsm/row-key.js';
import type { Key } from './key.js';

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
