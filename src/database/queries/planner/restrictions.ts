// Finds the conditions of a filter that an index can use, and the order keys that each of them allows. A request that
// `ordersTimes` runs only on nodes of cluster version 22. Earlier nodes use only comparisons and `"$exists":false`, so any
// other request must not get further restrictions.

import { compareBytes } from '../../../base/bytes.ts';
import {
  allOf,
  conjuncts,
  isContainer,
  operandsOf,
  operandText,
  operandTime,
  type Comparison,
  type Condition,
  type FilterNode,
  type Operand,
} from '../../../encoding/json/filter/filter.ts';
import { respelledInUtc } from '../../../encoding/json/filter/foreign-time.ts';
import {
  isCut,
  MAX_ORDERED_LENGTH,
  NULL_KEY,
  NUMBER_KEYS,
  operandKey,
  STRING_KEYS,
} from '../../../encoding/json/filter/order-key.ts';
import { joinedPath, positionOfStep, type Path } from '../../../encoding/json/filter/path.ts';
import { prefixOfPattern } from '../../../encoding/json/filter/pattern-prefix.ts';
import { PLAIN_SPELLING, SECONDS_BYTES } from '../../../encoding/json/filter/time.ts';
import type { Index } from '../../commands/index-rows.ts';
import { allows, behind, complement, intersection, keysBetween, pointKeys, type AllowedKeys } from './allowed-keys.ts';
import { boundsOfPrefix, dividesTimes, edgeOfSpelling, type TextBound } from './text-bounds.ts';

/** A condition outside of `$or` that an index can use. */
export interface Restriction {
  readonly path: Path;
  readonly keys: AllowedKeys;
  /** If the value is an array, an equality or a range holds for some element. A negation says nothing about elements. */
  readonly kind: 'equality' | 'range' | 'negation';
  /** False if no matching value is a time in another spelling than the plain one. */
  readonly mayBeDisplaced: boolean;
  /** Present if the condition compares the text of times. `keys` then holds only for the plain spelling. */
  readonly textBounds?: readonly TextBound[];
  /** True if the restriction expresses only a part of its conjunct of the filter. */
  readonly isPartial?: boolean;
  /** The innermost `$elemMatch` around the condition, and the number of steps from its element to the value. */
  readonly within?: { readonly node: FilterNode; readonly steps: number };
}

/** A character has at most 3 bytes. So no other value has the order key of an operand with a shorter text. */
const MAX_EXACT_CHARACTERS = MAX_ORDERED_LENGTH / 3;
/** Matches the bounds that continue where the text of a plain time and its order key may differ. */
const BEYOND_SECONDS = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d./s;

/** `ordersTimes` is that of the request, and of the indexes that may serve it. */
export function restrictionsOf(filter: FilterNode, ordersTimes: boolean): Restriction[] {
  const restrictions: Restriction[] = [];
  for (const node of conjuncts(filter)) {
    const own = restrictionOf(node, ordersTimes);
    if (own !== null) restrictions.push(own);
    else if (node.op === '$elemMatch' && ordersTimes) restrictions.push(...restrictionsWithin(node));
  }
  return restrictions;
}

/** True for conditions such as `$ne`, which most values usually meet. */
export function isExclusion({ kind, keys }: Restriction): boolean {
  return kind === 'negation' && keys.points === null;
}

function restrictionOf(node: FilterNode, ordersTimes: boolean): Restriction | null {
  switch (node.op) {
    case '$eq':
    case '$in': {
      const operands = operandsOf(node);
      // All containers have the same order key, and an array that matches as a whole has none.
      if (operands.some(isContainer)) return null;
      const keys = pointKeys(operands.map((operand) => operandKey(operand, ordersTimes)));
      const mayBeDisplaced = operands.some(
        (each) => (operandTime(each)?.spelling ?? PLAIN_SPELLING) !== PLAIN_SPELLING,
      );
      return { path: node.path, keys, kind: 'equality', mayBeDisplaced };
    }
    case '$gt':
    case '$gte':
    case '$lt':
    case '$lte':
      return { path: node.path, kind: 'range', ...rangeOf(node.op, node.operand, ordersTimes) };
    case '$regex':
      return ordersTimes ? restrictionOfPattern(node.path, node.pattern) : null;
    case '$not':
      if (node.child.op === '$exists')
        return { path: node.child.path, keys: pointKeys([NULL_KEY]), kind: 'negation', mayBeDisplaced: false };
      return ordersTimes ? exclusionOf(node.child) : null;
    default:
      return null;
  }
}

/** An order key can be excluded only if all values with that key meet the condition. */
function exclusionOf(condition: FilterNode): Restriction | null {
  const own = condition.op === '$not' ? null : restrictionOf(condition, true);
  if (own === null || own.textBounds !== undefined || !isDecidedByKey(condition)) return null;
  return { path: own.path, keys: complement(own.keys), kind: 'negation', mayBeDisplaced: true };
}

/** Whether each value with a regular row that an access path admits matches. */
export function rowsDecide(
  { index, admitsOneRow, isTight }: { index: Index; admitsOneRow: boolean; isTight: boolean },
  filter: FilterNode,
): boolean {
  // A row shows only one element, so the filter may ask a `[]` field for nothing but that element.
  if (index.arrayField >= 0 && !(index.ordersTimes && admitsOneRow && isTight)) return false;
  return conjuncts(filter).every((condition) => isDecidedBy(index, condition));
}

/** Whether the fields of a row decide the condition. */
function isDecidedBy({ paths, ordersTimes }: Index, condition: FilterNode): boolean {
  const tested = condition.op === '$not' ? condition.child : condition;
  // The access path of a text index uses neither negations nor patterns.
  if (!('path' in tested) || (!ordersTimes && (condition.op === '$not' || condition.op === '$regex'))) return false;
  return paths.some(({ canonical }) => canonical === tested.path.canonical) && isDecidedByKey(condition);
}

/**
 * Whether the order key of a single value, together with its spelling, decides a condition that has a restriction.
 * `"$exists":false` is not among these, as a missing field has the order key of null.
 */
function isDecidedByKey(condition: FilterNode): boolean {
  switch (condition.op) {
    case '$gt':
    case '$gte':
    case '$lt':
    case '$lte':
      // A foreign bound has one place among times, and another among other strings.
      if (typeof condition.operand === 'string' && respelledInUtc(condition.operand) !== null) return false;
      return isShort(condition.operand);
    case '$eq':
    case '$in':
      // The other spellings of a time have the same order key.
      return operandsOf(condition).every((each) => isShort(each) && !operandTime(each));
    case '$regex': {
      const prefix = prefixOfPattern(condition.pattern);
      return prefix?.isSufficient === true && isShort(prefix.text) && !dividesTimes(prefix.text);
    }
    case '$not':
      return exclusionOf(condition.child) !== null;
    default:
      return false;
  }
}

function isShort(operand: Operand): boolean {
  return !isContainer(operand) && operandText(operand).length < MAX_EXACT_CHARACTERS;
}

function restrictionOfPattern(path: Path, pattern: string): Restriction | null {
  const prefix = prefixOfPattern(pattern);
  if (prefix === null) return null;
  const times = boundsOfPrefix(prefix.text);
  const start = operandKey(times?.[0].text ?? prefix.text, false).subarray(0, -1);
  const keys = keysBetween(start, behind(start));
  const isPartial = !prefix.isSufficient;
  return { path, keys, kind: 'range', isPartial, mayBeDisplaced: times !== null, ...(times && { textBounds: times }) };
}

/** A condition on an element also holds for some value at the path that leads through the array. */
function restrictionsWithin(node: Extract<Condition, { op: '$elemMatch' }>): Restriction[] {
  const hasRows = ({ path: { steps }, keys, kind, within }: Restriction): boolean => {
    if (kind === 'negation') return false;
    // An index has no rows for the elements of an element.
    if (node.of === 'values') return within === undefined;
    // A position is one in the element. An element that is an array lacks every name, but has no row for null.
    return steps.length > 0 && positionOfStep(steps[0]!) === null && !allows(keys, NULL_KEY);
  };
  return restrictionsOf(allOf(conjuncts(node.filter).map(asList)), true)
    .filter(hasRows)
    .map((each) => ({
      ...each,
      path: joinedPath(node.path, each.path),
      isPartial: each.isPartial === true || conjuncts(node.filter).length > 1,
      within: each.within ?? { node, steps: each.path.steps.length },
    }));
}

/** Turns an `$or` of equalities on one path into an `$in`, because no union reaches into an `$elemMatch`. */
function asList(node: FilterNode): FilterNode {
  if (node.op !== '$or') return node;
  const [first, ...others] = node.children.filter((each): each is Condition => each.op === '$eq' || each.op === '$in');
  const alike = others.filter(({ path }) => path.canonical === first!.path.canonical);
  if (first === undefined || alike.length + 1 < node.children.length) return node;
  return { op: '$in', path: first.path, operands: [first, ...alike].flatMap(operandsOf) };
}

function rangeOf(
  op: Exclude<Comparison, '$eq'>,
  operand: Operand,
  ordersTimes: boolean,
): Omit<Restriction, 'path' | 'kind'> {
  const keys = comparedKeys(op, operand, ordersTimes);
  if (typeof operand !== 'string') return { keys, mayBeDisplaced: false };
  if (!ordersTimes || !dividesTimes(operand) || operandTime(operand) !== null) return { keys, mayBeDisplaced: true };
  const bound = { text: operand, isLower: op === '$gt' || op === '$gte' };
  const respelled = respelledInUtc(operand);
  if (respelled !== null) {
    // Times meet this bound at its instant, and other strings at its text.
    const edges = [...keys.edges, ...comparedKeys(op, respelled, true).edges].sort(compareBytes);
    return { keys: keysBetween(edges[0]!, edges.at(-1)!), mayBeDisplaced: true };
  }
  if (!BEYOND_SECONDS.test(operand)) return { keys, mayBeDisplaced: true, textBounds: [bound] };
  const second = operandKey(operand.slice(0, SECONDS_BYTES), true).subarray(0, -1);
  const edge = bound.isLower ? second : behind(second);
  return { keys: stringsBeside(bound, edge), mayBeDisplaced: true, textBounds: [bound] };
}

function comparedKeys(op: Exclude<Comparison, '$eq'>, operand: Operand, ordersTimes: boolean): AllowedKeys {
  const key = operandKey(operand, ordersTimes);
  const { start, end } = typeof operand === 'string' ? STRING_KEYS : NUMBER_KEYS;
  // Values on both sides of a long operand share its key.
  const isIncluded = op === '$gte' || op === '$lte' || isCut(key);
  if (op === '$gt' || op === '$gte') return keysBetween(isIncluded ? key : behind(key), end);
  return keysBetween(start, isIncluded ? behind(key) : key);
}

function stringsBeside({ isLower }: TextBound, edge: Uint8Array): AllowedKeys {
  return isLower ? keysBetween(edge, STRING_KEYS.end) : keysBetween(STRING_KEYS.start, edge);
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
    if (each.textBounds === undefined) keys = keys ? intersection(keys, each.keys) : each.keys;
  // Earlier nodes number the ranges of a path in the same way: contradicting bounds have no range.
  if (keys?.edges.length === 0) keys = pointKeys([]);
  let isExact = true;
  for (const { textBounds = [], keys: plainKeys } of restrictions) {
    for (const bound of textBounds) {
      if (keys?.points) return { keys, isExact: false };
      const edge = spelling === PLAIN_SPELLING ? null : edgeOfSpelling(bound, spelling);
      const own = edge === null ? plainKeys : stringsBeside(bound, edge.key);
      keys = keys ? intersection(keys, own) : own;
      isExact &&= edge?.isExact ?? !BEYOND_SECONDS.test(bound.text);
    }
  }
  return { keys, isExact };
}
