// A page of a query needs only the items between two *ranks* (positions in the sort order): its cursor, and the last
// item once the page is full. An index scan needs row keys as its bounds. This file converts a rank to such a row key,
// an *edge*. If the index covers only a part of the sort order, or only the beginning of a long value, some rows tie with
// the rank. The scan always includes these rows, because only their values determine their order.

import { compareBytes } from '../../../base/bytes.ts';
import { immediateSuccessor } from '../../../base/key-ranges.ts';
import { MAX_INDEXED_KEY_BYTES } from '../../commands/index-rows.ts';
import { ascendingKey, isCut } from '../../../encoding/json/filter/order-key.ts';
import { joined, withKey, type AccessPath, type RowRange } from '../planner/access-path.ts';
import { behind } from '../planner/allowed-keys.ts';
import { keyDirectionOf, type Rank } from '../rank.ts';

/** The index rows in [start, end) rank on this `side` of a rank. All other rows are in the order of the scan. */
interface Zone {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  readonly side: 'before' | 'behind' | 'unknown' | 'same';
}

export interface Progress {
  /** The edge up to which the range has already been read. */
  readonly from: Uint8Array | null;
  readonly after: Rank | null;
  readonly bound: Rank | null;
}

/** Returns the rows that may still belong to the page. If there are none, the end may be below the start. */
export function rowsLeft(
  path: AccessPath,
  range: RowRange,
  { from, after, bound }: Progress,
): { startKey: Uint8Array; endKey: Uint8Array } {
  const firsts = [from, after === null ? null : edgeBehind(path, range, after)];
  const lasts = [bound === null ? null : edgeBefore(path, range, bound)];
  let { start: startKey, end: endKey } = range;
  for (const edge of path.isBackward ? lasts : firsts)
    if (edge !== null && compareBytes(edge, startKey) > 0) startKey = edge;
  for (const edge of path.isBackward ? firsts : lasts)
    if (edge !== null && compareBytes(edge, endKey) < 0) endKey = edge;
  return { startKey, endKey };
}

/** No row that the scan reads before this edge belongs to an item after `rank`. */
function edgeBehind(path: AccessPath, range: RowRange, rank: Rank): Uint8Array {
  const { start, end, side } = zoneOf(path, range, rank);
  return (side === 'before' || side === 'same') === path.isBackward ? start : end;
}

/** No row that the scan reads after this edge belongs to an item before `rank`. */
export function edgeBefore(path: AccessPath, range: RowRange, rank: Rank): Uint8Array {
  const { start, end, side } = zoneOf(path, range, rank);
  return (side === 'behind' || side === 'same') === path.isBackward ? end : start;
}

function zoneOf(
  { order, orderFields, isBackward }: AccessPath,
  { head, fixed, constants, isSpelled }: RowRange,
  rank: Rank,
): Zone {
  if (isSpelled) return zoneUnder(head, 'unknown');
  const parts = [head];
  let next = fixed;
  const passConstants = (): void => {
    for (; next < constants.length && constants[next] !== null; next++) parts.push(constants[next]!);
  };
  passConstants();
  let at = 0;
  for (const [i, { isDescending, isExact }] of order.entries()) {
    const field = orderFields[i]!;
    const key = ascendingKey(rank.fields, at, isDescending);
    const constant = constants[field] ?? null;
    at += key.length;
    if (constant !== null) {
      const difference = compareBytes(constant, key);
      if (difference !== 0) return zoneUnder(joined(parts), difference < 0 === isDescending ? 'behind' : 'before');
    } else if (field === next && next < constants.length && isDescending === isBackward) {
      parts.push(key);
      next++;
      passConstants();
    } else return zoneUnder(joined(parts), 'unknown');
    if (isExact === true && isCut(key)) return zoneUnder(joined(parts), 'unknown');
  }
  if (next < constants.length || keyDirectionOf(order) < 0 !== isBackward) return zoneUnder(joined(parts), 'unknown');
  const row = withKey(joined(parts), rank.key);
  if (rank.key.length > MAX_INDEXED_KEY_BYTES) return zoneUnder(row, 'unknown');
  return { start: row, end: immediateSuccessor(row), side: 'same' };
}

function zoneUnder(stem: Uint8Array, side: Zone['side']): Zone {
  return { start: stem, end: behind(stem), side };
}
