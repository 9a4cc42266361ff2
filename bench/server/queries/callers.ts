// Makes the requests of a load through Cairn's client, over HTTP, and through MongoDB's driver. Each caller parses the
// whole result, and gives it the same form, so that the results can be compared.

import { once } from 'node:events';
import http from 'node:http';
import { json } from 'node:stream/consumers';
import type { Collection, Document } from 'mongodb';
import type { GroupsJson } from '../../../src/base/query-json.ts';
import type { CairnClient } from '../../../src/client/index.ts';
import type { Find, Group, Request } from './load.ts';

/** A number of documents, or a list of documents by their keys, or of groups by their values. */
export type Result = number | Entry[];
type Entry = readonly [name: unknown, content: unknown];
export type Caller = (request: Request) => Promise<Result>;

interface Item {
  readonly key: string;
  readonly value: unknown;
}

const TIMEOUT_SECONDS = 120;
const MAX_PAGE_ITEMS = 10_000;
/** The agent drops an idle connection before the node does, so that no request meets a closing connection. */
const AGENT = new http.Agent({ keepAlive: true, timeout: 2000 });

const entryOf = ({ key, value }: Item): Entry => [key, value];

function grouping({ filter, by, sum }: Group) {
  return { filter, groupBy: [by], compute: { sum: { $sum: sum } } };
}

function groupEntries({ groups }: GroupsJson<bigint>): Entry[] {
  return groups.map(({ by, count, values }) => [by[0], { count, sum: values['sum'] }]);
}

export function clientCaller(client: CairnClient, prefix: string): Caller {
  const selection = { prefix, timeout: TIMEOUT_SECONDS };
  return async (request) => {
    const { filter } = request;
    switch (request.kind) {
      case 'find': {
        const { kind: _kind, ...options } = request;
        return (await Array.fromAsync(client.query({ ...selection, ...options }))).map(entryOf);
      }
      case 'count':
        return (await client.count({ ...selection, filter })).count;
      case 'group':
        return groupEntries(await client.aggregate({ ...selection, ...grouping(request) }));
      case 'update':
        return (await client.updateMany({ prefix, filter, update: request.update })).changed;
    }
  };
}

export function httpCaller(url: string, prefix: string): Caller {
  const selection = { prefix, timeout: TIMEOUT_SECONDS };
  const aggregate = (members: object): Promise<GroupsJson> => post(url, 'aggregate', { ...selection, ...members });
  return async (request) => {
    const { filter } = request;
    switch (request.kind) {
      case 'find':
        return readPages(url, selection, request);
      case 'count':
        return (await aggregate({ filter })).groups[0]?.count ?? 0;
      case 'group':
        return groupEntries(await aggregate(grouping(request)));
      case 'update':
        return runSteps(url, { ...selection, filter, update: request.update });
    }
  };
}

async function readPages(url: string, selection: object, { kind: _kind, ...find }: Find): Promise<Entry[]> {
  const entries: Entry[] = [];
  const { limit = Infinity } = find;
  let cursor: string | undefined;
  do {
    const body = { ...selection, ...find, limit: Math.min(limit - entries.length, MAX_PAGE_ITEMS), cursor };
    const page = await post<{ items: Item[]; cursor?: string }>(url, 'query', body);
    entries.push(...page.items.map(entryOf));
    cursor = page.cursor;
  } while (cursor !== undefined && entries.length < limit);
  return entries;
}

/** Resolves with the number of changed keys. */
async function runSteps(url: string, change: object): Promise<number> {
  let changed = 0;
  let cursor: string | undefined;
  do {
    const step = await post<{ changed: number; cursor?: string }>(url, 'query/patch', { ...change, cursor });
    changed += step.changed;
    cursor = step.cursor;
  } while (cursor !== undefined);
  return changed;
}

/** `fetch` would cost more CPU time than the node needs for a short query. */
async function post<Answer>(url: string, call: string, body: object): Promise<Answer> {
  const headers = { 'content-type': 'application/json' };
  const request = http.request(`${url}/api/v1/${call}`, { method: 'POST', headers, agent: AGENT });
  const [response] = (await once(request.end(JSON.stringify(body)), 'response')) as [http.IncomingMessage];
  const answer = await json(response);
  if (response.statusCode === 200) return answer as Answer;
  throw new Error(`${call}: expected 200, found ${response.statusCode}: ${JSON.stringify(answer)}`);
}

export function mongoCaller(collection: Collection): Caller {
  return async (request) => {
    const filter: Document = request.filter;
    switch (request.kind) {
      case 'find':
        return (await mongoFind(collection, request)).map(mongoEntry);
      case 'count':
        return collection.countDocuments(filter);
      case 'group': {
        const { by, sum } = request;
        const _id = typeof by === 'string' ? `$${by}` : { $substrCP: [`$${by.path}`, 0, by.chars] };
        const group = { _id, count: { $sum: 1 }, sum: { $sum: `$${sum}` } };
        return (await collection.aggregate([{ $match: filter }, { $group: group }]).toArray()).map(mongoEntry);
      }
      case 'update':
        return (await collection.updateMany(filter, request.update)).modifiedCount;
    }
  };
}

function mongoFind(collection: Collection, { filter, sort = [], limit = 0, fields = [] }: Find): Promise<Document[]> {
  const order = new Map(sort.map((path) => (path.startsWith('-') ? [path.slice(1), -1] : [path, 1])));
  const projection = Object.fromEntries(fields.map((path) => [path, 1]));
  return collection.find(filter as Document, { sort: order as Map<string, 1 | -1>, limit, projection }).toArray();
}

/** Does not copy the document to remove its `_id`, because that would count as MongoDB's time. */
function mongoEntry(document: Document): Entry {
  return [document['_id'], document];
}

/** The form in which the results of all callers must be equal. */
export function comparable(request: Request, result: Result): unknown {
  if (typeof result === 'number') return result;
  const entries = result.map(([name, content]) => {
    const { _id, ...members } = content as Document;
    return [String(name), members] as const;
  });
  const isOrdered = request.kind === 'find' && request.sort !== undefined;
  return isOrdered ? entries : entries.sort(([a], [b]) => (a < b ? -1 : 1));
}
