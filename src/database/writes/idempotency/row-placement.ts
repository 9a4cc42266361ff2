// Which partition has which rows about idempotency keys. The workers that split a partition need this too.

import { bugPlanted } from '../../../base/mutations.js';
import { HASH_SPACE, type PartitionLayout } from '../../../base/placement.js';

/** The prefix of the keys of reservations. The key of the request's record follows. */
export const RESERVATION_PREFIX: Uint8Array = Buffer.from('claim/');
/** The prefixes of the rows that count records and reservations. */
export const RECORD_COUNTS = 'count/';
export const RESERVATION_COUNTS = 'claims/';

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
