import { compareBytes, copyBytes } from './bytes.ts';
import { xxHash32 } from './hash.ts';

const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
export const HASH_SPACE = 0x1_0000_0000;
/** The limits of a partition are chosen for a cluster with this many partitions. */
const REFERENCE_PARTITIONS = 64;

/** How many partitions a cluster has. */
export interface PartitionLayout {
  readonly partitionCount: number;
  /** The count with which the cluster began. Default: `partitionCount`. */
  readonly foundingPartitions?: number | undefined;
}

/**
 * The factor for a limit that each partition enforces by itself. With it, few partitions together accept as much as 64
 * partitions do. It is at least 1.
 */
export function partitionLimitFactor(partitionCount: number): number {
  return Math.ceil(REFERENCE_PARTITIONS / partitionCount);
}

/**
 * The partition of a user key: the hash of its placement key, scaled to the partition count. The
 * placement key is the part between the first `{` and the next `}`, or the whole key when there is
 * no such part or it is empty. `keyHash` is xxHash32 of the whole key.
 */
export function partitionOf(
  key: Uint8Array,
  start: number,
  length: number,
  keyHash: number,
  partitionCount: number,
): number {
  if (partitionCount === 1) return 0;
  const hash = placementHash(key, start, length, keyHash);
  return ((hash * partitionCount) / HASH_SPACE) | 0;
}

/** The hash that decides the partition of a key. Keys with the same hash tag have the same one. */
export function placementHash(key: Uint8Array, start: number, length: number, keyHash: number): number {
  const end = start + length;
  for (let open = start; open < end; open++) {
    if (key[open] !== OPEN_BRACE) continue;
    for (let close = open + 1; close < end; close++) {
      if (key[close] !== CLOSE_BRACE) continue;
      return close === open + 1 ? keyHash : xxHash32(key, open + 1, close - open - 1);
    }
    return keyHash;
  }
  return keyHash;
}

/** The text between the key's first braces, or null if the key has no hash tag. */
export function hashTagOf(key: Uint8Array): Uint8Array | null {
  const open = key.indexOf(OPEN_BRACE);
  const close = open < 0 ? -1 : key.indexOf(CLOSE_BRACE, open + 1);
  return close <= open + 1 ? null : key.subarray(open + 1, close);
}

/**
 * The one partition that holds all keys in [startKey, endKey), or -1 when several may hold some.
 * There is one when all keys of the range begin with the same placement key in braces, for example
 * all keys with the prefix `order:{42}:`.
 */
export function partitionOfRange(startKey: Uint8Array, endKey: Uint8Array | null, partitionCount: number): number {
  const open = startKey.indexOf(OPEN_BRACE);
  const close = open < 0 ? -1 : startKey.indexOf(CLOSE_BRACE, open + 1);
  if (close <= open + 1 || endKey === null) return -1;
  // The first key after all keys that share `startKey` up to its closing brace.
  const behind = copyBytes(startKey, 0, close + 1);
  behind[close] = CLOSE_BRACE + 1;
  if (compareBytes(endKey, behind) > 0) return -1;
  return Math.floor((xxHash32(startKey, open + 1, close - open - 1) * partitionCount) / HASH_SPACE);
}
