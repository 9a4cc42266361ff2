// The constraint of a filter on one field of an index, as a set of order keys. The set is a superset: it
// has the keys of all matching values, and may have other keys too.

import { compareBytes, compareRanges } from '../../../base/bytes.ts';
import { successorOfPrefix } from '../../../base/key-ranges.ts';
import {
  conjuncts,
  isContainer,
  operandsOf,
  operandTime,
  type Comparison,
  type FilterNode,
  type Operand,
} from '../../../encoding/json/filter/filter.ts';
import { respelledInUtc } from '../../../encoding/json/filter/foreign-time.ts';
import { isCut, NULL_KEY, NUMBER_KEYS, operandKey, STRING_KEYS } from '../../../encoding/json/filter/order-key.ts';
import type { Path } from '../../../encoding/json/filter/path.ts';
import { PLAIN_SPELLING, SECONDS_BYTES } from '../../../encoding/json/filter/time.ts';
import { dividesTimes, edgeOfSpelling, type TextBound } from './text-bounds.ts';

/** The order keys in [start, end). With `points` only those, which are distinct and ascending. */
export interface AllowedKeys {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  readonly points: readonly Uint8Array[] | null;
}

/** A condition outside of `$or` that an index can use. */
export interface Restriction {
  readonly path: Path;
  readonly keys: AllowedKeys;
  /** It is `$eq`, `$in` or a part of `$all`, so it names an element if the value is an array. */
  readonly isEquality: boolean;
  /** False if no matching value is a time in another spelling than the plain one. */
  readonly mayBeDisplaced: boolean;
  /** Present if the condition compares the text of times. `keys` then holds only for the plain spelling. */
  readonly textBound?: TextBound;
}

const NO_KEYS: AllowedKeys = { start: NULL_KEY, end: NULL_KEY, points: [] };
const NO_RANGE: AllowedKeys = { ...NO_KEYS, points: null };
/** Matches the bounds that continue where the text of a plain time and its order key may differ. */
const BEYOND_SECONDS = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d./s;

/** `ordersTimes` is that of the request, and of the indexes that may serve it. */
export function restrictionsOf(filter: FilterNode, ordersTimes: boolean): Restriction[] {
  return conjuncts(filter)
    .map((node) => restrictionOf(node, ordersTimes))
    .filter((each) => each !== null);
}

function restrictionOf(node: FilterNode, ordersTimes: boolean): Restriction | null {
  switch (node.op) {
    case '$eq':
    case '$in': {
      const operands = operandsOf(node);
      // All containers have the same order key, and an array that matches as a whole has none.
      if (operands.some(isContainer)) return null;
      const keys = pointKeys(distinct(operands.map((operand) => operandKey(operand, ordersTimes))));
      const mayBeDisplaced = operands.some(
        (each) => (operandTime(each)?.spelling ?? PLAIN_SPELLING) !== PLAIN_SPELLING,
      );
      return { path: node.path, keys, isEquality: true, mayBeDisplaced };
    }
    case '$gt':
    case '$gte':
    case '$lt':
    case '$lte':
      return { path: node.path, isEquality: false, ...rangeOf(node.op, node.operand, ordersTimes) };
    case '$not':
      if (node.child.op !== '$exists') return null;
      return { path: node.child.path, keys: pointKeys([NULL_KEY]), isEquality: false, mayBeDisplaced: false };
    default:
      return null;
  }
}

function rangeOf(
  op: Exclude<Comparison, '$eq'>,
  operand: Operand,
  ordersTimes: boolean,
): Omit<Restriction, 'path' | 'isEquality'> {
  const keys = comparedKeys(op, operand, ordersTimes);
  if (typeof operand !== 'string') return { keys, mayBeDisplaced: false };
  if (!ordersTimes || !dividesTimes(operand) || operandTime(operand) !== null) return { keys, mayBeDisplaced: true };
  const textBound = { text: operand, isLower: op === '$gt' || op === '$gte' };
  const respelled = respelledInUtc(operand);
  if (respelled !== null) {
    // Times meet this bound at its instant, and other strings at its text.
    const both = [keys, comparedKeys(op, respelled, true)].sort(
      (a, b) => compareBytes(a.start, b.start) || compareBytes(b.end, a.end),
    );
    return { keys: both[0]!, mayBeDisplaced: true };
  }
  if (!BEYOND_SECONDS.test(operand)) return { keys, mayBeDisplaced: true, textBound };
  const second = operandKey(operand.slice(0, SECONDS_BYTES), true).subarray(0, -1);
  return {
    keys: stringsBeside(textBound, textBound.isLower ? second : behind(second)),
    mayBeDisplaced: true,
    textBound,
  };
}

function stringsBeside({ isLower }: TextBound, edge: Uint8Array): AllowedKeys {
  return { start: isLower ? edge : STRING_KEYS.start, end: isLower ? STRING_KEYS.end : edge, points: null };
}

/**
 * What the restrictions of one field allow among the values of one spelling, or null for anything. Whether the result has
 * points is the same for all spellings. Unless it `isExact`, the text bounds exclude some of the allowed values.
 */
export function allowedBy(
  restrictions: readonly Restriction[],
  spelling: number,
): { readonly keys: AllowedKeys | null; readonly isExact: boolean } {
  let keys: AllowedKeys | null = null;
  for (const each of restrictions)
    if (each.textBound === undefined) keys = keys ? intersection(keys, each.keys) : each.keys;
  let isExact = true;
  for (const { textBound, keys: plainKeys } of restrictions) {
    if (textBound === undefined) continue;
    if (keys?.points) return { keys, isExact: false };
    const edge = spelling === PLAIN_SPELLING ? null : edgeOfSpelling(textBound, spelling);
    const own = edge === null ? plainKeys : stringsBeside(textBound, edge.key);
    const both: AllowedKeys = keys ? intersection(keys, own) : own;
    keys = both.points === null ? both : NO_RANGE;
    isExact &&= edge?.isExact ?? !BEYOND_SECONDS.test(textBound.text);
  }
  return { keys, isExact };
}

/** The smallest byte string above all strings with this prefix. An order key and a row never begin with 0xff. */
export function behind(start: Uint8Array): Uint8Array {
  return successorOfPrefix(start)!;
}

function distinct(keys: Uint8Array[]): Uint8Array[] {
  return keys.sort(compareBytes).filter((key, i) => i === 0 || compareBytes(keys[i - 1]!, key) !== 0);
}

function pointKeys(points: readonly Uint8Array[]): AllowedKeys {
  return points.length === 0 ? NO_KEYS : { start: points[0]!, end: behind(points.at(-1)!), points };
}

function comparedKeys(op: Exclude<Comparison, '$eq'>, operand: Operand, ordersTimes: boolean): AllowedKeys {
  const key = operandKey(operand, ordersTimes);
  const { start, end } = typeof operand === 'string' ? STRING_KEYS : NUMBER_KEYS;
  // Values on both sides of a long operand share its key.
  const isIncluded = op === '$gte' || op === '$lte' || isCut(key);
  if (op === '$gt' || op === '$gte') return { start: isIncluded ? key : behind(key), end, points: null };
  return { start, end: isIncluded ? behind(key) : key, points: null };
}

/** Only for a field with one value: each condition may hold for another element of an array. */
function intersection(a: AllowedKeys, b: AllowedKeys): AllowedKeys {
  if (a.points !== null) return pointKeys(a.points.filter((point) => allows(b, point, 0, point.length)));
  if (b.points !== null) return intersection(b, a);
  const start = compareBytes(a.start, b.start) < 0 ? b.start : a.start;
  const end = compareBytes(a.end, b.end) < 0 ? a.end : b.end;
  return compareBytes(start, end) < 0 ? { start, end, points: null } : NO_KEYS;
}

/** Whether the set has the order key `bytes[at .. at + length)`. */
export function allows({ start, end, points }: AllowedKeys, bytes: Uint8Array, at: number, length: number): boolean {
  if (points === null) {
    return (
      compareRanges(bytes, at, length, start, 0, start.length) >= 0 &&
      compareRanges(bytes, at, length, end, 0, end.length) < 0
    );
  }
  const point = points[countBelow(points, bytes, at, length)];
  return point !== undefined && compareRanges(bytes, at, length, point, 0, point.length) === 0;
}

/** Where the gap of the set ends in which this order key lies. Null if no allowed key follows in that direction. */
export function endOfGap({ start, end, points }: AllowedKeys, key: Uint8Array, isBackward: boolean): Uint8Array | null {
  if (compareBytes(key, start) < 0) return isBackward ? null : start;
  if (points === null || compareBytes(key, end) >= 0) return isBackward ? end : null;
  const next = countBelow(points, key, 0, key.length);
  return isBackward ? behind(points[next - 1]!) : points[next]!;
}

function countBelow(points: readonly Uint8Array[], bytes: Uint8Array, at: number, length: number): number {
  let low = 0;
  for (let high = points.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (compareRanges(bytes, at, length, points[middle]!, 0, points[middle]!.length) <= 0) high = middle;
    else low = middle + 1;
  }
  return low;
}
