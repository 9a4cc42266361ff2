// Says for each kind of row which children of a partition get it (rule children-equal-their-parent). A new kind of row
// needs a case here.

import { equalRanges } from '../../base/bytes.ts';
import { CorruptionError } from '../../base/errors.ts';
import { etcdPartition } from '../../base/etcd-keys.ts';
import { xxHash32 } from '../../base/hash.ts';
import { partitionOf, type PartitionLayout } from '../../base/placement.ts';
import { ALL_CHILDREN, NO_CHILD, type RoutedRow, type RowRouter } from '../../storage/engine/jobs/split-slice.ts';
import { isTombstone, recordPayloadStart } from '../../storage/lsm/record.ts';
import {
  ATTACHMENTS,
  CLUSTER_DATA,
  EXPIRIES,
  INDEXES,
  readSpace,
  RETRIES,
  TRANSACTIONS,
  USER_DATA,
  writeSpace,
} from '../../storage/lsm/row-key.ts';
import { EXPIRY_PARTITION_AT } from '../commands/expiry-rows.ts';
import { keyOfIndexRow } from '../commands/index-rows.ts';
import { PROGRESS_PARTITION_AT } from '../index-catalog/index-progress.ts';
import {
  FIRST_WRITE_PREFIX,
  firstWritePartitionOf,
  INHERITED_NAME_AT,
  INHERITED_PREFIX,
  RECORD_COUNTS,
  RESERVATION_COUNTS,
  RESERVATION_PREFIX,
  reservationPartitionOf,
} from '../writes/idempotency/row-placement.ts';

/** The key of a partition's seal row. */
export const SEAL_NAME: Uint8Array = Buffer.from('split-seal');
const COUNT_PREFIXES = [Buffer.from(RECORD_COUNTS), Buffer.from(RESERVATION_COUNTS)];

export class ChildRouter implements RowRouter {
  readonly #layout: PartitionLayout;

  /** `layout` describes the partitions after the split. */
  constructor(layout: PartitionLayout) {
    this.#layout = layout;
  }

  childOf(row: RoutedRow): number {
    switch (row.namespace) {
      case USER_DATA:
        return this.#partitionOf(row.key, row.keyStart, row.keyLength);
      case INDEXES:
        return this.#childOfIndexRow(row);
      case EXPIRIES:
        return this.#childOfExpiryRow(row);
      case RETRIES:
        return this.#childOfRetryRow(row);
      case ATTACHMENTS:
        return etcdPartition(this.#layout.partitionCount);
      case CLUSTER_DATA:
        return row.keyLength === SEAL_NAME.length && hasPrefix(row, SEAL_NAME) ? NO_CHILD : ALL_CHILDREN;
      // No intent is open at a seal, so nobody needs a commit record either.
      case TRANSACTIONS:
        return NO_CHILD;
      default:
        throw new CorruptionError('a row', 'a known namespace', `namespace ${row.namespace}`);
    }
  }

  renumber(row: RoutedRow, copy: Uint8Array, start: number, partition: number): void {
    if (row.namespace === EXPIRIES) writeSpace(copy, start + EXPIRY_PARTITION_AT, partition);
    else if (row.namespace === INDEXES && isProgressRow(row))
      writeSpace(copy, start + PROGRESS_PARTITION_AT, partition);
  }

  /**
   * A tombstone has no payload that names the user's key, so every child gets the tombstone. A scan over several
   * children merges the versions of a row by revision, and therefore sees each tombstone once.
   */
  #childOfIndexRow(row: RoutedRow): number {
    if (isProgressRow(row) || isTombstone(row.value, row.valueStart)) return ALL_CHILDREN;
    const key = keyOfIndexRow(row);
    return this.#partitionOf(key, 0, key.length);
  }

  #childOfExpiryRow({ value, valueStart, valueLength }: RoutedRow): number {
    if (isTombstone(value, valueStart)) return ALL_CHILDREN;
    const keyStart = recordPayloadStart(value, valueStart, valueLength);
    return this.#partitionOf(value, keyStart, valueStart + valueLength - keyStart);
  }

  /** Most idempotency records do not name the keys of their write, so a retry must find them in every child. */
  #childOfRetryRow(row: RoutedRow): number {
    if (hasPrefix(row, FIRST_WRITE_PREFIX)) return firstWritePartitionOf(row.key, row.keyStart, this.#layout);
    // A child counts only the records that it writes itself.
    if (COUNT_PREFIXES.some((prefix) => hasPrefix(row, prefix))) return NO_CHILD;
    if (hasPrefix(row, INHERITED_PREFIX)) return this.#childOfName(row, INHERITED_NAME_AT);
    return hasPrefix(row, RESERVATION_PREFIX) ? this.#childOfName(row, RESERVATION_PREFIX.length) : ALL_CHILDREN;
  }

  #childOfName({ key, keyStart, keyLength }: RoutedRow, nameAt: number): number {
    return reservationPartitionOf(xxHash32(key, keyStart + nameAt, keyLength - nameAt), this.#layout);
  }

  #partitionOf(bytes: Uint8Array, start: number, length: number): number {
    return partitionOf(bytes, start, length, xxHash32(bytes, start, length), this.#layout.partitionCount);
  }
}

/** Progress rows have the index id 0. */
function isProgressRow({ key, keyStart }: RoutedRow): boolean {
  return readSpace(key, keyStart) === 0;
}

function hasPrefix({ key, keyStart, keyLength }: RoutedRow, prefix: Uint8Array): boolean {
  return keyLength >= prefix.length && equalRanges(key, keyStart, prefix, 0, prefix.length);
}
