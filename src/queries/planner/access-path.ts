// An access path is the way through one index for one query: which ranges of rows are read, in which
// direction, and which of their rows are worth a look at the value. It follows from the definition,
// the request and the order alone, so each node that reads a part derives the same one.

import { compareRanges } from '../../base/bytes.js';
import { bugPlanted } from '../../base/mutations.js';
import { MAX_INDEXED_KEY_BYTES, type Index } from '../../commands/index-rows.js';
import { conjuncts, type FilterNode } from '../../json/filter/filter.js';
import { orderKeyEnd } from '../../json/filter/order-key.js';
import type { Path } from '../../json/filter/path.js';
import type { Order } from '../rank.js';
import { allows, behind, intersection, restrictionsOf, type AllowedKeys, type Restriction } from './allowed-keys.js';

/** Each range costs a seek in every partition. A longer `$in` is read as one range. */
export const MAX_RANGES = 16;

/** What a query asks of any index. */
export interface Wanted {
  readonly prefix: Uint8Array;
  readonly restrictions: readonly Restriction[];
  /** The number of conditions that must all hold, also those that no index can use. */
  readonly conditions: number;
  /** Null if any order will do. */
  readonly order: Order | null;
}

export function wantedOf(prefix: Uint8Array, filter: FilterNode, order: Order | null): Wanted {
  return { prefix, restrictions: restrictionsOf(filter), conditions: conjuncts(filter).length, order };
}

/** The rows in [start, end). */
export interface RowRange {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  /** All its rows begin with these bytes, which hold `fixed` fields. */
  readonly head: Uint8Array;
  readonly fixed: number;
  /** For each field the order key that all wanted rows have, or null. Irregular rows have no fields. */
  readonly constants: readonly (Uint8Array | null)[];
}

/** How much of the order the rows of a range have. `partial`: some paths, but not their ties. */
export type Ordering = 'whole' | 'partial' | 'none';

export class AccessPath {
  readonly index: Index;
  readonly order: Order;
  /** For each path of the order its field, or -1. The rows of a `[]` field are in no order of values. */
  readonly orderFields: readonly number[];
  readonly ordering: Ordering;
  readonly isBackward: boolean;
  /** In the order of reading. The irregular rows come first. */
  readonly ranges: readonly RowRange[];
  /** For each field what the filter allows, or null for anything. */
  readonly allowed: readonly (AllowedKeys | null)[];
  /** The ranges have rows that `admits` refuses. */
  readonly skipsRows: boolean;
  /** The ranges may have rows of keys outside of the query's prefix. */
  readonly meetsOtherKeys: boolean;
  /** The ranges express the whole filter, so nearly all their rows match. */
  readonly isTight: boolean;
  readonly #isSorted: boolean;

  /** The prefix of the query must begin with that of the index. */
  constructor(index: Index, { prefix, restrictions, conditions, order }: Wanted) {
    const used = index.paths.map((path, field) => restrictionsFor(restrictions, path, field === index.arrayField));
    const allowed = used.map((each) => (each.length === 0 ? null : each.map(({ keys }) => keys).reduce(intersection)));
    const { ranges, fixed } = regularRanges(index, allowed, prefix);
    const isConstant = allowed.map((keys, field) => field < fixed || keys?.points?.length === 1);
    this.index = index;
    this.#isSorted = order !== null && order.length > 0;
    this.allowed = allowed;
    this.order = order ?? ownOrder(index, allowed, fixed);
    this.orderFields = this.order.map(({ path }) => fieldOf(index, path));
    const leading = this.orderFields.findIndex((field) => isConstant[field] !== true);
    this.isBackward = this.order.at(leading)?.isDescending === true;
    this.ordering = orderingOf(this, isConstant);
    if (this.isBackward) ranges.reverse();
    this.ranges = bugPlanted('query-irregular-rows-skipped') ? ranges : [irregularRange(index, prefix), ...ranges];
    this.skipsRows = allowed.some((keys, field) => keys !== null && field >= fixed + (keys.points === null ? 1 : 0));
    const isNarrowed = fixed === allowed.length && prefix.length <= MAX_INDEXED_KEY_BYTES;
    this.meetsOtherKeys = prefix.length > index.prefix.length && !isNarrowed;
    this.isTight = !this.skipsRows && used.reduce((sum, each) => sum + each.length, 0) === conditions;
  }

  /** Why the index is of no use, or null. */
  get misfit(): string | null {
    const { paths, arrayField, definition } = this.index;
    if (arrayField >= 0 && this.allowed[arrayField] === null) {
      const name = JSON.stringify(paths[arrayField]!.text);
      return `it has a row for each element of ${name}, so the filter must fix ${name} by $eq, $in or $all`;
    }
    if (this.allowed[0] !== null || (this.#isSorted && this.ordering !== 'none')) return null;
    const first = JSON.stringify(definition.fields[0]);
    const reason = `the filter has no equality or range on its first field ${first} outside of $or`;
    return this.#isSorted ? `${reason}, and the sort does not begin with that field` : reason;
  }

  /** Whether the filter allows each field of the regular row that begins at `start`. */
  admits(row: Uint8Array, start: number): boolean {
    let at = start + this.index.regularStart.length;
    for (const keys of this.allowed) {
      const end = orderKeyEnd(row, at);
      if (keys !== null && !allows(keys, row, at, end - at)) return false;
      at = end;
    }
    return true;
  }

  /** Whether a range has the row `bytes[at .. at + length)`. */
  reaches(bytes: Uint8Array, at: number, length: number): boolean {
    return this.ranges.some(
      ({ start, end }) =>
        compareRanges(bytes, at, length, start, 0, start.length) >= 0 &&
        compareRanges(bytes, at, length, end, 0, end.length) < 0,
    );
  }
}

export function joined(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(parts.reduce((length, part) => length + part.length, 0));
  let at = 0;
  for (const part of parts) for (let i = 0; i < part.length; i++) bytes[at++] = part[i]!;
  return bytes;
}

/** The conditions on a `[]` field may hold for different elements, so only the narrowest counts. */
function restrictionsFor(restrictions: readonly Restriction[], { canonical }: Path, isArray: boolean): Restriction[] {
  const own = restrictions.filter(({ path, isEquality }) => path.canonical === canonical && (isEquality || !isArray));
  return isArray ? own.sort((a, b) => a.keys.points!.length - b.keys.points!.length).slice(0, 1) : own;
}

/** A range for each combination of the leading equalities. The next field narrows each of them. */
function regularRanges(
  index: Index,
  allowed: readonly (AllowedKeys | null)[],
  prefix: Uint8Array,
): { readonly ranges: RowRange[]; readonly fixed: number } {
  let combinations: Uint8Array[][] = [[]];
  let fixed = 0;
  for (const keys of allowed) {
    const points = keys?.points ?? null;
    if (points === null || combinations.length * points.length > MAX_RANGES) break;
    const longer: Uint8Array[][] = [];
    for (const combination of combinations) for (const point of points) longer.push([...combination, point]);
    combinations = longer;
    fixed++;
  }
  const later = allowed.slice(fixed).map((keys) => (keys?.points?.length === 1 ? keys.points[0]! : null));
  const next = allowed[fixed] ?? null;
  const ranges = combinations.map((combination): RowRange => {
    const head = joined([index.regularStart, ...combination]);
    const constants = [...combination, ...later];
    if (next !== null)
      return { start: joined([head, next.start]), end: joined([head, next.end]), head, fixed, constants };
    const start = later.length === 0 ? withKey(head, prefix) : head;
    return { start, end: behind(start), head, fixed, constants };
  });
  return { ranges, fixed };
}

function irregularRange({ irregularStart: head }: Index, prefix: Uint8Array): RowRange {
  const start = withKey(head, prefix);
  return { start, end: behind(start), head, fixed: 0, constants: [] };
}

/** A row has only so much of its key. */
export function withKey(head: Uint8Array, key: Uint8Array): Uint8Array {
  return joined([head, key.length <= MAX_INDEXED_KEY_BYTES ? key : key.subarray(0, MAX_INDEXED_KEY_BYTES)]);
}

function fieldOf({ paths, arrayField }: Index, { canonical }: Path): number {
  return paths.findIndex((path, field) => path.canonical === canonical && field !== arrayField);
}

/** The order in which the rows lie, in terms of `sort`, so that any other plan can go on in it. */
function ownOrder({ paths, arrayField }: Index, allowed: readonly (AllowedKeys | null)[], fixed: number): Order {
  const varies = (field: number): boolean => allowed[field]?.points?.length !== 1;
  const end = arrayField >= fixed && varies(arrayField) ? arrayField : paths.length;
  return paths
    .filter((_, field) => field < end && field !== arrayField && varies(field))
    .map((path) => ({ path, isDescending: false }));
}

function orderingOf({ order, orderFields, isBackward }: AccessPath, isConstant: readonly boolean[]): Ordering {
  let next = isConstant.indexOf(false);
  let least: Ordering = 'none';
  for (const [i, field] of orderFields.entries()) {
    if (isConstant[field] === true) continue;
    if (field < 0 || field !== next || order[i]!.isDescending !== isBackward) return least;
    least = 'partial';
    next = isConstant.indexOf(false, field + 1);
  }
  return next < 0 && (order.at(-1)?.isDescending ?? false) === isBackward ? 'whole' : least;
}
