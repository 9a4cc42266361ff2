import { array, integer, object, string, type Schema } from './openapi-parts.ts';
import { withExplicitTypes } from './openapi-types.ts';
import type { Route } from './operation.ts';
import { ALL_OPERATIONS } from './table.ts';

/** The OpenAPI 3.1 description of both ports. */
export const OPENAPI: Schema = {
  openapi: '3.1.0',
  info: {
    title: 'Cairn',
    version: '1',
    description:
      'A distributed JSON key/value store. The management port serves all calls, ' +
      'and the data port serves the data calls. Every call accepts the header X-Request-Id, ' +
      'and every response includes it.',
    license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
  },
  // Only a relative URL is right behind every proxy. A generator that reads a saved copy needs the absolute URLs.
  servers: [
    { url: '/', description: 'the port that serves this document' },
    { url: 'http://localhost:8080', description: 'the default data port' },
    { url: 'http://localhost:8081', description: 'the default management port' },
  ],
  tags: [
    { name: 'data', description: 'calls that both the data port and the management port serve' },
    { name: 'management', description: 'calls that only the management port serves' },
    {
      name: 'plugin-routes',
      description: 'the routes that plugins add; each plugin defines its own requests and responses',
    },
  ],
  // Without authentication, requests need no token.
  security: [{}, { token: [] }],
  paths: describePaths(),
  components: {
    securitySchemes: {
      token: { type: 'http', scheme: 'bearer', description: 'a token from a login, or from POST /api/v1/auth/tokens' },
    },
    schemas: {
      Revision: {
        type: 'integer',
        minimum: 1,
        maximum: Number.MAX_SAFE_INTEGER,
        description: 'the revision of a write; the ETag is this number in double quotes',
      },
      JsonPatch: {
        ...array(
          object(
            {
              op: { enum: ['add', 'remove', 'replace', 'move', 'copy', 'test'] },
              path: {
                ...string,
                description: 'the place in the value to which the operation applies, as a JSON pointer',
              },
              from: {
                ...string,
                description: 'the place to move or copy from, as a JSON pointer; required for "move" and "copy"',
              },
              value: { description: 'the value of the operation; required for add, replace and test' },
            },
            ['op', 'path'],
          ),
        ),
        maxItems: 1000,
        description: 'a JSON patch (RFC 6902)',
      },
      Problem: {
        type: 'object',
        description: 'an error in the format of RFC 9457, with a stable `code`',
        properties: {
          type: string,
          title: string,
          status: { type: 'integer' },
          detail: string,
          code: string,
          currentRevision: {
            ...integer,
            description:
              "only in a precondition_failed error: the key's current revision, or 0 if the key does not exist",
          },
          minRevision: {
            ...integer,
            description: 'only in a history_gone error: the oldest revision that can still be read',
          },
          requestId: {
            ...string,
            description:
              'the id of the request, as in the header X-Request-Id; absent from the errors of single keys in a batch',
          },
        },
        required: ['type', 'title', 'status', 'detail', 'code'],
        additionalProperties: true,
      },
    },
  },
};

let served: Schema | undefined;

/** The document at /openapi.json. The first request completes it, so that a node starts without this work. */
export function servedOpenApi(): Schema {
  served ??= withExplicitTypes(OPENAPI);
  return served;
}

function describePaths(): Schema {
  const paths: Record<string, Record<string, unknown>> = {};
  const add = (tag: string, route: Route<never>): void => {
    const { operationId, summary, description, parameters, requestBody, responses, pathParameter, head } = route;
    const tags = [tag, ...(route.tags ?? [])];
    const described = { tags, operationId, summary, description, parameters, requestBody, responses };
    const path = (paths[route.path] ??= {});
    if (pathParameter !== undefined) path['parameters'] = [pathParameter];
    path[route.method] = described;
    if (head !== undefined) path['head'] = { ...described, ...head };
  };
  for (const { routes, managementRoutes = [] } of ALL_OPERATIONS) {
    for (const route of routes) add('data', route);
    for (const route of managementRoutes) add('management', route);
  }
  return paths;
}
