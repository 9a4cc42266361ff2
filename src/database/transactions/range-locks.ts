// An intent also locks the ranges that its transaction compares, so that no write lands in them between the check and
// the commit (rule compared-ranges-stay). Such a *range lock* is shared: it conflicts with writes into the range, but not
// with other ranges, or with the lock of a key that is only read.
//
// An append learns its key only when it is evaluated. So it waits for every lock among the keys that it might choose.

import { covers, disjoint, overlap, type KeyRange } from '../../base/key-ranges.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { appendsOf, numberedRangeOf } from '../commands/append.ts';
import { NO_RANGES, comparedRanges } from '../commands/range-compare.ts';
import { writtenKeysOf } from '../commands/txn.ts';
import { changesUserKeysAnew, txnOfWork, workSpecOf, type Work } from '../writes/step.ts';

/** The keys that work or an intent may change, and the ranges that it compares. */
export interface Footprint {
  readonly writtenKeys: readonly Uint8Array[];
  /** In order, and without overlaps. */
  readonly ranges: readonly KeyRange[];
  /** All keys that it locks, or would lock. */
  readonly keys: readonly Uint8Array[];
  /** The keys that its appends might choose, in order. An intent has no append. */
  readonly appendRanges?: readonly KeyRange[];
}

export function hasRanges(work: Work): boolean {
  const txn = txnOfWork(work);
  return txn !== null && (comparedRanges(txn).length > 0 || appendsOf(txn).length > 0);
}

/** Work that waits is judged again whenever an intent of its partition is resolved. */
const footprints = new WeakMap<Work, Footprint>();

export function footprintOf(work: Work): Footprint {
  let footprint = footprints.get(work);
  if (footprint === undefined) {
    const txn = txnOfWork(work);
    // The step of an index build changes none of its keys, so the step does not conflict with a range lock.
    const keys = txn !== null ? writtenKeysOf(txn) : changesUserKeysAnew(work) ? workSpecOf(work).keys(work) : [];
    const appends = txn === null || bugPlanted('txn-append-ignores-locks') ? [] : appendsOf(txn);
    footprint = {
      writtenKeys: keys.map(({ bytes }) => bytes),
      ranges: disjoint(txn === null ? NO_RANGES : comparedRanges(txn)),
      keys: workSpecOf(work)
        .keys(work)
        .map(({ bytes }) => bytes),
      ...(appends.length > 0 && { appendRanges: disjoint(appends.map(numberedRangeOf)) }),
    };
    footprints.set(work, footprint);
  }
  return footprint;
}

/** Returns a key that one footprint writes into a range of the other footprint. */
export function keyInRange(a: Footprint, b: Footprint): Uint8Array | undefined {
  const written =
    a.writtenKeys.find((key) => covers(b.ranges, key)) ?? b.writtenKeys.find((key) => covers(a.ranges, key));
  return written ?? lockedAgainstAppend(a, b) ?? lockedAgainstAppend(b, a);
}

function lockedAgainstAppend({ appendRanges }: Footprint, other: Footprint): Uint8Array | undefined {
  if (appendRanges === undefined) return undefined;
  const key = other.keys.find((each) => covers(appendRanges, each));
  return key ?? appendRanges.find((range) => other.ranges.some((each) => overlap(range, each)))?.startKey;
}
