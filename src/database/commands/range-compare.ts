// The comparison "this range is unchanged since revision R". writes/range-check.ts evaluates it, and
// transactions/range-locks.ts keeps its result valid during a two-phase commit.

import { compareBytes, copyBytes } from '../../base/bytes.ts';
import { CairnError, invalidRequest } from '../../base/errors.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import { partitionOfRange } from '../../base/placement.ts';
import type { Revision } from '../../base/times.ts';
import type { CompareFields, OperationSpec } from './command-spec.ts';
import type { RangeCompare, Txn } from './command.ts';

/** Every partition may get all the bounds of a transaction, so they have a limit of their own. */
const MAX_BOUNDS_BYTES = 256 << 10;
export const NO_RANGES: readonly RangeCompare[] = [];

export const RANGE_COMPARE: OperationSpec<RangeCompare, CompareFields> = {
  rights: (range, user) => user.rangeRefusal('read', range),
  bytes: ({ startKey, endKey }) => startKey.length + (endKey?.length ?? 0),
  validate({ startKey, endKey, since }) {
    if (!Number.isSafeInteger(since) || since < 1) {
      return invalidRequest(`expected the revision at which the range was read, found ${since}`);
    }
    // The comparison would always hold, and so protect nothing.
    const isSwapped = endKey !== null && compareBytes(startKey, endKey) > 0;
    return isSwapped ? invalidRequest('the start key of the range is above its end key') : null;
  },
  readsValue: () => false,
  own: (range) => ({ ...range, startKey: copyBytes(range.startKey), endKey: range.endKey && copyBytes(range.endKey) }),
  encode: ({ startKey, endKey, since }) => ({ key: startKey, unchanged: { endKey, since } }),
};

export function rangeCompareOf({ startKey, endKey }: KeyRange, since: Revision, partitionCount: number): RangeCompare {
  const partition = partitionCount === 1 ? 0 : partitionOfRange(startKey, endKey, partitionCount);
  return { target: 'range', startKey, endKey, since, partition };
}

/** Allocates nothing for a transaction without a range. */
export function comparedRanges({ compares }: Txn): readonly RangeCompare[] {
  for (const { target } of compares) if (target === 'range') return compares.filter((each) => each.target === 'range');
  return NO_RANGES;
}

export function boundsProblem(ranges: readonly RangeCompare[]): CairnError | null {
  let bytes = 0;
  for (const range of ranges) bytes += RANGE_COMPARE.bytes(range);
  if (bytes <= MAX_BOUNDS_BYTES) return null;
  const limit = `the bounds of a transaction's ranges may have at most ${MAX_BOUNDS_BYTES} bytes together`;
  return new CairnError('too_large', `${limit}, but they have ${bytes}`);
}
