// The bodies of POST /query and POST /aggregate. Both functions throw `invalid_json`,
// `invalid_query` with the extra `path`, or `too_large`.
import { compareNumbers, decimal } from '../decimal.ts';
import { MATCH_ALL } from '../filter/filter.ts';
import { parseFilter } from '../filter/parse-filter.ts';
import type { Path } from '../filter/path.ts';
import { shortened } from '../pointer.ts';
import { fitsFixedPoint, MAX_PLACES } from './fixed-point.ts';
import { AGGREGATE_HINTS, COMPUTE_HINTS, QUERY_HINTS } from './hints.ts';
import { readRequest, type Member, type RequestObject } from './request-object.ts';
import {
  DEFAULT_LIMIT,
  DEFAULT_TIMEOUT_SECONDS,
  MAX_COMPUTED,
  MAX_GROUP_PATHS,
  MAX_LIMIT,
  MAX_PROJECTED_PATHS,
  MAX_SORT_PATHS,
  MAX_TIMEOUT_SECONDS,
  type AggregateRequest,
  type Compute,
  type GroupBy,
  type GroupSort,
  type QueryRequest,
  type Selection,
  type SortPath,
} from './request.ts';

const SELECTION_MEMBERS = ['prefix', 'filter', 'at', 'index', 'explain', 'timeout'];
const QUERY_MEMBERS = [...SELECTION_MEMBERS, 'sort', 'limit', 'fields', 'keysOnly', 'cursor', 'after'];
const AGGREGATE_MEMBERS = [...SELECTION_MEMBERS, 'groupBy', 'compute', 'sort', 'limit'];

const OPERATORS = ['$sum', '$avg', '$min', '$max', '$quantile'] as const;

export function parseQuery(body: Uint8Array): QueryRequest {
  return queryOf(readRequest(body).object(QUERY_MEMBERS, QUERY_HINTS));
}

/** Members that the request does not allow get their defaults. */
export function queryOf(members: RequestObject): QueryRequest {
  const [sort, after] = [members.get('sort'), members.get('after')];
  // List the fields explicitly, because mixing a spread with other fields takes V8's slow path.
  const { prefix, filter, at, index, explain, timeoutMs } = parseSelection(members);
  let query: QueryRequest = {
    kind: 'query',
    prefix,
    filter,
    at,
    index,
    explain,
    timeoutMs,
    sort: sort === undefined ? [] : parseSort(sort),
    limit: members.get('limit')?.wholeNumber(1, MAX_LIMIT) ?? DEFAULT_LIMIT,
    keysOnly: members.get('keysOnly')?.flag() ?? false,
    cursor: parseCursor(members.get('cursor')),
  };
  if (after !== undefined) {
    if (query.cursor !== null) throw after.refusal('"cursor" and "after" cannot be combined');
    query = { ...query, cursor: parseCursor(after) || null, usesAfter: true };
  }
  const fields = members.get('fields');
  if (fields === undefined) return query;
  if (query.keysOnly) throw fields.refusal('"fields" and "keysOnly" cannot be combined');
  return { ...query, fields: parseFields(fields) };
}

/** Parses `fields` of a get, a range or a watch. As a member of a query, the list gets the same limits and errors. */
export function parseReadFields(fields: readonly string[], keysOnly = false): readonly Path[] {
  return parseQuery(Buffer.from(JSON.stringify({ prefix: '', fields, keysOnly }))).fields!;
}

/** Accepts null, because paging loops in many languages start with a null cursor. */
function parseCursor(member: Member | undefined): string | null {
  return member === undefined || member.isNull ? null : member.string('the "cursor" of the previous page');
}

export function parseAggregate(body: Uint8Array): AggregateRequest {
  const members = readRequest(body).object(AGGREGATE_MEMBERS, AGGREGATE_HINTS);
  const [groupBy, compute] = [members.get('groupBy'), members.get('compute')];
  const aggregate: AggregateRequest = {
    kind: 'aggregate',
    ...parseSelection(members),
    groupBy: groupBy === undefined ? [] : parseGroupBy(groupBy),
    compute: compute === undefined ? [] : parseCompute(compute),
  };
  const [sort, limit] = [members.get('sort'), members.get('limit')];
  if (sort === undefined && limit === undefined) return aggregate;
  return {
    ...aggregate,
    ...(sort && { sort: parseGroupSort(sort, aggregate) }),
    ...(limit && { limit: limit.wholeNumber(1, MAX_LIMIT) }),
  };
}

function parseSelection(members: RequestObject): Selection {
  const [filter, index, timeout] = [members.get('filter'), members.get('index'), members.get('timeout')];
  return {
    prefix: members.required('prefix', 'Give a key prefix, as in "order:", or "" for all keys').prefix(),
    filter: filter === undefined ? MATCH_ALL : parseFilter(filter.text, filter.value, filter.where),
    at: members.get('at')?.wholeNumber(1, Number.MAX_SAFE_INTEGER, 'a revision: a whole number from 1') ?? null,
    index: index === undefined ? null : parseIndex(index),
    explain: members.get('explain')?.flag() ?? false,
    timeoutMs: timeout === undefined ? DEFAULT_TIMEOUT_SECONDS * 1000 : parseTimeoutMs(timeout),
  };
}

function parseIndex(member: Member): string | boolean {
  const expected = 'the name of an index, true for any index, or false for a scan';
  const index = member.isString ? member.string() : member.flag(expected);
  if (index === '') throw member.wrong(expected);
  return index;
}

function parseTimeoutMs(member: Member): number {
  const expected = `seconds: a number above 0 and at most ${MAX_TIMEOUT_SECONDS}`;
  const seconds = Number(member.number(expected));
  if (seconds <= 0 || seconds > MAX_TIMEOUT_SECONDS) throw member.wrong(expected);
  return Math.max(1, Math.round(seconds * 1000));
}

function parseSort(member: Member): SortPath[] {
  if (member.isObject) throw member.wrong('an array of paths', `Write ${sortAsArray(member)}: "-" means descending`);
  const sort: SortPath[] = [];
  for (const element of member.list(MAX_SORT_PATHS, 'paths such as ["status", "-createdAt"]')) {
    const text = element.string('a path such as "status", or "-createdAt" for descending');
    const isDescending = text.startsWith('-');
    const path = element.path(isDescending ? text.slice(1) : text);
    if (sort.some((earlier) => earlier.path.canonical === path.canonical)) throw element.wrong('each path once');
    sort.push({ path, isDescending, isExact: true });
  }
  return sort;
}

/** Translates MongoDB's `{"a":1,"b":-1}`. */
function sortAsArray(object: Member): string {
  const paths = object.entries('an object').map(([name, { text, value }]) => {
    return /^(?:-|"desc)/i.test(text.source(value)) ? `-${name}` : name;
  });
  return shortened(JSON.stringify(paths));
}

function parseFields(member: Member): Path[] {
  const elements = member.list(MAX_PROJECTED_PATHS, 'paths to return, such as ["name", "address.city"]');
  if (elements.length === 0) {
    throw member.wrong('at least one path', 'Leave out "fields" for whole values, or use "keysOnly" for no values');
  }
  return elements.map((element) => element.path());
}

function parseGroupSort(member: Member, aggregate: AggregateRequest): GroupSort[] {
  if (member.isObject) throw member.wrong('an array of names', `Write ${sortAsArray(member)}: "-" means descending`);
  const sort: GroupSort[] = [];
  for (const element of member.list(MAX_SORT_PATHS, 'names such as ["-count"]')) {
    const column = parseGroupColumn(element, aggregate);
    if (sort.some((earlier) => earlier.member === column.member && earlier.position === column.position)) {
      throw element.wrong('each name once');
    }
    sort.push(column);
  }
  return sort;
}

/** The name of a result takes precedence, like an alias in SQL's ORDER BY. */
function parseGroupColumn(element: Member, { groupBy, compute }: AggregateRequest): GroupSort {
  const text = element.string('a name such as "count", or "-count" for descending');
  const isDescending = text.startsWith('-');
  const name = isDescending ? text.slice(1) : text;
  const result = compute.findIndex((each) => each.name === name);
  if (result !== -1) return { member: 'values', position: result, isDescending };
  if (name === 'count') return { member: 'count', position: 0, isDescending };
  const grouping = groupBy.findIndex(({ path }) => path.text === name || path.canonical === name);
  if (grouping !== -1) return { member: 'by', position: grouping, isDescending };
  const names = new Set([...groupBy.map(({ path }) => path.text), 'count', ...compute.map((each) => each.name)]);
  const list = Array.from(names, (each) => JSON.stringify(shortened(each))).join(', ');
  throw element.wrong(`one of ${list}`, 'Groups are sorted by a grouped path, their count, or a computed result');
}

function parseGroupBy(member: Member): GroupBy[] {
  return member.list(MAX_GROUP_PATHS, 'paths such as ["status", {"path":"createdAt","chars":7}]').map((element) => {
    if (!element.isObject) return { path: element.path(), chars: null, step: null };
    const members = element.object(['path', 'chars', 'step']);
    const step = members.get('step');
    return {
      path: members.required('path', 'Write {"path":"total","step":10}').path(),
      chars: members.get('chars')?.wholeNumber(1, Number.MAX_SAFE_INTEGER, 'a whole number from 1') ?? null,
      step: step === undefined ? null : parseStep(step),
    };
  });
}

function parseStep(member: Member): string {
  const expected = `a number above 0 with at most ${MAX_PLACES} decimal places`;
  const step = member.number(expected);
  if (compareNumbers(step, '0') <= 0 || !fitsFixedPoint(decimal(step))) throw member.wrong(expected);
  return step;
}

function parseCompute(member: Member): Compute[] {
  const entries = member.entries('an object of named results, such as {"revenue":{"$sum":"total"}}');
  if (entries.length > MAX_COMPUTED) {
    throw member.refusal(`expected at most ${MAX_COMPUTED} results, found ${entries.length}`);
  }
  return entries.map(([name, result]) => parseResult(name, result));
}

function parseResult(name: string, member: Member): Compute {
  const expected = `an object with one of ${OPERATORS.join(', ')}`;
  if (!member.isObject) throw member.wrong(expected, 'Each result needs a name: {"revenue":{"$sum":"total"}}');
  const members = member.object([...OPERATORS, 'q'], COMPUTE_HINTS);
  const [op, other] = OPERATORS.filter((operator) => members.get(operator) !== undefined);
  if (op === undefined) throw member.wrong(expected);
  if (other !== undefined) throw member.wrong(expected, 'Give each result a name of its own');
  const operand = members.get(op)!;
  if (op === '$sum' && operand.text.isNumber(operand.value)) {
    throw operand.wrong('a path', 'Each group always has a "count"');
  }
  const path = operand.path();
  if (op === '$quantile') return { name, path, op, q: parseQ(members.required('q', 'Add "q":0.5 for the median')) };
  const q = members.get('q');
  if (q !== undefined) throw q.refusal(`"q" applies only to $quantile, not to ${op}`);
  return { name, path, op };
}

function parseQ(member: Member): number {
  const expected = 'a number from 0 to 1, such as 0.99 for the 99th percentile';
  const q = member.number(expected);
  if (compareNumbers(q, '0') < 0 || compareNumbers(q, '1') > 0) throw member.wrong(expected);
  // JSON has no -0.
  return Math.abs(Number(q));
}
