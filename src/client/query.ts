// A page of a query and an aggregate are each one request with one answer. A cursor holds the read
// timestamp and the position, so any node can answer the next page, and a lost page is asked again.

import { prefixRange } from '../base/key-ranges.ts';
import type { ExplanationJson, GroupsJson } from '../base/query-json.ts';
import { encodeRequestFrame, wire } from '../encoding/codec/client-protocol.ts';
import type { Calls } from './calls.ts';
import { checkMembers, copyOptions, MAX_DELAY_MS, CALL_OPTIONS, type RuleSet } from './check-options.ts';
import { bytesOf, NO_BYTES, wanted } from './fields.ts';
import { filterText } from './filter-text.ts';
import { jsonText, parseJson } from './json-value.ts';
import type { CallOptions } from './options.ts';
import type { PageReader } from './query-page.ts';
import type { AggregateOptions, FilteredCountOptions, QueryOptions, SelectionOptions } from './query-types.ts';

/** The first page is small, because the caller may leave its loop after a few items. */
const FIRST_PAGE_ITEMS = 1000;
/** Items without whole values cost so little that a second request would be a large share of their time. */
const FIRST_PAGE_SMALL_ITEMS = 2000;
/** The limit of a node. A sort without an index reads the whole prefix for each page. */
const LATER_PAGE_ITEMS = 10_000;

type Kind = 'FIND' | 'AGGREGATE';
interface QueryAnswer {
  /** A view of the connection's memory. */
  readonly json: Uint8Array;
  readonly stalenessMs: number;
}
/** The members of a request as JSON text. */
type Members = readonly string[];

/** Reads the options at once, and may throw. */
export function queryItems<Item extends object>(
  calls: Calls,
  options: QueryOptions,
  readPage: PageReader<Item>,
): AsyncGenerator<Item, void, undefined> {
  return requestItems(calls, queryMembers(options), copyOptions(options, CALL_OPTIONS.query), readPage);
}

async function* requestItems<Item extends object>(
  calls: Calls,
  members: Members,
  options: QueryOptions,
  readPage: PageReader<Item>,
): AsyncGenerator<Item, void, undefined> {
  let left = options.limit ?? Number.POSITIVE_INFINITY;
  let cursor: string | null = null;
  while (left > 0) {
    const position = cursor === null ? [] : [`"cursor":${JSON.stringify(cursor)}`];
    const limit = Math.min(left, cursor === null ? firstPageItems(options) : (options.pageItems ?? LATER_PAGE_ITEMS));
    const { json, stalenessMs } = await ask(calls, 'FIND', [...members, `"limit":${limit}`, ...position], options);
    const page = readPage(json);
    // `yield*` would wrap the array in a second asynchronous iterator.
    for (const item of page.items) yield stalenessMs === 0 ? item : Object.assign(item, { stalenessMs });
    left -= page.items.length;
    cursor = page.cursor;
    if (cursor === null) return;
  }
}

function firstPageItems({ pageItems, fields, keysOnly }: QueryOptions): number {
  return pageItems ?? (fields !== undefined || keysOnly === true ? FIRST_PAGE_SMALL_ITEMS : FIRST_PAGE_ITEMS);
}

export async function aggregateAnswer(calls: Calls, options: AggregateOptions): Promise<QueryAnswer> {
  return ask(calls, 'AGGREGATE', aggregateMembers(options), options);
}

export async function countMatches(
  calls: Calls,
  options: FilteredCountOptions,
): Promise<{ count: number; revision: number; stalenessMs?: number }> {
  checkMembers(options, CALL_OPTIONS.filteredCount, 'options');
  const { json, stalenessMs } = await aggregateAnswer(calls, {
    ...options,
    prefix: options.prefix ?? '',
    filter: options.filter!,
  });
  const { groups, revision } = parseJson(json) as GroupsJson;
  return { count: groups[0]?.count ?? 0, revision, ...(stalenessMs > 0 && { stalenessMs }) };
}

/** The plan of a query is that of its first page. */
export async function explanationOf(calls: Calls, options: QueryOptions & AggregateOptions): Promise<ExplanationJson> {
  const isAggregate = options?.groupBy !== undefined || options?.compute !== undefined;
  const members = isAggregate ? aggregateMembers(options) : queryMembers(options);
  const limit = Math.min(options.limit || Number.POSITIVE_INFINITY, firstPageItems(options));
  const all = [...members, ...(isAggregate ? [] : [`"limit":${limit}`]), '"explain":true'];
  return parseJson((await ask(calls, isAggregate ? 'AGGREGATE' : 'FIND', all, options)).json) as ExplanationJson;
}

export function queryMembers(options: QueryOptions, rules: RuleSet = CALL_OPTIONS.query): Members {
  const members = selectionMembers(options, rules);
  return [...members, ...givenMembers({ sort: options.sort, keysOnly: options.keysOnly, fields: options.fields })];
}

function aggregateMembers(options: AggregateOptions): Members {
  const members = selectionMembers(options, CALL_OPTIONS.aggregate);
  const { groupBy, compute, sort, limit } = options;
  return [...members, ...givenMembers({ groupBy, compute, sort, limit })];
}

export function selectionMembers(options: SelectionOptions, rules: RuleSet): Members {
  checkMembers(options, rules, 'options');
  const { prefix, filter, at, index, timeout } = options;
  if (prefix === undefined) throw new TypeError('options.prefix is required: pass a key prefix, or "" for all keys');
  bytesOf(prefix, 'options.prefix');
  // As in other reads, the revision 0 stands for the latest.
  const members = givenMembers({ prefix, at: at || undefined, index, timeout });
  return filter === undefined ? members : [...members, `"filter":${filterText(filter)}`];
}

export function givenMembers(members: Readonly<Record<string, unknown>>): Members {
  const given = Object.entries(members).filter(([, value]) => value !== undefined);
  return given.map(([name, value]) => `"${name}":${jsonText(value, `options.${name}`)}`);
}

/** Extends the client's default deadline by the query's `timeout`. */
export function callOptionsOf(calls: Calls, options: SelectionOptions): CallOptions {
  const { timeout = 0, signal } = options;
  const deadlineMs = options.deadlineMs ?? Math.min(calls.limitsOf({}).deadlineMs + timeout * 1000, MAX_DELAY_MS);
  return { deadlineMs, ...(signal && { signal }) };
}

export async function ask(calls: Calls, kind: Kind, members: Members, options: SelectionOptions): Promise<QueryAnswer> {
  const text = `{${members.join()}}`;
  const { onWarning } = options;
  const json = Buffer.from(text, 'utf8');
  const query = { kind: wire.QueryKind[kind], json, ...calls.consistency.fieldsOf(options) };
  const scan = calls.routeOfScan(prefixRange(options.prefix), query);
  const answered: Promise<QueryAnswer> = calls.unary(callOptionsOf(calls, options), scan.route, {
    isRead: true,
    isStoppable: true,
    encode: (id) => encodeRequestFrame({ id, query }),
    decode: (response) => {
      const answer = wanted(response.query, response);
      return { json: answer.json ?? NO_BYTES, stalenessMs: answer.stalenessMs ?? 0 };
    },
  });
  const result = await scan.waitFor(answered);
  calls.refreshMap();
  if (onWarning !== undefined) for (const warning of warningsOf(result.json)) onWarning(warning);
  return result;
}

function warningsOf(json: Uint8Array): readonly string[] {
  // Few answers have warnings, and the search saves parsing the other answers twice.
  if (!Buffer.from(json.buffer, json.byteOffset, json.length).includes('"warnings":')) return [];
  return (parseJson(json) as Pick<ExplanationJson, 'warnings'>).warnings ?? [];
}
