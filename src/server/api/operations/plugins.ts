// The routes of all plugins are one route here, because the node does not know a plugin's routes while its process is
// starting. The node checks the caller's right, collects the body, and hands the call to the plugin's process, which
// finds the handler.

import { isUtf8 } from 'node:buffer';
import { invalidRequest, CairnError } from '../../../base/errors.ts';
import { mediaTypeOf } from '../../../base/media-type.ts';
import type { PluginsJson } from '../../../base/plugin-json.ts';
import type { AnswerMessage, PluginProblem } from '../../../base/plugin-messages.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import { MAX_USER_KEY_BYTES } from '../../../storage/lsm/row-key.ts';
import { FOR_KEYS } from '../admission.ts';
import { tokenOf } from '../http/authentication.ts';
import { Exchange } from '../http/exchange.ts';
import { readBody } from '../http/request/body.ts';
import { isJsonContentType } from '../http/request/content-type.ts';
import { clip, decodePercent } from '../http/request/key.ts';
import { writeJson, type AnswerTarget } from '../http/response/answer.ts';
import { PLUGIN_LABEL, throwIf, isErrorCode, problemObject, RETRY_AFTER_SECONDS, statusOf } from '../problem.ts';
import type { DataCalls, PluginCall } from './data-calls.ts';
import {
  array,
  boolean,
  described,
  inPath,
  integer,
  LIST_HEADERS,
  object,
  ok,
  problem,
  string,
  type Schema,
} from './openapi-parts.ts';
import type { HttpOperation, Route } from './operation.ts';

const METHODS = /^[A-Z]+(?:, [A-Z]+)*$/;

/** The rest of the URL after this prefix is the key on which the caller needs a right. */
const API = '/api/v1/';
const NAME_OFFSET = `${API}plugins/`.length;
/** Matches paths that need decoding or checks. Any other path is used as the key unchanged. */
const UNUSUAL = /[^!-$&-~]|\/\./;

/** For a larger body, the node asks whether the plugin would reject the call before it receives the body. */
const LARGE_BODY_BYTES = 64 << 10;

const TRIGGER = object(
  { name: string, runsHere: boolean, revision: integer, lagSeconds: { type: 'number' }, error: string },
  ['name', 'runsHere', 'revision'],
);
const PLUGIN = object(
  {
    name: string,
    state: { enum: ['starting', 'running', 'failed'] },
    restarts: integer,
    error: string,
    routes: array(string),
    triggers: array(TRIGGER),
  },
  ['name', 'state', 'restarts', 'routes', 'triggers'],
);
const RESPONSES: Schema = {
  200: ok("the response of the plugin's route handler", {}, LIST_HEADERS),
  403: problem(
    'forbidden: the caller lacks the right to read or write the key plugins/{path}, ' +
      'which controls access to this route',
  ),
  404: problem('route_not_found: this node has no such plugin, or the plugin no such route'),
  405: problem('method_not_allowed'),
  413: problem('too_large: the body or the answer has more than 16 MiB'),
  '4XX': problem('an error with a code that the plugin defines'),
  500: problem('plugin_failed: the handler threw an exception'),
  503: problem('plugin_unavailable, overloaded: nothing was executed; see Retry-After'),
  504: problem('deadline_exceeded: the request timed out, and may or may not have taken effect'),
};
const BODY: Schema = {
  required: false,
  content: { 'application/json': { schema: {} }, 'application/octet-stream': {} },
};

export const PLUGIN_LIST: HttpOperation = {
  label: 'management',
  traffic: 'management',
  routes: [
    {
      method: 'get',
      path: '/api/v1/plugins',
      right: 'admin',
      operationId: 'listPlugins',
      summary: 'List the plugins of this node',
      responses: { 200: described('the plugins, in the order of the configuration', object({ items: array(PLUGIN) })) },
      handle(target, _request, _query, { plugins }) {
        writeJson(target, { items: plugins?.status() ?? [] } satisfies PluginsJson);
      },
    },
  ],
};

export const PLUGIN_ROUTES: HttpOperation = {
  label: PLUGIN_LABEL,
  traffic: 'other',
  routes: [route('get'), route('post', BODY), route('put', BODY), route('patch', BODY), route('delete')],
};

function route(method: Route<DataCalls>['method'], requestBody?: Schema): Route<DataCalls> {
  const name = method.toUpperCase();
  const takesBody = requestBody !== undefined;
  return {
    method,
    path: '/api/v1/plugins/{path}',
    pathParameter: inPath('path', string, 'the name of a plugin and one of its routes, such as bank/transfer'),
    right: 'keys',
    operationId: `${method}PluginRoute`,
    summary: `Call a ${method.toUpperCase()} route of a plugin`,
    tags: ['plugin-routes'],
    description:
      'Passes the request and its query string to the plugin. ' +
      `Requires ${method === 'get' ? 'read' : 'write'} on the key plugins/{path}.`,
    ...(takesBody && { requestBody }),
    responses: RESPONSES,
    passesQuery: true,
    handle: (target, request, _query, { plugins }) => receive(target, request, name, takesBody, plugins),
  };
}

function receive(
  target: AnswerTarget,
  request: HttpRequest,
  method: string,
  takesBody: boolean,
  plugins: DataCalls['plugins'],
): void {
  const { identity, context } = target;
  const { name, path, key } = pluginPath(request.getUrl());
  // The right comes first, so that a user without it does not learn which plugins there are.
  throwIf(rightRefusal(target, method, key));
  const plugin = plugins?.named(name);
  if (plugin === undefined) throw noPlugin(name);
  const { contentType, contentLength } = context.headers;
  if (takesBody && contentLength > LARGE_BODY_BYTES && contentLength <= context.limits.maxBodyBytes) {
    throwIf(plugin.refusal(contentLength));
  }
  const query = request.getQuery() ?? '';
  const user = identity?.user ?? null;
  const token = identity === null ? '' : tokenOf(request, context.guard);
  const exchange = new Exchange(target);
  const refusal = (): CairnError | null => rightRefusal(exchange, method, key);
  const send = (body: PluginCall['body'], bytes: number): void => {
    exchange.stage = 'detached';
    const call = { method, path, query, body, bytes, user, token, refusal };
    const id = plugin.call(call, (result) => answer(exchange, result));
    exchange.onAborted = () => plugin.cancel(id);
  };
  try {
    if (!takesBody) return send(null, 0);
    const isJson = isJsonContentType(contentType) || mediaTypeOf(contentType).endsWith('+json');
    const use = (body: Uint8Array): void => {
      // A client can hold the body back until its right is gone.
      throwIf(refusal());
      send(body.length === 0 ? null : isJson ? jsonText(body) : body, body.length);
    };
    readBody(exchange, context.limits.maxBodyBytes, use, !isJson);
  } catch (error) {
    exchange.fail(error);
  }
}

function rightRefusal({ identity, context }: AnswerTarget, method: string, key: string): CairnError | null {
  if (identity === null) return context.admission.refusal(null, FOR_KEYS);
  return identity.keyRefusal(method === 'GET' ? 'read' : 'write', Buffer.from(key));
}

function noPlugin(name: string): CairnError {
  const message = `this node has no plugin named ${JSON.stringify(clip(name))}; --plugin adds one`;
  return new CairnError('route_not_found', message);
}

/** The plugin's process parses the text, so that a large body does not hold up the node. */
function jsonText(body: Uint8Array): string {
  if (isUtf8(body)) return Buffer.from(body.buffer, body.byteOffset, body.length).toString();
  const remedy = 'send bytes with Content-Type: application/octet-stream';
  throw new CairnError('invalid_json', `the body: expected JSON in UTF-8, found other bytes; ${remedy}`);
}

function answer(exchange: Exchange, result: AnswerMessage | CairnError): void {
  if (result instanceof CairnError) return exchange.fail(result);
  const node = exchange.context.dataHeaders(-1);
  // The handler has run, so an answer that finds no room must not say that nothing was executed.
  if ('json' in result) return exchange.answerValues(`application/json${node}`, result.json);
  let json: string;
  try {
    json = pluginProblemJson(result.problem, exchange.requestId);
  } catch {
    // A problem can hold a caller's body, nested too deeply for the stack. That must not end the node.
    return exchange.fail(
      new CairnError('plugin_failed', 'the plugin threw an error that cannot be encoded as JSON for the response'),
    );
  }
  const headers = `application/problem+json${node}${pluginProblemHeaders(result.problem)}`;
  exchange.answerValues(headers, json, statusOfProblem(result.problem));
}

interface PluginPath {
  readonly name: string;
  /** What follows the name, not decoded. */
  readonly path: string;
  /** `plugins/{name}{path}`, decoded. */
  readonly key: string;
}

/**
 * The right is checked on the path that the plugin routes. The plugin splits at slashes and then decodes each segment,
 * so a slash within a segment stays `%2F` in the key, and a percent sign `%25`. The segments `.` and `..` are rejected,
 * because a proxy might resolve them while the node does not.
 */
function pluginPath(url: string): PluginPath {
  const slash = url.indexOf('/', NAME_OFFSET);
  const path = slash === -1 ? '' : url.slice(slash);
  const name = url.slice(NAME_OFFSET, url.length - path.length);
  const key = url.slice(API.length);
  if (key.length <= MAX_USER_KEY_BYTES && !UNUSUAL.test(key)) return { name, path, key };
  const segments = key.split('/').map(segmentOfKey);
  const decoded = segments.join('/');
  const bytes = Buffer.byteLength(decoded);
  if (bytes <= MAX_USER_KEY_BYTES) return { name: segments[1] ?? '', path, key: decoded };
  throw invalidRequest(`the path: expected at most ${MAX_USER_KEY_BYTES} bytes after ${API}, found ${bytes}`);
}

function segmentOfKey(encoded: string): string {
  const segment = decodePercent(encoded, 'the path', 'invalid_request');
  if (segment === '.' || segment === '..') throw invalidRequest(`the path must not contain the segment "${segment}"`);
  return segment.replaceAll('%', '%25').replaceAll('/', '%2F');
}

/**
 * An error of the plugin's client has the status that its code has in the rest of the API. The
 * codes that only the client has say that the connection to the node has failed.
 */
export function statusOfProblem({ status, code, extra }: PluginProblem): number {
  if (status !== undefined) return status;
  if (extra?.['outcome'] === 'unknown') return 504;
  return isErrorCode(code) ? statusOf(code) : 503;
}

/** Clients of the Open Inference Protocol read only the member `error`. */
function pluginProblemJson(problem: PluginProblem, requestId: string): string {
  const { code, message, extra } = problem;
  const words = code.replaceAll('_', ' ');
  const own = { type: `urn:cairn:problem:${code}`, title: words.charAt(0).toUpperCase() + words.slice(1) };
  const kind = isErrorCode(code) ? problemObject(new CairnError(code, message)) : own;
  const status = statusOfProblem(problem);
  return JSON.stringify({ error: message, ...extra, ...kind, status, detail: message, code, requestId });
}

/** The header that HTTP demands beside the status, with its line break. No text of a caller gets into it. */
function pluginProblemHeaders(problem: PluginProblem): string {
  const { allow, retryAfter } = problem.extra ?? {};
  switch (statusOfProblem(problem)) {
    case 401:
      return '\r\nWWW-Authenticate: Bearer realm="cairn"';
    case 405:
      return `\r\nAllow: ${typeof allow === 'string' && METHODS.test(allow) ? allow : ''}`;
    case 429:
    case 503:
    case 507:
      return `\r\nRetry-After: ${Number.isSafeInteger(retryAfter) ? Math.max(0, Number(retryAfter)) : RETRY_AFTER_SECONDS}`;
    default:
      return '';
  }
}
