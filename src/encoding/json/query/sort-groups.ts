import { compareKeys } from './group-key.js';
import type { Group } from './group-table.js';

/** Keys of this size in all are compared in about 0.1 ms. */
const COMPARED_AT_ONCE_BYTES = 8 << 10;

/**
 * A merge sort by key that pauses with null, as `Array.sort` can't: 10,000 long keys that begin
 * alike take most of a second.
 */
export function* sortGroups(groups: readonly Group[]): Generator<null, readonly Group[]> {
  const { length } = groups;
  let from = [...groups];
  let to = [...groups];
  let bytes = 0;
  for (let width = 1; width < length; width *= 2, [from, to] = [to, from]) {
    for (let start = 0; start < length; start += 2 * width) {
      const middle = Math.min(start + width, length);
      const end = Math.min(middle + width, length);
      let left = start;
      let right = middle;
      let at = start;
      while (left < middle && right < end) {
        const a = from[left]!.key;
        const b = from[right]!.key;
        to[at++] = compareKeys(a, b) <= 0 ? from[left++]! : from[right++]!;
        bytes += a.length + b.length;
        if (bytes < COMPARED_AT_ONCE_BYTES) continue;
        bytes = 0;
        yield null;
      }
      while (left < middle) to[at++] = from[left++]!;
      while (right < end) to[at++] = from[right++]!;
    }
  }
  return from;
}
