import type { Identity } from '../../../database/access/identity.ts';
import type { LogFields } from '../../../base/logger.ts';
import { parseJsonText } from '../../../base/parse-json.ts';
import type { IndexJson } from '../../../base/query-json.ts';
import { MAX_QUERY_BYTES } from '../../../encoding/json/filter/parse-filter.ts';
import { readRequest } from '../../../encoding/json/query/request-object.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import { indexNotFound, parseIndexDefinition } from '../../../database/index-catalog/index-definitions.ts';
import type { CatalogFence } from '../../../database/schemas/catalog-fence.ts';
import { NO_BYTES } from '../binary/requests.ts';
import { answerLater, type Exchange } from '../http/exchange.ts';
import { receiveJson } from '../http/request/body.ts';
import { decodePercent } from '../http/request/key.ts';
import { changeOrConfirm } from './catalog-change.ts';
import { catalogRequest } from './catalog-request.ts';
import type { IndexCalls } from './data-calls.ts';
import { callerOf } from './management/json-route.ts';
import { array, boolean, inPath, jsonBody, LIST_HEADERS, object, ok, problem, string } from './openapi-parts.ts';
import type { Operation } from './operation.ts';
import { INDEX, INDEX_DEFINITION } from './query-schemas.ts';

const PATH = '/api/v1/indexes';
const UNAVAILABLE = problem('unavailable, overloaded; see Retry-After');

/** Lists, creates and removes secondary indexes. */
export const INDEXES_OPERATION: Operation<'indexes'> = {
  label: 'indexes',
  traffic: 'other',
  routes: [
    {
      method: 'get',
      path: PATH,
      right: 'user',
      operationId: 'listIndexes',
      summary: 'List indexes',
      description: 'The indexes whose keys the user has the right to read. An administrator sees all indexes.',
      responses: {
        200: ok('the indexes, sorted by name', object({ items: array(INDEX) }, ['items']), LIST_HEADERS),
        503: UNAVAILABLE,
      },
      handle: (target, _request, _query, { indexes }) =>
        answerLater(target, async (exchange) => answerJson(exchange, await listIndexes(indexes, exchange.identity))),
    },
    {
      method: 'get',
      path: `${PATH}/{name}`,
      right: 'user',
      operationId: 'getIndex',
      summary: 'Get an index',
      responses: {
        200: ok('the definition and state of the index', INDEX, LIST_HEADERS),
        404: problem('index_not_found'),
        503: UNAVAILABLE,
      },
      pathParameter: inPath('name', { ...string, pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$' }),
      handle: (target, request, _query, { indexes }) =>
        answerLater(target, async (exchange) =>
          answerJson(exchange, await getIndex(indexes, exchange.identity, nameOf(request))),
        ),
    },
    {
      method: 'put',
      path: `${PATH}/{name}`,
      right: 'user',
      operationId: 'createIndex',
      summary: 'Create an index',
      description:
        'Returns immediately, and builds the index in the background. Repeating the same definition is safe. ' +
        'The call needs the right admin, unless the user can see an identical index.',
      requestBody: jsonBody(INDEX_DEFINITION),
      responses: {
        200: ok('the index; `state` says whether queries can use it', INDEX, LIST_HEADERS),
        400: problem('invalid_query, with the path of the mistake in the request; invalid_json'),
        409: problem(
          'index_refused: an index of this name has a different definition; read_only: the cluster is a mirror',
        ),
        413: problem('too_large: too many indexes'),
        501: problem('not_implemented: the cluster version is too low for this call; run `cairn cluster upgrade`'),
        503: UNAVAILABLE,
      },
      handle(target, request, _query, calls) {
        const name = nameOf(request);
        const create = async (exchange: Exchange, definition: unknown): Promise<void> =>
          answerJson(
            exchange,
            await createIndex(calls.indexes, exchange.identity, name, definition, null, callerOf(exchange)),
          );
        receiveJson(target, (exchange, body) => exchange.failOn(create(exchange, definitionOf(body))), MAX_QUERY_BYTES);
      },
    },
    {
      method: 'delete',
      path: `${PATH}/{name}`,
      right: 'admin',
      operationId: 'deleteIndex',
      summary: 'Delete an index',
      description: 'Returns immediately, and removes the index entries in the background.',
      responses: {
        200: ok('`deleted` says whether the index existed', object({ name: string, deleted: boolean }), LIST_HEADERS),
        409: problem('read_only: this cluster is a mirror; send the request to its source cluster'),
        503: UNAVAILABLE,
      },
      handle: (target, request, _query, { indexes }) =>
        answerLater(target, async (exchange) =>
          answerJson(exchange, await indexes.remove(nameOf(request), callerOf(exchange))),
        ),
    },
  ],
  request: catalogRequest({
    nameOf: ({ name }) => name ?? '',
    async run(action, fields, { indexes }, identity, fence, caller) {
      const name = fields.name ?? '';
      switch (action) {
        case 'list':
          return JSON.stringify(await listIndexes(indexes, identity));
        case 'get':
          return JSON.stringify(await getIndex(indexes, identity, name));
        case 'set':
          return JSON.stringify(
            await createIndex(indexes, identity, name, definitionOf(fields.json ?? NO_BYTES), fence, caller),
          );
        case 'delete':
          return JSON.stringify(await indexes.remove(name, caller));
      }
    },
  }),
};

async function listIndexes(indexes: IndexCalls, identity: Identity | null): Promise<object> {
  return { items: (await indexes.list()).filter((index) => maySee(identity, index)) };
}

async function getIndex(indexes: IndexCalls, identity: Identity | null, name: string): Promise<IndexJson> {
  const index = await indexes.get(name);
  if (!maySee(identity, index)) throw indexNotFound(name);
  return index;
}

function createIndex(
  indexes: IndexCalls,
  identity: Identity | null,
  name: string,
  body: unknown,
  fence: CatalogFence | null,
  caller: LogFields,
): Promise<IndexJson> {
  const findIdentical = async (): Promise<IndexJson | null> => {
    const wanted = parseIndexDefinition(name, body);
    return maySee(identity, wanted) ? indexes.findIdentical(wanted) : null;
  };
  return changeOrConfirm(identity, () => indexes.create(name, body, fence, caller), findIdentical);
}

/** A definition reveals a prefix and the members of its values, so only users with a right there may see it. */
function maySee(identity: Identity | null, { prefix }: Pick<IndexJson, 'prefix'>): boolean {
  return identity === null || identity.maySeeIndex(Buffer.from(prefix, 'utf8'));
}

function nameOf(request: HttpRequest): string {
  return decodePercent(request.getUrl().slice(PATH.length + 1), 'the name', 'invalid_request');
}

/** JSON.parse alone would take the last of two members with one name. */
function definitionOf(body: Uint8Array): unknown {
  readRequest(body).object(Object.keys(INDEX_DEFINITION.properties));
  return parseJsonText(Buffer.from(body).toString('utf8'));
}

function answerJson(exchange: Exchange, answer: object): void {
  exchange.answer(200, `application/json${exchange.context.dataHeaders(-1)}`, JSON.stringify(answer));
}
