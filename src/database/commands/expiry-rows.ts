import type { Revision } from '../../base/times.ts';
import { crc32c } from '../../encoding/codec/crc32c.ts';
import { readSpace, writeSpace } from '../../storage/lsm/row-key.ts';
import type { Key } from './key.ts';

// Nothing is written at the moment when a value expires, yet watches must report it. So such a
// value has a second row, in the namespace EXPIRIES: a secondary index by time of expiry. Its
// record holds the user's key and expires with the value, so a compaction drops it like any other.
// Its key, the expiry key, is big endian:
//
//   expiry       u64   when the value expires
//   written      u64   the revision of the value
//   partition    u32
//   key          u64   two hashes, to tell apart the rows of one entry
//
// A write that replaces a value deletes its row (apply-change.ts): otherwise each renewal of a
// session with a ttl of a month would leave a row for a month. A put reads nothing from disk, so
// it leaves the row of a value that is not in memory to writes/expiry-cleanup.ts.

export const EXPIRY_KEY_BYTES = 28;
export const EXPIRY_PARTITION_AT = 16;

export function writeExpiryKey(
  target: Uint8Array,
  { bytes, hash, partition }: Key,
  expiresAt: Revision,
  written: Revision,
): void {
  writeOrdered(target, 0, expiresAt);
  writeOrdered(target, 8, written);
  writeSpace(target, EXPIRY_PARTITION_AT, partition);
  writeSpace(target, 20, hash);
  writeSpace(target, 24, crc32c(bytes));
}

/** Returns a key before those of all values that expire at `expiry` or later. */
export function firstExpiryKey(expiry: Revision): Uint8Array {
  const expiryKey = new Uint8Array(8);
  writeOrdered(expiryKey, 0, expiry);
  return expiryKey;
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
    partition: readSpace(bytes, start + EXPIRY_PARTITION_AT),
  };
}

function writeOrdered(target: Uint8Array, offset: number, revision: Revision): void {
  writeSpace(target, offset, Math.floor(revision / 0x1_0000_0000));
  writeSpace(target, offset + 4, revision >>> 0);
}

function readOrdered(bytes: Uint8Array, start: number): Revision {
  return readSpace(bytes, start) * 0x1_0000_0000 + readSpace(bytes, start + 4);
}
