// The bodies of POST /query and POST /aggregate. Both functions throw `invalid_json`,
// `invalid_query` with the extra `path`, or `too_large`.
import { MATCH_ALL } from '../filter/filter.js';
import { parseFilter } from '../filter/parse-filter.js';
import { shortened } from '../pointer.js';
import { AGGREGATE_HINTS, QUERY_HINTS } from './hints.js';
import { parseCompute, parseGroupBy } from './parse-groups.js';
import { type Member, type Members, readRequest } from './request-object.js';
import {
  type AggregateRequest,
  DEFAULT_LIMIT,
  DEFAULT_TIMEOUT_SECONDS,
  MAX_LIMIT,
  MAX_SORT_PATHS,
  MAX_TIMEOUT_SECONDS,
  type QueryRequest,
  type Selection,
  type SortPath,
} from './request.js';

const SELECTION_MEMBERS = ['prefix', 'filter', 'at', 'index', 'explain', 'timeout'];
const QUERY_MEMBERS = [...SELECTION_MEMBERS, 'sort', 'limit', 'keysOnly', 'cursor'];
const AGGREGATE_MEMBERS = [...SELECTION_MEMBERS, 'groupBy', 'compute'];

export function parseQuery(body: Uint8Array): QueryRequest {
  const members = readRequest(body).object(QUERY_MEMBERS, QUERY_HINTS);
  const [sort, cursor] = [members.get('sort'), members.get('cursor')];
  // The members are named, as a spread among others takes V8's slow path.
  const { prefix, filter, at, index, explain, timeoutMs } = parseSelection(members);
  return {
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
    // A loop over pages starts with null in many languages.
    cursor: cursor === undefined || cursor.isNull ? null : cursor.string('the "cursor" of the page before'),
  };
}

export function parseAggregate(body: Uint8Array): AggregateRequest {
  const members = readRequest(body).object(AGGREGATE_MEMBERS, AGGREGATE_HINTS);
  const [groupBy, compute] = [members.get('groupBy'), members.get('compute')];
  return {
    kind: 'aggregate',
    ...parseSelection(members),
    groupBy: groupBy === undefined ? [] : parseGroupBy(groupBy),
    compute: compute === undefined ? [] : parseCompute(compute),
  };
}

function parseSelection(members: Members): Selection {
  const [filter, index, timeout] = [members.get('filter'), members.get('index'), members.get('timeout')];
  return {
    prefix: members.required('prefix', 'Give the start of the keys, as in "order:", or "" for all keys').prefix(),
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
    sort.push({ path, isDescending });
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
