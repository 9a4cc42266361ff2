// An access path describes how one query uses one index: which ranges of rows are read, in which direction,
// and for which rows the value is fetched. It depends only on the definition, the request and the plan, so
// every node derives the same access path.
//
// Values with times in another spelling than the plain one have displaced rows, which a query reads beside the regular
// rows. A query that compares the text of times reads the spelled rows instead, with other bounds for each spelling.

import { copyBytes, equalRanges } from '../../../base/bytes.ts';
import { isSpelledRow, MAX_INDEXED_KEY_BYTES, SPELLING_BYTES, type Index } from '../../commands/index-rows.ts';
import { conjuncts } from '../../../encoding/json/filter/filter.ts';
import { NULL_KEY, orderKeyEnd } from '../../../encoding/json/filter/order-key.ts';
import type { Path, PathStep } from '../../../encoding/json/filter/path.ts';
import { PLAIN_SPELLING } from '../../../encoding/json/filter/time.ts';
import { arrayIndex } from '../../../encoding/json/pointer.ts';
import type { AggregateRequest, AnyRequest } from '../../../encoding/json/query/request.ts';
import { DISPLACED_ROW, INDEX_HEADER_BYTES, REGULAR_ROW } from '../../../storage/lsm/table/index-prefixes.ts';
import { RowFields } from '../index-reads/row-fields.ts';
import type { Order } from '../rank.ts';
import { allows, behind, endOfGap, type AllowedKeys } from './allowed-keys.ts';
import { elementChoices } from './element-choices.ts';
import { allowedBy, restrictionsOf, type Restriction } from './restrictions.ts';

/** A range can cost a seek in any partition. A longer `$in` is one range, with a subrange for each value. */
export const MAX_RANGES = 16;

/** What a query asks of any index. */
export interface Wanted {
  readonly prefix: Uint8Array;
  readonly restrictions: readonly Restriction[];
  /** The number of conditions that must all hold, also those that no index can use. */
  readonly conditions: number;
  /** Null if any order will do. */
  readonly order: Order | null;
  /** Null for a query, and for a branch of a union. */
  readonly aggregate: AggregateRequest | null;
}

export function wantedOf(prefix: Uint8Array, request: AnyRequest, order: Order | null): Wanted {
  const { filter, ordersTimes } = request;
  return {
    prefix,
    restrictions: restrictionsOf(filter, ordersTimes === true),
    conditions: conjuncts(filter).length,
    order,
    aggregate: request.kind === 'aggregate' ? request : null,
  };
}

/** Whether the index reads and orders values as the request does. */
export function agreesWith(index: Index, { ordersTimes }: AnyRequest): boolean {
  if (index.ordersTimes || ordersTimes) return index.ordersTimes === ordersTimes;
  // A text index lacks the elements that a numeral in its `[]` field selects.
  const isNumeral = (step: PathStep): boolean => typeof step === 'string' && arrayIndex(step) !== null;
  return index.paths[index.arrayField]?.steps.some(isNumeral) !== true;
}

/** The rows in [start, end). */
export interface RowRange {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  /** All its rows begin with these bytes, which hold `fixed` fields. */
  readonly head: Uint8Array;
  readonly fixed: number;
  /** The longest part of `head` that the filters of tables contain. See `ScanRange.indexPrefix`. */
  readonly indexPrefix: Uint8Array | undefined;
  /** For each field the order key that all wanted rows have, or null. Irregular rows have no fields. */
  readonly constants: readonly (Uint8Array | null)[];
  /** True for the range of all spelled rows. Only the subranges of each spelling are in the order of the fields. */
  readonly isSpelled?: true;
}

/** The rows of one kind, or the spelled rows of one spelling of the fields. */
interface Section {
  /** The fields of its rows follow these bytes. */
  readonly header: Uint8Array;
  readonly allowed: readonly (AllowedKeys | null)[];
  /** False if a text bound excludes some of the allowed rows. */
  readonly isExact: boolean;
}

/** How far the rows of a range are already in the query's order. `partial`: by the leading paths only. */
export type Ordering = 'whole' | 'partial' | 'none';

export class AccessPath {
  readonly index: Index;
  /** Which of the `elementChoices` restricts the `[]` field. */
  readonly choice: number;
  readonly order: Order;
  /** For each path of the order, its field in the index or -1. A `[]` field cannot provide an order. */
  readonly orderFields: readonly number[];
  readonly ordering: Ordering;
  readonly isBackward: boolean;
  /** In the order of reading. The irregular rows come first. */
  readonly ranges: readonly RowRange[];
  /** For each field what the filter allows in regular rows, or null for anything. */
  readonly allowed: readonly (AllowedKeys | null)[];
  /** The ranges have rows that `admits` refuses. */
  readonly skipsRows: boolean;
  /** The ranges may have rows of keys outside of the query's prefix. */
  readonly meetsOtherKeys: boolean;
  /** The ranges and subranges express the whole filter, so nearly all their rows match. */
  readonly isTight: boolean;
  /** The number of combinations of the leading equalities. Each is a range or a subrange. */
  readonly combinations: number;
  readonly hasSubranges: boolean;
  /** Present if an aggregate can take rows in place of their values. */
  readonly fields: RowFields | null;
  readonly #used: readonly (readonly Restriction[])[];
  readonly #regular: Section;
  /** At most one of the two kinds is read. */
  readonly #displaced: Section | null = null;
  readonly #readsSpelled: boolean;
  /** The section of the spelled row that was looked at last. */
  #spelled: Section | null = null;
  readonly #choiceCount: number;
  readonly #isSorted: boolean;
  readonly #prefix: Uint8Array;
  /** This many leading fields have equalities. */
  readonly #equalFields: number;

  /** All ways to read the index, of which there is at least one. Either all of them have a `misfit`, or none has. */
  static all(index: Index, wanted: Wanted): AccessPath[] {
    const paths = [new AccessPath(index, wanted)];
    while (paths.length < paths[0]!.#choiceCount) paths.push(new AccessPath(index, wanted, paths.length));
    return paths;
  }

  /** The prefix of the query must begin with that of the index. */
  constructor(index: Index, { prefix, restrictions, conditions, order, aggregate }: Wanted, choice = 0) {
    const used = index.paths.map(({ canonical }) => restrictions.filter(({ path }) => path.canonical === canonical));
    const choices = index.arrayField < 0 ? [] : elementChoices(used[index.arrayField]!, index.ordersTimes);
    if (index.arrayField >= 0) used[index.arrayField] = choices.slice(choice, choice + 1);
    this.choice = choice;
    this.#choiceCount = choices.length;
    this.#used = used;
    this.#regular = sectionOf(index.regularStart, used, () => PLAIN_SPELLING);
    const { allowed } = this.#regular;
    const { combinations, fixed } = combinationsOf(allowed);
    const ranges = combinations.map((combination) => rangeOf(this.#regular, prefix, combination));
    const mayBeDisplaced = mayHaveDisplaced(index, used);
    this.#readsSpelled =
      mayBeDisplaced &&
      used.some((each, field) => allowed[field]?.points === null && each.some(({ textBounds }) => textBounds));
    if (this.#readsSpelled) ranges.push(spelledRange(index));
    else if (mayBeDisplaced) {
      this.#displaced = { ...this.#regular, header: index.displacedStart };
      for (const combination of combinations) ranges.push(rangeOf(this.#displaced, prefix, combination));
    }
    const equalFields = [...allowed, null].findIndex((keys) => keys === null || keys.points === null);
    const constantsOf = (count: number): boolean[] => allowed.map((keys, i) => i < count || keys?.points?.length === 1);
    const isConstant = constantsOf(fixed);
    this.#prefix = prefix;
    this.#equalFields = equalFields;
    this.combinations = allowed.slice(0, equalFields).reduce((product, keys) => product * keys!.points!.length, 1);
    this.hasSubranges = equalFields > fixed;
    this.index = index;
    this.#isSorted = order !== null && order.length > 0;
    this.allowed = allowed;
    this.order = order ?? ownOrder(index, allowed, equalFields);
    this.orderFields = this.order.map(({ path }) => fieldOf(index, path));
    const leading = this.orderFields.findIndex((field) => isConstant[field] !== true);
    this.isBackward = this.order.at(leading)?.isDescending === true;
    const ofSubranges = orderingOf(this, constantsOf(equalFields));
    this.ordering = ofSubranges === 'none' ? orderingOf(this, isConstant) : ofSubranges;
    if (this.isBackward) ranges.reverse();
    this.ranges = [irregularRange(index, prefix), ...ranges];
    this.skipsRows = allowed.some((keys, field) => keys !== null && field >= fixed + (isOneInterval(keys) ? 1 : 0));
    const isNarrowed = fixed === allowed.length && prefix.length <= MAX_INDEXED_KEY_BYTES;
    this.meetsOtherKeys = prefix.length > index.prefix.length && !isNarrowed;
    const checksLaterFields = allowed.some((keys, field) => keys !== null && field > equalFields);
    this.isTight = !checksLaterFields && used.flat().filter(({ isPartial }) => !isPartial).length === conditions;
    this.fields = aggregate && RowFields.of(this, aggregate);
  }

  /** Whether the access path admits at most one row of any value. */
  get admitsOneRow(): boolean {
    return this.index.arrayField < 0 || this.allowed[this.index.arrayField]?.points?.length === 1;
  }

  /** Why the index is of no use, or null. */
  get misfit(): string | null {
    const { paths, arrayField, definition, ordersTimes } = this.index;
    const hasAllValues = ordersTimes && arrayField > 0;
    if (arrayField >= 0 && this.allowed[arrayField] === null && !hasAllValues) {
      const name = JSON.stringify(paths[arrayField]!.text);
      const tests = ordersTimes ? 'an equality, a range or a prefix' : '$eq, $in or $all';
      return `it has a row for each element of ${name}, so the filter must test ${name} with ${tests}`;
    }
    if (this.allowed[0] !== null || (this.#isSorted && this.ordering !== 'none')) return null;
    if (this.fields?.hasFirstField === true && !this.meetsOtherKeys) return null;
    const first = JSON.stringify(definition.fields[0]);
    const reason = `the filter has no equality, range or prefix on its first field ${first} outside of $or`;
    return this.#isSorted ? `${reason}, and the sort does not begin with that field` : reason;
  }

  /** Whether the filter allows the first `fields` fields of the row that begins at `start`, which is not irregular. */
  admits(row: Uint8Array, start: number, fields: number = this.allowed.length): boolean {
    const section = this.sectionOf(row, start);
    if (section === null) return false;
    for (let field = 0, at = start + section.header.length; field < fields; field++) {
      const keys = section.allowed[field] ?? null;
      const end = orderKeyEnd(row, at);
      if (keys !== null && !allows(keys, row, at, end - at)) return false;
      at = end;
    }
    return true;
  }

  /** Whether a range has the regular row, and not in a gap between subranges. Its key must have the query's prefix. */
  reaches(row: Uint8Array, start: number): boolean {
    return this.admits(row, start, Math.min(this.#equalFields + 1, this.allowed.length));
  }

  /**
   * No row is admitted from this row up to the returned edge, in the order of reading. Null if this
   * row is admitted.
   */
  edgeOfGap(row: Uint8Array, start: number): Uint8Array | null {
    const section = this.sectionOf(row, start)!;
    const { header, allowed } = section;
    const fields = fieldsOf(section, row, start);
    const refused = allowed.findIndex((keys, i) => keys !== null && !allows(keys, fields[i]!, 0, fields[i]!.length));
    if (refused < 0) return null;
    const head = joined([header, ...fields.slice(0, refused)]);
    const end = endOfGap(allowed[refused]!, fields[refused]!, this.isBackward);
    if (end !== null) return joined([head, end]);
    return this.isBackward ? head : behind(head);
  }

  /** The range in which an admitted row would lie if each spelling and each combination had its own. */
  subrangeOf(row: Uint8Array, start: number): RowRange {
    const section = this.sectionOf(row, start)!;
    return rangeOf(section, this.#prefix, fieldsOf(section, row, start).slice(0, this.#equalFields));
  }

  /** Null if no range has rows of this kind. */
  sectionOf(row: Uint8Array, start: number): Section | null {
    if (row[start + INDEX_HEADER_BYTES - 1] === REGULAR_ROW) return this.#regular;
    if (!isSpelledRow(row, start)) return this.#displaced;
    if (!this.#readsSpelled) return null;
    const length = INDEX_HEADER_BYTES + this.allowed.length * SPELLING_BYTES;
    if (this.#spelled === null || !equalRanges(row, start, this.#spelled.header, 0, length)) {
      const header = Buffer.from(copyBytes(row, start, length));
      const spellingOf = (field: number): number => header.readUInt16BE(INDEX_HEADER_BYTES + field * SPELLING_BYTES);
      this.#spelled = sectionOf(header, this.#used, spellingOf);
    }
    return this.#spelled;
  }
}

function sectionOf(
  header: Uint8Array,
  used: readonly (readonly Restriction[])[],
  spellingOf: (field: number) => number,
): Section {
  const fields = used.map((restrictions, field) => allowedBy(restrictions, spellingOf(field)));
  return { header, allowed: fields.map(({ keys }) => keys), isExact: fields.every(({ isExact }) => isExact) };
}

/** Whether a matching value may have a displaced row. `used` has the restrictions of each field. */
function mayHaveDisplaced({ ordersTimes, arrayField }: Index, used: readonly (readonly Restriction[])[]): boolean {
  return (
    ordersTimes &&
    used.some((each, field) => field !== arrayField && each.every(({ mayBeDisplaced }) => mayBeDisplaced))
  );
}

function fieldsOf({ header, allowed }: Section, row: Uint8Array, start: number): Uint8Array[] {
  let at = start + header.length;
  return allowed.map(() => {
    const key = copyBytes(row, at, orderKeyEnd(row, at) - at);
    at += key.length;
    return key;
  });
}

export function joined(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(parts.reduce((length, part) => length + part.length, 0));
  let at = 0;
  for (const part of parts) for (let i = 0; i < part.length; i++) bytes[at++] = part[i]!;
  return bytes;
}

function isOneInterval({ edges, points }: AllowedKeys): boolean {
  return points === null && edges.length <= 2;
}

/** Each combination of the leading equalities gets a range. The next field narrows each range. */
function combinationsOf(allowed: Section['allowed']): {
  readonly combinations: Uint8Array[][];
  readonly fixed: number;
} {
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
  return { combinations, fixed };
}

function rangeOf({ header, allowed }: Section, prefix: Uint8Array, combination: Uint8Array[]): RowRange {
  const fixed = combination.length;
  const later = allowed.slice(fixed).map((keys) => (keys?.points?.length === 1 ? keys.points[0]! : null));
  const next = allowed[fixed] ?? null;
  const head = joined([header, ...combination]);
  const constants = [...combination, ...later];
  const indexPrefix = filteredPrefix(header, combination, fixed === allowed.length ? head : undefined);
  if (next !== null) {
    const [start, end] = [next.edges[0], next.edges.at(-1)].map((edge) => joined([head, edge ?? NULL_KEY]));
    return { start: start!, end: end!, head, fixed, indexPrefix, constants };
  }
  const start = later.length === 0 ? withKey(head, prefix) : head;
  return { start, end: behind(start), head, fixed, indexPrefix, constants };
}

/** `allFields` is the head of a range that fixes all fields. */
function filteredPrefix(
  header: Uint8Array,
  [first]: readonly Uint8Array[],
  allFields: Uint8Array | undefined,
): Uint8Array | undefined {
  const firstField = first && joined([header, first]);
  return header[INDEX_HEADER_BYTES - 1] === DISPLACED_ROW ? (firstField ?? header) : (allFields ?? firstField);
}

/** Has no `indexPrefix`, which would keep its several seeks from the row cache. */
function spelledRange({ spelledStart: head, paths }: Index): RowRange {
  const constants = paths.map(() => null);
  return { start: head, end: behind(head), head, fixed: 0, indexPrefix: undefined, constants, isSpelled: true };
}

function irregularRange({ irregularStart: head }: Index, prefix: Uint8Array): RowRange {
  const start = withKey(head, prefix);
  return { start, end: behind(start), head, fixed: 0, indexPrefix: head, constants: [] };
}

/** A row contains at most MAX_INDEXED_KEY_BYTES of its key. */
export function withKey(head: Uint8Array, key: Uint8Array): Uint8Array {
  return joined([head, key.length <= MAX_INDEXED_KEY_BYTES ? key : key.subarray(0, MAX_INDEXED_KEY_BYTES)]);
}

function fieldOf({ paths, arrayField }: Index, { canonical }: Path): number {
  return paths.findIndex((path, field) => path.canonical === canonical && field !== arrayField);
}

/** The order of the index rows, expressed as a `sort`, so that any other plan can continue in that order. */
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
