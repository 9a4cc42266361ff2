import { CLUSTER_RIGHTS, KEY_RIGHTS } from '../../access/roles.js';
import {
  array,
  boolean,
  duration,
  integer,
  json,
  object,
  parameter,
  problem,
  string,
  type Schema,
} from '../operations/openapi-parts.js';

const time: Schema = { ...string, format: 'date-time' };
const pending: Schema = { ...array(string), description: 'with 202: nodes that have not confirmed the change' };
const rights: Schema = { type: 'array', items: { enum: KEY_RIGHTS }, minItems: 1 };
const rule: Schema = {
  oneOf: [
    object({ prefix: string, rights }),
    object({ key: string, rights }),
    object({ cluster: { type: 'array', items: { enum: CLUSTER_RIGHTS }, minItems: 1 } }),
  ],
};
const rateLimit: Schema = {
  ...string,
  pattern: '^[1-9][0-9]{0,8}/[sm]$',
  examples: ['5000/s'],
  description: 'requests that each node takes from each user with the role; counts instead of --rate-limit',
};
const role: Schema = object({ name: string, allow: array(rule), rateLimit }, ['name', 'allow']);
const user: Schema = object({ name: string, roles: array(string), hasPassword: boolean });
const token: Schema = object({ id: string, user: string, note: string, createdAt: time, expiresAt: time });

const REFUSED: Schema = {
  400: problem('invalid_request, invalid_json'),
  401: problem('unauthenticated'),
  403: problem('forbidden, with right'),
  409: problem('access_refused: for example the last administrator can not be removed'),
  503: problem('unavailable: the cluster map has no leader'),
};
const NOT_FOUND: Schema = { 404: problem('name_not_found') };

function answers(schema: Schema): Schema {
  return { 200: { description: 'done', content: json(schema) }, ...REFUSED };
}

/** A change is answered with 202 while some nodes don't know it. */
function changes(properties: Record<string, Schema>, required: string[] = Object.keys(properties)): Schema {
  const content = json(object({ ...properties, pending }, required));
  return {
    200: { description: 'all nodes know it', content },
    202: { description: 'stored, but some nodes have not confirmed it', content },
    ...REFUSED,
  };
}

function body(schema: Schema): Schema {
  return { required: true, content: json(schema) };
}

const named = (name: string): readonly Schema[] => [{ name, in: 'path', required: true, schema: string }];
const tags = ['management'];

/** Users, roles and tokens. */
export const ACCESS_PATHS: Record<string, Schema> = {
  '/api/v1/auth/login': {
    post: {
      tags: ['data'],
      operationId: 'login',
      requestBody: body(
        object(
          {
            user: string,
            password: string,
            cookie: {
              ...boolean,
              examples: [true],
              description: 'for browsers: the token comes as a cookie that scripts do not see',
            },
          },
          ['user', 'password'],
        ),
      ),
      responses: {
        200: {
          description: 'the token is valid for 12 hours',
          content: json(object({ token: string, expiresAt: time }, ['expiresAt'])),
        },
        401: problem('unauthenticated'),
        429: problem('rate_limited: too many wrong passwords; see Retry-After'),
      },
    },
    delete: {
      tags: ['data'],
      operationId: 'logout',
      description: "Removes a browser's cookie. Its token counts until it ends, or until it is revoked.",
      responses: { 200: { description: 'removed', content: json(object({ loggedOut: { const: true } })) } },
    },
  },
  '/api/v1/auth/init': {
    post: {
      tags,
      operationId: 'initAccess',
      description: 'Makes the first administrator. The token is in the file admin-token of a data directory.',
      requestBody: body(object({ user: string, password: string })),
      responses: changes({ name: string, warning: string }, ['name']),
    },
  },
  '/api/v1/auth': {
    get: {
      tags,
      operationId: 'accessStatus',
      responses: answers(
        object(
          {
            enabled: { ...boolean, description: 'the cluster wants tokens' },
            required: { ...boolean, description: 'this node wants tokens' },
            initialized: { ...boolean, description: 'there is an administrator' },
            epoch: integer,
            user: { type: ['string', 'null'] },
            allow: { ...array(rule), description: 'what the roles of the user allow' },
          },
          ['enabled', 'required', 'initialized', 'epoch', 'user'],
        ),
      ),
    },
    put: {
      tags,
      operationId: 'enableAccess',
      requestBody: body(object({ enabled: { ...boolean, examples: [true] } })),
      responses: changes({ enabled: boolean }),
    },
  },
  '/api/v1/auth/keys': {
    post: {
      tags,
      operationId: 'replaceKeys',
      description: 'All tokens end, and new ones are signed with a new key. For a key that was stolen.',
      responses: changes({ key: string }),
    },
  },
  '/api/v1/auth/can-i': {
    get: {
      tags,
      operationId: 'canI',
      parameters: [
        parameter('user', 'without it: who asks', string),
        parameter('right', 'read or write, with key or prefix; admin, backup or metrics', string),
        parameter('key', 'one key', string),
        parameter('prefix', 'all keys that begin with this', string),
      ],
      responses: answers(object({ user: string, allowed: boolean, reason: string }, ['user', 'allowed'])),
    },
  },
  '/api/v1/auth/users': {
    get: { tags, operationId: 'listUsers', responses: answers(object({ items: array(user) })) },
  },
  '/api/v1/auth/users/{name}': {
    parameters: named('name'),
    get: { tags, operationId: 'getUser', responses: { ...answers(user), ...NOT_FOUND } },
    put: {
      tags,
      operationId: 'setUser',
      description: 'Makes a user, or changes it. What is missing stays as it is. Users may change their own password.',
      requestBody: body(
        object(
          {
            password: {
              type: ['string', 'object'],
              description: 'at least 8 characters; or {"hash"} with the hash of argon2id that a backup has',
              examples: ['correct horse'],
            },
            roles: array(string),
            currentPassword: { ...string, description: 'needed to change the own password' },
          },
          [],
        ),
      ),
      responses: { ...changes({ name: string }), ...NOT_FOUND },
    },
    delete: { tags, operationId: 'deleteUser', responses: changes({ name: string }) },
  },
  '/api/v1/auth/roles': {
    get: { tags, operationId: 'listRoles', responses: answers(object({ items: array(role) })) },
  },
  '/api/v1/auth/roles/{name}': {
    parameters: named('name'),
    get: { tags, operationId: 'getRole', responses: { ...answers(role), ...NOT_FOUND } },
    put: {
      tags,
      operationId: 'setRole',
      requestBody: body(
        object(
          { allow: { ...array(rule), examples: [[{ prefix: 'orders/', rights: ['read', 'write'] }]] }, rateLimit },
          ['allow'],
        ),
      ),
      responses: changes({ name: string, allow: array(rule), rateLimit }, ['name', 'allow']),
    },
    delete: { tags, operationId: 'deleteRole', responses: changes({ name: string }) },
  },
  '/api/v1/auth/tokens': {
    get: {
      tags,
      operationId: 'listTokens',
      description: 'Those for programs; logins are not listed. Who is no administrator sees the own ones.',
      responses: answers(object({ items: array(token) })),
    },
    post: {
      tags,
      operationId: 'makeToken',
      description: 'A token for a program. It is shown only once.',
      requestBody: body(
        object(
          {
            user: { ...string, description: 'without it: who asks' },
            note: { ...string, description: 'what it is for' },
            ttl: {
              ...duration,
              minimum: 1,
              description: 'seconds, or a duration such as "30d", at most a year; without it: 90 days',
              examples: [3600],
            },
          },
          [],
        ),
      ),
      responses: { ...changes({ id: string, user: string, token: string, expiresAt: time }), ...NOT_FOUND },
    },
  },
  '/api/v1/auth/tokens/{id}': {
    parameters: named('id'),
    delete: {
      tags,
      operationId: 'revokeToken',
      description: 'Also ends a login, by the id in its token.',
      responses: changes({ id: string }),
    },
  },
};
