// A group that is second on every node can be first overall. So `sort` and `limit` never apply to partial results: only
// the node that received the aggregate orders the groups, after it has merged them all.

import { byText, compareGroupKeys } from './group-key.ts';
import type { Group } from './group-table.ts';
import type { GroupOrder, GroupSort } from './request.ts';
import type { Results } from './results.ts';

/** Keys of this size in all are compared in about 0.1 ms. */
const COMPARED_AT_ONCE_BYTES = 8 << 10;

/** Returns the groups of the response, in order. It yields null to let the caller pause. */
export function* orderGroups(
  groups: readonly Group[],
  { sort = [], limit = groups.length }: GroupOrder,
  results: Results,
): Generator<null, readonly Group[]> {
  if (sort.length === 0) return yield* firstByKey(groups, 0, limit);
  const ranked: { readonly key: Uint8Array; readonly group: Group }[] = [];
  for (const group of groups) {
    // The sort values precede the group's own key, so that ties are in the order of `by`.
    const values = sort.map((column) => `${columnJson(group, column, results)}\n`).join('');
    ranked.push({ key: Buffer.concat([Buffer.from(values), group.key]), group });
    yield null;
  }
  const descending = sort.reduce((bits, { isDescending }, i) => (isDescending ? bits | (1 << i) : bits), 0);
  return (yield* firstByKey(ranked, descending, limit)).map(({ group }) => group);
}

function columnJson({ key, count, measures }: Group, { member, position }: GroupSort, results: Results): string {
  if (member === 'count') return String(count);
  return member === 'by' ? byText(key, position) : results.jsonAt(position, measures);
}

/**
 * A merge sort that keeps only the first `limit` items of each run. Unlike `Array.sort` it can pause, which matters
 * because 10,000 long keys that begin alike take most of a second.
 */
function* firstByKey<T extends { readonly key: Uint8Array }>(
  items: readonly T[],
  descending: number,
  limit: number,
): Generator<null, readonly T[]> {
  const { length } = items;
  let from = [...items];
  let to = [...items];
  let bytes = 0;
  for (let width = 1; width < length; width *= 2, [from, to] = [to, from]) {
    for (let start = 0; start < length; start += 2 * width) {
      const middle = Math.min(start + width, length);
      const end = Math.min(middle + width, length);
      const keptEnd = Math.min(start + limit, end);
      let left = start;
      let right = middle;
      let at = start;
      while (at < keptEnd && left < middle && right < end) {
        const a = from[left]!.key;
        const b = from[right]!.key;
        to[at++] = compareGroupKeys(a, b, descending) <= 0 ? from[left++]! : from[right++]!;
        bytes += a.length + b.length;
        if (bytes < COMPARED_AT_ONCE_BYTES) continue;
        bytes = 0;
        yield null;
      }
      while (at < keptEnd) to[at++] = left < middle ? from[left++]! : from[right++]!;
    }
  }
  from.length = Math.min(limit, length);
  return from;
}
