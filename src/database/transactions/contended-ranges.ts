// A transaction that writes into a range which it compares conflicts with all its *rivals*, the transactions that do the
// same. If the range has no hash tag, each rival locks it in every partition, so wait-die rejects nearly all attempts.
//
// So all such transactions go to the same partition, whatever their ranges are, and its coordinator runs rivals one at
// a time (txn-queue.ts). Most rivals have lost by then: an earlier rival has changed the range that they have read. The
// coordinator remembers these changes, and such a rival fails without asking the partitions of its ranges.

import { etcdPartition } from '../../base/etcd-keys.ts';
import { contains, covers, disjoint, encloses, immediateSuccessor, type KeyRange } from '../../base/key-ranges.ts';
import { copyBytes } from '../../base/bytes.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Revision } from '../../base/times.ts';
import type { Answer, Txn } from '../commands/command.ts';
import { NO_RANGES, comparedRanges } from '../commands/range-compare.ts';
import { writtenKeysOf } from '../commands/txn.ts';

/** A forgotten change only costs a rival a full attempt. */
const MAX_CHANGES = 256;

/** Something in the range has changed after the revision. That stays true. */
interface Change extends KeyRange {
  readonly after: Revision;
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

/** What the commits of one partition have shown about contended ranges (rule rivals-take-turns). */
export class KnownChanges {
  /** Oldest first. */
  #changes: readonly Change[] = [];

  /** Takes the answer of a transaction that this node has just committed. */
  note(txn: Txn, contended: readonly KeyRange[], { revision, succeeded, results = [], failedCompare }: Answer): void {
    const changes: Change[] = [];
    const failed = txn.compares[failedCompare ?? -1];
    if (failed?.target === 'range') changes.push({ ...disjoint([failed])[0]!, after: failed.since });
    (succeeded === true ? txn.success : txn.failure).forEach(({ kind, key: { bytes } }, i) => {
      const isWritten = kind !== 'get' && (results[i] as Answer).deleted !== false;
      if (!isWritten || !covers(contended, bytes)) return;
      changes.push({ startKey: copyBytes(bytes), endKey: immediateSuccessor(bytes), after: revision - 1 });
    });
    this.#changes = [...this.#changes, ...changes].slice(-MAX_CHANGES);
  }

  /** The position of a comparison of a range that is known to be false, or -1. */
  failedCompare({ compares }: Txn): number {
    const isSince = (since: Revision, { after }: Change): boolean =>
      since <= after || bugPlanted('txn-rival-lost-to-older-change');
    return compares.findIndex(
      (compare) =>
        compare.target === 'range' &&
        this.#changes.some((change) => isSince(compare.since, change) && encloses(compare, change)),
    );
  }
}
