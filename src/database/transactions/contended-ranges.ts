// A transaction that writes into a range which it compares conflicts with all its *rivals*, the transactions that do the
// same. If the range has no hash tag, each rival locks it in every partition, so wait-die rejects nearly all attempts.
//
// So such transactions have the same primary partition, whatever their ranges are, unless a hot key needs its own
// partition to be the primary one. A coordinator runs rivals one at a time (txn-queue.ts). Most rivals have lost by then:
// an earlier rival has changed the range that they have read. The coordinator remembers these changes, and such a rival
// fails without asking the partitions of its ranges.

import { etcdPartition } from '../../base/etcd-keys.js';
import { contains, covers, disjoint, encloses, immediateSuccessor, type KeyRange } from '../../base/key-ranges.js';
import { copyBytes } from '../../base/bytes.js';
import { xxHash32 } from '../../base/hash.js';
import { bugPlanted } from '../../base/mutations.js';
import type { Revision } from '../../base/times.js';
import type { Answer, Txn } from '../commands/command.js';
import { NO_RANGES, comparedRanges } from '../commands/range-compare.js';
import { keysOf, writtenKeysOf } from '../commands/txn.js';
import type { Counted } from './busy-keys.js';

/** A forgotten change only costs a rival a full attempt. */
const MAX_CHANGES = 256;

/** Something in the range has changed after the revision. That stays true. */
interface Change extends KeyRange {
  readonly after: Revision;
  /** The partition whose commit has shown the change. Only its later entries are certain to have higher revisions. */
  readonly partition: number;
}

/** A range that may have etcd keys needs this primary partition anyway. */
export function rivalsPartition(partitionCount: number): number {
  return etcdPartition(partitionCount);
}

/** The ranges without a hash tag into which the transaction itself writes, in order and without overlaps. */
export function contendedRanges(txn: Txn): readonly KeyRange[] {
  const compared = comparedRanges(txn);
  if (compared.length === 0) return NO_RANGES;
  const ranges = disjoint(compared.filter(({ partition }) => partition === -1));
  const keys = writtenKeysOf(txn).filter(({ bytes }) => covers(ranges, bytes));
  return ranges.filter((range) => keys.some(({ bytes }) => contains(range, bytes)));
}

/**
 * Returns what `BusyKeys` counts for a transaction. A key in a contended range is busy only because the range is. The
 * bounds count too, because ranges with the same start or end overlap. So a key that is much less busy than the range,
 * such as the counter of one worker, does not separate the transaction from its rivals.
 */
export function countedOf(txn: Txn, contended: readonly KeyRange[]): readonly Counted[] {
  if (contended.length === 0) return keysOf(txn);
  const counted: Counted[] = keysOf(txn).filter(({ bytes }) => !covers(contended, bytes));
  for (const { startKey, endKey } of contended) {
    // The offsets tell a start, an end and a key with the same bytes apart.
    counted.push({ hash: xxHash32(startKey, 0, startKey.length) + 1, partition: Infinity });
    if (endKey !== null) counted.push({ hash: xxHash32(endKey, 0, endKey.length) + 2, partition: Infinity });
  }
  return counted;
}

/** What the commits of this node have shown about contended ranges (rule rivals-take-turns). */
export class KnownChanges {
  /** Oldest first. */
  #changes: readonly Change[] = [];

  /** Takes the answer of a transaction that this node has just committed. */
  note(partition: number, txn: Txn, contended: readonly KeyRange[], answer: Answer): void {
    const { revision, succeeded, results = [], failedCompare } = answer;
    const changes: Change[] = [];
    const failed = txn.compares[failedCompare ?? -1];
    if (failed?.target === 'range') changes.push({ ...disjoint([failed])[0]!, after: failed.since, partition });
    (succeeded === true ? txn.success : txn.failure).forEach(({ kind, key: { bytes } }, i) => {
      const isWritten = kind !== 'get' && (results[i] as Answer).deleted !== false;
      if (!isWritten || !covers(contended, bytes)) return;
      changes.push({ startKey: copyBytes(bytes), endKey: immediateSuccessor(bytes), after: revision - 1, partition });
    });
    this.#changes = [...this.#changes, ...changes].slice(-MAX_CHANGES);
  }

  /** The position of a comparison of a range that is known to be false at the partition's next revision, or -1. */
  failedCompare(partition: number, { compares }: Txn): number {
    const changes = this.#changes.filter((change) => change.partition === partition);
    const isSince = (since: Revision, { after }: Change): boolean =>
      since <= after || bugPlanted('txn-rival-lost-to-older-change');
    return compares.findIndex(
      (compare) =>
        compare.target === 'range' &&
        changes.some((change) => isSince(compare.since, change) && encloses(compare, change)),
    );
  }
}
