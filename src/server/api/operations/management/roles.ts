import { mustHave } from '../../../../database/access/auth-config.ts';
import { RateLimit } from '../../../../database/access/rate-limits.ts';
import { rulesOf } from '../../../../base/roles.ts';
import { CairnError } from '../../../../base/errors.ts';
import {
  array,
  CONDITION_FAILED,
  ETAG_HEADER,
  IF_UNCHANGED,
  inPath,
  object,
  string,
  type Schema,
} from '../openapi-parts.ts';
import {
  accessBody,
  answers,
  AUTH_PATH,
  commitIfUnchanged,
  ETAGS,
  etagsOf,
  changes,
  nameReader,
  NOT_FOUND,
  rule,
  stored,
  contentVersionOf,
} from './access-changes.ts';
import { configOf, FOR_ADMINS, ROLE_NAME } from './access-policy.ts';
import { jsonRoute, managementOperation, Tagged } from './json-route.ts';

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
    responses: answers(object({ items: array(roleSchema), etags: ETAGS })),
    async answer(_, { accessCalls }) {
      const { roles } = await configOf(accessCalls);
      return { items: roles, etags: etagsOf(roles) };
    },
  }),
  jsonRoute({
    ...ONE_ROLE,
    method: 'get',
    operationId: 'getRole',
    summary: 'Get a role',
    responses: { ...answers(roleSchema, ETAG_HEADER), ...NOT_FOUND },
    pathParameter: inPath('name'),
    async answer({ argument }, { accessCalls }) {
      const found = mustHave('role', (await configOf(accessCalls)).roles, argument);
      return new Tagged(found, contentVersionOf(found));
    },
  }),
  jsonRoute({
    ...ONE_ROLE,
    method: 'put',
    operationId: 'setRole',
    summary: 'Create or replace a role',
    parameters: IF_UNCHANGED,
    responses: { ...changes({ name: string, allow: array(rule), rateLimit }, ['name', 'allow']), ...CONDITION_FAILED },
    body: accessBody(
      { allow: { ...array(rule), examples: [[{ prefix: 'orders/', rights: ['read', 'write'] }]] }, rateLimit },
      ['allow'],
    ),
    async answer(call, { accessCalls }) {
      const { argument: name, members } = call;
      const limit = members.has('rateLimit') ? { rateLimit: rateLimitOf(members.value('rateLimit')).toString() } : {};
      const role = { name, allow: rulesOf(members.value('allow')), ...limit };
      return stored(await commitIfUnchanged(accessCalls, call, 'role', { what: 'role', role }), role);
    },
  }),
  jsonRoute({
    ...ONE_ROLE,
    method: 'delete',
    operationId: 'deleteRole',
    summary: 'Delete a role',
    parameters: IF_UNCHANGED,
    responses: { ...changes({ name: string }), ...CONDITION_FAILED },
    async answer(call, { accessCalls }) {
      const name = call.argument;
      return stored(await commitIfUnchanged(accessCalls, call, 'role', { what: 'no-role', name }), { name });
    },
  }),
);

function rateLimitOf(text: unknown): RateLimit {
  try {
    return RateLimit.parse(text);
  } catch (error) {
    throw new CairnError('invalid_request', `"rateLimit": ${(error as Error).message}`, { cause: error });
  }
}
