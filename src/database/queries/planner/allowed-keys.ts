// The constraint of a filter on one field of an index, as a set of order keys. The set is a superset: it
// has the keys of all matching values, and may have other keys too.

import { compareBytes, compareRanges } from '../../../base/bytes.ts';
import { successorOfPrefix } from '../../../base/key-ranges.ts';
import { VALUE_KEYS } from '../../../encoding/json/filter/order-key.ts';

export interface AllowedKeys {
  /** The start and the exclusive end of each interval, in ascending order. */
  readonly edges: readonly Uint8Array[];
  /** Present if each interval has only one order key. */
  readonly points: readonly Uint8Array[] | null;
}

/** The smallest byte string above all strings with this prefix. An order key and a row never begin with 0xff. */
export function behind(start: Uint8Array): Uint8Array {
  return successorOfPrefix(start)!;
}

export function keysBetween(start: Uint8Array, end: Uint8Array): AllowedKeys {
  return { edges: compareBytes(start, end) < 0 ? [start, end] : [], points: null };
}

/** Sorts `keys` in place. */
export function pointKeys(keys: Uint8Array[]): AllowedKeys {
  const points = keys.sort(compareBytes).filter((key, i) => i === 0 || compareBytes(keys[i - 1]!, key) !== 0);
  const edges: Uint8Array[] = [];
  for (const point of points) edges.push(point, behind(point));
  return { edges, points };
}

export function complement({ edges }: AllowedKeys): AllowedKeys {
  return { edges: [VALUE_KEYS.start, ...edges, VALUE_KEYS.end], points: null };
}

/** Only for conditions on one value: each condition may hold for another element of an array. */
export function intersection(a: AllowedKeys, b: AllowedKeys): AllowedKeys {
  if (a.points !== null) return pointKeys(a.points.filter((point) => allows(b, point)));
  if (b.points !== null) return intersection(b, a);
  const edges: Uint8Array[] = [];
  for (const edge of [...a.edges, ...b.edges].sort(compareBytes)) {
    const isInside = edges.length % 2 === 1;
    if ((allows(a, edge) && allows(b, edge)) !== isInside) edges.push(edge);
  }
  return { edges, points: null };
}

/** Whether the set has the order key `bytes[at .. at + length)`. */
export function allows({ edges }: AllowedKeys, bytes: Uint8Array, at = 0, length: number = bytes.length): boolean {
  return countUpTo(edges, bytes, at, length) % 2 === 1;
}

/** Where the gap of the set ends in which this order key lies. Null if no allowed key follows in that direction. */
export function endOfGap({ edges }: AllowedKeys, key: Uint8Array, isBackward: boolean): Uint8Array | null {
  return edges[countUpTo(edges, key, 0, key.length) - (isBackward ? 1 : 0)] ?? null;
}

function countUpTo(edges: readonly Uint8Array[], bytes: Uint8Array, at: number, length: number): number {
  let low = 0;
  for (let high = edges.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (compareRanges(bytes, at, length, edges[middle]!, 0, edges[middle]!.length) < 0) high = middle;
    else low = middle + 1;
  }
  return low;
}
