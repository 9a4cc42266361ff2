// A page of a query and an aggregate are each one request with one answer. A cursor holds the read
// timestamp and the position, so any node can answer the next page, and a lost page is asked again.

import { CairnError } from '../base/errors.ts';
import { prefixRange } from '../base/key-ranges.ts';
import type { ExplanationJson, GroupsJson } from '../base/query-json.ts';
import { encodeRequestFrame, wire } from '../encoding/codec/client-protocol.ts';
import { JsonScanner } from '../encoding/codec/json-scan.ts';
import type { Calls } from './calls.ts';
import { checkMembers, copyOptions, MAX_DELAY_MS, CALL_OPTIONS, type RuleSet } from './check-options.ts';
import { ClientError } from './errors.ts';
import { bytesOf, namedItem, NO_BYTES, wanted, JSON_TYPE } from './fields.ts';
import { keyedResult } from './keyed-result.ts';
import { filterText } from './filter-text.ts';
import { jsonText, parseJson } from './json-value.ts';
import type { CallOptions } from './options.ts';
import type { AggregateOptions, FilteredCountOptions, KeyItem, QueryOptions, SelectionOptions } from './query-types.ts';
import type { RangeItem, RawRangeItem } from './results.ts';

const SPACE = 0x20;

/** The first page is small, because the caller may leave its loop after a few items. */
const FIRST_PAGE_ITEMS = 1000;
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
export function queryItems(calls: Calls, options: QueryOptions): AsyncGenerator<RawRangeItem, void, undefined> {
  return requestItems(calls, queryMembers(options), copyOptions(options, CALL_OPTIONS.query));
}

async function* requestItems(
  calls: Calls,
  members: Members,
  options: QueryOptions,
): AsyncGenerator<RawRangeItem, void, undefined> {
  let left = options.limit ?? Number.POSITIVE_INFINITY;
  let cursor: string | null = null;
  while (left > 0) {
    const position = cursor === null ? [] : [`"cursor":${JSON.stringify(cursor)}`];
    const limit = Math.min(left, options.pageItems ?? (cursor === null ? FIRST_PAGE_ITEMS : LATER_PAGE_ITEMS));
    const { json, stalenessMs } = await ask(calls, 'FIND', [...members, `"limit":${limit}`, ...position], options);
    const page = readQueryPage(json);
    yield* stalenessMs === 0 ? page.items : page.items.map((item) => ({ stalenessMs, ...item }));
    left -= page.items.length;
    cursor = page.cursor;
    if (cursor === null) return;
  }
}

/** Returns the function that converts each match of a query with these options. */
export function matchParser<T>(options: QueryOptions): (item: RawRangeItem) => RangeItem<T> | KeyItem {
  return options?.keysOnly === true ? keyItem : namedItem<T>;
}

function keyItem(item: RawRangeItem): KeyItem {
  const { bytes: _bytes, contentType: _type, ...rest } = item;
  return keyedResult({ key: Buffer.from(item.keyBytes).toString(), ...rest });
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
  const limit = Math.min(options.limit || Number.POSITIVE_INFINITY, options.pageItems ?? FIRST_PAGE_ITEMS);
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

export interface QueryPage {
  /** With `keysOnly` their `bytes` are empty. */
  readonly items: readonly RawRangeItem[];
  readonly revision: number;
  /** Null on the last page. */
  readonly cursor: string | null;
}

/** Reads the JSON of a page without JSON.parse, which would round the numbers in values. Throws `protocol_error`. */
export function readQueryPage(json: Uint8Array): QueryPage {
  const scanner = new JsonScanner();
  let items: RawRangeItem[] | null = null;
  let cursor: string | null = null;
  let revision = 0;
  try {
    scanner.reset(json, 0, json.length);
    for (scanner.enterObject(); scanner.nextMember();) {
      const name = scanner.name();
      if (name === 'items') {
        items = [];
        for (scanner.enterArray(); scanner.nextElement();) items.push(readItem(scanner, json));
      } else if (name === 'cursor') cursor = readString(scanner);
      else {
        scanner.value();
        if (name === 'revision') revision = Number(scanner.valueText());
      }
    }
    scanner.finish();
  } catch (error) {
    throw error instanceof CairnError ? noPage(error.message) : error;
  }
  if (items === null) throw noPage('no items');
  return { items, revision, cursor };
}

function readItem(scanner: JsonScanner, json: Uint8Array): RawRangeItem {
  let keyBytes: Uint8Array | null = null;
  let bytes = NO_BYTES;
  let revision = 0;
  let expiresAt: Date | null = null;
  for (scanner.enterObject(); scanner.nextMember();) {
    const name = scanner.name();
    if (name === 'key') keyBytes = new Uint8Array(Buffer.from(readString(scanner), 'utf8'));
    else if (name === 'keyBase64') keyBytes = new Uint8Array(Buffer.from(readString(scanner), 'base64'));
    else if (name === 'expiresAt') expiresAt = new Date(readString(scanner));
    else {
      scanner.value();
      if (name === 'value') bytes = storedText(json, scanner);
      else if (name === 'revision') revision = Number(scanner.valueText());
    }
  }
  if (keyBytes === null || !(revision > 0)) throw noPage('an item without a key or a revision');
  return { keyBytes, bytes, contentType: JSON_TYPE, revision, ...(expiresAt && { expiresAt }) };
}

/** A node adds no white space to a page, so any space around the value is stored. A view would keep the page in memory. */
function storedText(json: Uint8Array, { valueStart: start, valueEnd: end }: JsonScanner): Uint8Array {
  while (json[start - 1]! <= SPACE) start--;
  while (json[end]! <= SPACE) end++;
  return Uint8Array.prototype.slice.call(json, start, end);
}

function readString(scanner: JsonScanner): string {
  scanner.value();
  const value: unknown = JSON.parse(scanner.valueText());
  if (typeof value !== 'string') throw noPage(`${scanner.valueText().slice(0, 40)} in place of a string`);
  return value;
}

function noPage(what: string): ClientError {
  return new ClientError(
    'protocol_error',
    `the node's response to the query is invalid: found ${what}`,
    'not_executed',
  );
}
