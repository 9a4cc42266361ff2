// An intent also locks the ranges that its transaction compares, so that no write lands in them between the check and
// the commit (rule compared-ranges-stay). Such a *range lock* is shared: it conflicts with the keys in the range, but not
// with other ranges.

import { covers, disjoint, encloses, type KeyRange } from '../../base/key-ranges.js';
import type { Txn } from '../commands/command.js';
import { NO_RANGES, comparedRanges } from '../commands/range-compare.js';
import { changesUserKeysAnew, workSpecOf, type Work } from '../writes/step.js';

/** The keys and the ranges that work needs, or that an intent has locked. */
export interface Footprint {
  readonly keys: readonly Uint8Array[];
  /** In order, and without overlaps. */
  readonly ranges: readonly KeyRange[];
}

export function hasRanges(work: Work): boolean {
  return rangesOfWork(work).length > 0;
}

/** Work that waits is judged again whenever an intent of its partition is resolved. */
const footprints = new WeakMap<Work, Footprint>();

export function footprintOf(work: Work): Footprint {
  let footprint = footprints.get(work);
  if (footprint === undefined) {
    // The step of an index build changes none of its keys, so the step does not conflict with a range lock.
    const keys = changesUserKeysAnew(work) ? workSpecOf(work).keys(work) : [];
    footprint = { keys: keys.map(({ bytes }) => bytes), ranges: disjoint(rangesOfWork(work)) };
    footprints.set(work, footprint);
  }
  return footprint;
}

/** Returns a key of one footprint that lies in a range of the other footprint. */
export function keyInRange(a: Footprint, b: Footprint): Uint8Array | undefined {
  return a.keys.find((key) => covers(b.ranges, key)) ?? b.keys.find((key) => covers(a.ranges, key));
}

/** Whether a partition may have locked these ranges for the transaction. After a false comparison, it locks no range. */
export function mayBeOf({ ranges }: Footprint, txn: Txn, partition: number): boolean {
  const own = disjoint(comparedRanges(txn).filter((range) => range.partition === -1 || range.partition === partition));
  const isOwn = (range: KeyRange, i: number): boolean => encloses(range, own[i]!) && encloses(own[i]!, range);
  return ranges.length === 0 || (ranges.length === own.length && ranges.every(isOwn));
}

function rangesOfWork(work: Work): readonly KeyRange[] {
  const txn = work.kind === 'step' ? work.txn : work;
  return txn?.kind === 'txn' ? comparedRanges(txn) : NO_RANGES;
}
