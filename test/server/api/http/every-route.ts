import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request, type IncomingHttpHeaders, type IncomingMessage } from 'node:http';
import type { TestContext } from 'node:test';
import type { BrowserGuardOptions } from '../../../../src/server/api/http/browser-guard.ts';
import type { HttpServerOptions } from '../../../../src/server/api/http/http-server.ts';
import type { BackupCalls } from '../../../../src/server/api/operations/management/calls.ts';
import { OPENAPI } from '../../../../src/server/api/operations/openapi.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { memoryAccess, type MemoryAccess } from '../../../database/access/memory-access.ts';
import { startMemoryManagement } from '../management/memory-management.ts';
import { startFixture, type Fixture } from './http-fixture.ts';
import { memorySchemas } from './memory-schemas.ts';

interface JsonSchema {
  readonly type?: unknown;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly enum?: readonly unknown[];
  readonly examples?: readonly unknown[];
}

interface Operation {
  readonly tags: readonly ['data' | 'management'];
  readonly parameters?: readonly { readonly name: string; readonly in: string }[];
  /** By content type; of several the first one is sent. */
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema: JsonSchema }>> };
}

/** One call of the API as openapi.json describes it, with a request that fits it. */
export interface Call {
  /** For example "POST /api/v1/kv/batch". */
  readonly name: string;
  readonly method: string;
  /** With the port and a query that makes it this call. */
  readonly url: URL;
  /** Lower-case names. */
  readonly headers: readonly string[];
  /** Of its body. */
  readonly contentType: string;
  readonly parameters: readonly string[];
  /** What a body may have; null: any member. Undefined: the call takes no body. */
  readonly members: readonly string[] | null | undefined;
  readonly body: Readonly<Record<string, unknown>> | undefined;
}

export interface Api {
  readonly calls: readonly Call[];
  readonly data: Fixture;
  readonly managementPort: number;
  /** Changes of the cluster and compactions that were begun. */
  readonly changes: string[];
}

type ApiOptions = Pick<BrowserGuardOptions, 'corsOrigins' | 'allowedHosts'> &
  Pick<HttpServerOptions, 'audit'> & {
    readonly accessCalls?: MemoryAccess;
    readonly backupStatus?: BackupCalls['status'];
  };

/**
 * Both ports, and every call that the OpenAPI description has. A test over them covers a call that
 * is added later.
 */
export async function startApi(
  t: TestContext,
  { accessCalls = memoryAccess(), backupStatus = async () => null, ...options }: ApiOptions = {},
): Promise<Api> {
  const schemas = memorySchemas();
  const data = await startFixture(t, { ...options, schemas, access: accessCalls.known, logins: accessCalls.logins });
  const changes: string[] = [];
  const change = (name: string): Promise<never> => {
    changes.push(name);
    return Promise.reject(new Error(name));
  };
  const management = await startMemoryManagement(t, {
    ...options,
    service: data.service,
    schemas,
    metrics: data.metrics,
    accessCalls,
    backups: { set: () => change('backup'), status: backupStatus },
    feeds: {
      allowed: [],
      list: async () => [],
      get: () => Promise.reject(new CairnError('name_not_found', 'there is no such feed')),
      put: () => change('feed'),
      pause: () => change('feed'),
      resume: () => change('feed'),
      pauseOfDeletedUser: async () => {},
      skip: () => change('feed'),
      delete: () => change('feed'),
    },
    members: {
      map: null,
      moves: null,
      redundancy: null,
      zones: null,
      request: () => change('request'),
      lead: () => change('lead'),
      acceptCopies: () => change('copies'),
    },
    compact: () => change('compact').then(() => true),
    settings: { restore: () => change('setting') },
  });
  // The management port also has the calls for data.
  const ports = { data: [data.port, management.port], management: [management.port] };
  const calls: Call[] = [];
  for (const [path, operations] of Object.entries(OPENAPI['paths'] as Record<string, Record<string, Operation>>)) {
    for (const [method, operation] of Object.entries(operations)) {
      if (method === 'parameters') continue;
      for (const port of ports[operation.tags[0]]) {
        const call = describe(method, path, operation, port);
        calls.push(call);
        // HEAD is described for one path, and every GET has it.
        if (method === 'get' && operations['head'] === undefined) {
          calls.push({ ...call, name: `HEAD ${path}`, method: 'HEAD' });
        }
      }
    }
  }
  return { calls, data, managementPort: management.port, changes };
}

/** No call has changed anything. */
export async function nothingHappened({ data, changes }: Api): Promise<void> {
  const { items } = (await (await data.fetch('/api/v1/kv/range?limit=1')).json()) as { items: unknown[] };
  assert.deepEqual({ items, changes }, { items: [], changes: [] });
}

function describe(method: string, path: string, operation: Operation, port: number): Call {
  const named = (place: string): string[] =>
    (operation.parameters ?? []).filter((parameter) => parameter.in === place).map(({ name }) => name);
  const url = new URL(`http://127.0.0.1:${port}${path.replace(/\{\w+\}/g, '7')}`);
  if (path === '/api/v1/kv/range' || path === '/api/v1/watch') url.searchParams.set('prefix', 'a');
  if (path.endsWith('/can-i')) url.searchParams.set('right', 'admin');
  const [contentType, content] = Object.entries(operation.requestBody?.content ?? {})[0] ?? ['application/json'];
  const schema = content?.schema;
  const properties = schema?.properties;
  return {
    name: `${method.toUpperCase()} ${path}`,
    method: method.toUpperCase(),
    url,
    headers: named('header').map((name) => name.toLowerCase()),
    contentType,
    parameters: named('query'),
    members: schema === undefined ? undefined : properties === undefined ? null : Object.keys(properties),
    body: schema === undefined ? undefined : (example({ properties: { a: {} }, ...schema }) as Record<string, unknown>),
  };
}

function example({ type, properties, enum: values, examples }: JsonSchema): unknown {
  if (examples !== undefined) return examples[0];
  if (properties !== undefined) {
    return Object.fromEntries(Object.entries(properties).map(([name, schema]) => [name, example(schema)]));
  }
  if (values !== undefined) return values[0];
  if (type === 'boolean') return false;
  return type === 'array' ? ['a'] : type === 'string' ? 'a' : 1;
}

/** What to change of a call. A query is added to its own. */
interface Change {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly query?: string;
  readonly body?: unknown;
}

export interface Answer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  /** Both of a problem, which a HEAD does not show; else ''. */
  readonly detail: string;
  readonly requestId: string;
  /** The body without the request's id. */
  readonly text: string;
}

/** `fetch` would neither send a body with a GET nor take another Host. */
export async function send(call: Call, change: Change = {}): Promise<Answer> {
  const { hostname, port, pathname, search } = call.url;
  const query = [search.slice(1), change.query ?? ''].filter((part) => part !== '').join('&');
  const body = 'body' in change ? change.body : call.body;
  const sent = body === undefined ? '' : JSON.stringify(body);
  const outgoing = request({
    host: hostname,
    port,
    method: change.method ?? call.method,
    path: query === '' ? pathname : `${pathname}?${query}`,
    headers: { 'Content-Type': call.contentType, 'Content-Length': Buffer.byteLength(sent), ...change.headers },
  });
  outgoing.end(sent);
  const [incoming] = (await once(outgoing, 'response')) as [IncomingMessage];
  let answer = '';
  for await (const chunk of incoming.setEncoding('utf8')) answer += String(chunk);
  const isProblem = incoming.headers['content-type'] === 'application/problem+json' && answer !== '';
  const { detail, requestId } = isProblem
    ? (JSON.parse(answer) as { detail: string; requestId: string })
    : { detail: '', requestId: '' };
  const text = answer.replace(/,"requestId":"[^"]*"/, '');
  return { status: incoming.statusCode!, headers: incoming.headers, detail, requestId, text };
}
