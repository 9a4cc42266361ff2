// Which partition has which rows about retries. The workers that split a partition need this too.

import { bugPlanted } from '../../../base/mutations.ts';
import { HASH_SPACE, partitionOf, type PartitionLayout } from '../../../base/placement.ts';
import { MAX_PARTITIONS } from '../../../base/split-json.ts';
import { systemKey, type Key } from '../../commands/key.ts';

/** The prefix of the keys of reservations. The key of the request's record follows. */
export const RESERVATION_PREFIX: Uint8Array = Buffer.from('claim/');
/** The prefixes of the rows that count records and reservations. */
export const RECORD_COUNTS = 'count/';
export const RESERVATION_COUNTS = 'claims/';
/** The prefix of a former source's records, and the start of the request's name (mirror/standby/record-rows.ts). */
export const INHERITED_PREFIX: Uint8Array = Buffer.from('inherited/');
export const INHERITED_NAME_AT: number = INHERITED_PREFIX.length + 2;
/** The prefix of first-write rows (sessions.ts). They are the last rows of their namespace. */
export const FIRST_WRITE_PREFIX: Uint8Array = Buffer.from('w');
const FINEST_PARTITION_AT = FIRST_WRITE_PREFIX.length;

/**
 * The partition that has the reservation of an idempotency key. `hash` is that of the key of its record. The low bits
 * choose among the founding partitions. The high bits choose among their children, so that a split keeps each
 * reservation within its parent.
 */
export function reservationPartitionOf(hash: number, layout: PartitionLayout): number {
  const { partitionCount, foundingPartitions = partitionCount } = layout;
  if (bugPlanted('split-reservation-by-count')) return hash % partitionCount;
  const children = partitionCount / foundingPartitions;
  return (hash % foundingPartitions) * children + Math.floor((hash * children) / HASH_SPACE);
}

/**
 * The key of a first-write row: the prefix, the partition of the user's key after the last possible split, and the key
 * of the slot's row.
 */
export function firstWriteKeyOf({ bytes, hash }: Key, slotKey: Key): Key {
  const rowKey = new Uint8Array(FINEST_PARTITION_AT + 1 + slotKey.bytes.length);
  rowKey.set(FIRST_WRITE_PREFIX);
  rowKey[FINEST_PARTITION_AT] = partitionOf(bytes, 0, bytes.length, hash, MAX_PARTITIONS);
  rowKey.set(slotKey.bytes, FINEST_PARTITION_AT + 1);
  return systemKey(rowKey);
}

/** The partition of the first-write row whose key begins at `start`. */
export function firstWritePartitionOf(rowKey: Uint8Array, start: number, { partitionCount }: PartitionLayout): number {
  return Math.floor((rowKey[start + FINEST_PARTITION_AT]! * partitionCount) / MAX_PARTITIONS);
}
