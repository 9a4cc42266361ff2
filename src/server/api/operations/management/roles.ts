import { mustHave } from '../../../../database/access/auth-config.js';
import { RateLimit } from '../../../../database/access/rate-limits.js';
import { rulesOf } from '../../../../base/roles.js';
import { CairnError } from '../../../../base/errors.js';
import { array, inPath, object, string, type Schema } from '../openapi-parts.js';
import {
  accessBody,
  answers,
  AUTH_PATH,
  commitChange,
  changes,
  nameReader,
  NOT_FOUND,
  rule,
  stored,
} from './access-changes.js';
import { configOf, FOR_ADMINS, ROLE_NAME } from './access-policy.js';
import { jsonRoute, managementOperation } from './json-route.js';

const ONE_ROLE = { ...FOR_ADMINS, path: `${AUTH_PATH}/roles/{name}`, argument: nameReader(ROLE_NAME, 'a role') };

const rateLimit: Schema = {
  ...string,
  pattern: '^[1-9][0-9]{0,8}/[sm]$',
  examples: ['5000/s'],
  description: 'the request rate that each node accepts from each user with this role; overrides --rate-limit',
};
const roleSchema: Schema = object({ name: string, allow: array(rule), rateLimit }, ['name', 'allow']);

/** Lists, sets and removes the roles of role-based access control (RBAC). */
export const ROLES = managementOperation(
  jsonRoute({
    ...FOR_ADMINS,
    method: 'get',
    path: `${AUTH_PATH}/roles`,
    operationId: 'listRoles',
    summary: 'List roles',
    responses: answers(object({ items: array(roleSchema) })),
    answer: async (_, { accessCalls }) => ({ items: (await configOf(accessCalls)).roles }),
  }),
  jsonRoute({
    ...ONE_ROLE,
    method: 'get',
    operationId: 'getRole',
    summary: 'Get a role',
    responses: { ...answers(roleSchema), ...NOT_FOUND },
    pathParameter: inPath('name'),
    answer: async ({ argument }, { accessCalls }) => mustHave('role', (await configOf(accessCalls)).roles, argument),
  }),
  jsonRoute({
    ...ONE_ROLE,
    method: 'put',
    operationId: 'setRole',
    summary: 'Create or replace a role',
    responses: changes({ name: string, allow: array(rule), rateLimit }, ['name', 'allow']),
    body: accessBody(
      { allow: { ...array(rule), examples: [[{ prefix: 'orders/', rights: ['read', 'write'] }]] }, rateLimit },
      ['allow'],
    ),
    async answer({ exchange, argument: name, members }, { accessCalls }) {
      const limit = members.has('rateLimit') ? { rateLimit: rateLimitOf(members.value('rateLimit')).toString() } : {};
      const role = { name, allow: rulesOf(members.value('allow')), ...limit };
      return stored(await commitChange(accessCalls, exchange, { what: 'role', role }), role);
    },
  }),
  jsonRoute({
    ...ONE_ROLE,
    method: 'delete',
    operationId: 'deleteRole',
    summary: 'Delete a role',
    responses: changes({ name: string }),
    answer: async ({ exchange, argument: name }, { accessCalls }) =>
      stored(await commitChange(accessCalls, exchange, { what: 'no-role', name }), { name }),
  }),
);

function rateLimitOf(text: unknown): RateLimit {
  try {
    return RateLimit.parse(text);
  } catch (error) {
    throw new CairnError('invalid_request', `"rateLimit": ${(error as Error).message}`, { cause: error });
  }
}
