// The routes of all plugins are one route here, because the node does not know a plugin's routes while its process is
// starting. The node checks the caller's right, collects the body, and hands the call to the plugin's process, which
// finds the handler.

import { isUtf8 } from 'node:buffer';
import { CairnError } from '../../../base/errors.js';
import type { PluginsJson } from '../../../base/plugin-json.js';
import type { AnswerMessage } from '../../../base/plugin-messages.js';
import type { HttpRequest } from '../../../ports/http.js';
import { tokenOf } from '../http/authentication.js';
import { Exchange } from '../http/exchange.js';
import { readBody } from '../http/request/body.js';
import { isJsonContentType, mediaTypeOf } from '../http/request/content-type.js';
import { clip } from '../http/request/key.js';
import { pluginPath } from '../http/request/plugin-path.js';
import { writeJson, type AnswerTarget } from '../http/response/answer.js';
import { pluginProblemHeaders, pluginProblemJson, statusOfProblem } from '../http/response/plugin-problem.js';
import { PLUGIN_LABEL, throwIf } from '../problem.js';
import type { DataCalls, PluginCall } from './data-calls.js';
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
} from './openapi-parts.js';
import type { HttpOperation, Route } from './operation.js';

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
  200: ok('the result of the handler', {}, LIST_HEADERS),
  403: problem('forbidden: the caller has no right on the key plugins/{path}'),
  404: problem('route_not_found: this node has no such plugin, or the plugin no such route'),
  405: problem('method_not_allowed'),
  413: problem('too_large: the body or the answer has more than 16 MiB'),
  '4XX': problem('a problem with a code of the plugin'),
  500: problem('plugin_failed: the handler has thrown'),
  503: problem('plugin_unavailable, overloaded: nothing was executed; see Retry-After'),
  504: problem('deadline_exceeded: the outcome is unknown'),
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
      summary: 'the plugins of the node that answers',
      responses: { 200: described('in the order of the configuration', object({ items: array(PLUGIN) })) },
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
    description: `Calls a route of a plugin, which gets the query. It needs ${method === 'get' ? 'read' : 'write'} on the key plugins/{path}.`,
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
  checkRight(target, method, key);
  const plugin = plugins?.named(name);
  if (plugin === undefined) throw noPlugin(name);
  const { contentType, contentLength, hasBody } = context.headers;
  if (takesBody && contentLength > LARGE_BODY_BYTES && contentLength <= context.limits.maxBodyBytes) {
    throwIf(plugin.refusal(contentLength));
  }
  const query = request.getQuery() ?? '';
  const user = identity?.user ?? null;
  const token = identity === null ? '' : tokenOf(request, context.guard);
  const exchange = new Exchange(target);
  const send = (body: PluginCall['body'], bytes: number): void => {
    const id = plugin.call({ method, path, query, body, bytes, user, token }, (result) => answer(exchange, result));
    exchange.onAborted = () => plugin.cancel(id);
  };
  try {
    if (!takesBody || !hasBody) return send(null, 0);
    const isJson = isJsonContentType(contentType) || mediaTypeOf(contentType).endsWith('+json');
    const use = (body: Uint8Array): void => {
      // A client can hold the body back until its right is gone.
      checkRight(exchange, method, key);
      send(body.length === 0 ? null : isJson ? jsonText(body) : body, body.length);
    };
    readBody(exchange, context.limits.maxBodyBytes, use, !isJson);
  } catch (error) {
    exchange.fail(error);
  }
}

function checkRight({ identity }: AnswerTarget, method: string, key: string): void {
  if (identity !== null) throwIf(identity.keyRefusal(method === 'GET' ? 'read' : 'write', Buffer.from(key)));
}

function noPlugin(name: string): CairnError {
  const message = `expected the name of a plugin of this node, found ${JSON.stringify(clip(name))}; --plugin adds one`;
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
  if ('json' in result) return exchange.answerValues(`application/json${node}`, result.json, 'deadline_exceeded');
  let json: string;
  try {
    json = pluginProblemJson(result.problem, exchange.requestId);
  } catch {
    // A problem can hold a caller's body, nested too deeply for the stack. That must not end the node.
    return exchange.fail(new CairnError('plugin_failed', "the plugin has failed with an error that can't be encoded"));
  }
  const headers = `application/problem+json${node}${pluginProblemHeaders(result.problem)}`;
  exchange.answerValues(headers, json, 'deadline_exceeded', statusOfProblem(result.problem));
}
