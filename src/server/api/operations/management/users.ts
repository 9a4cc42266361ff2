import { areTexts } from '../../../../database/access/copied-access.ts';
import { mustHave, type AuthConfig } from '../../../../database/access/auth-config.ts';
import type { Identity } from '../../../../database/access/identity.ts';
import { CairnError } from '../../../../base/errors.ts';
import { networkOf } from '../../client-address.ts';
import type { JsonMembers } from '../../http/request/json-members.ts';
import {
  array,
  boolean,
  CONDITION_FAILED,
  ETAG_HEADER,
  IF_UNCHANGED,
  inPath,
  object,
  string,
  type Schema,
} from '../openapi-parts.ts';
import { throwIf } from '../../problem.ts';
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
  requireUser,
  stored,
  contentVersionOf,
} from './access-changes.ts';
import { configOf, FOR_ADMINS, FOR_USERS, USER_NAME } from './access-policy.ts';
import type { ManagementCalls } from './calls.ts';
import { jsonRoute, managementOperation, Tagged, type JsonCall } from './json-route.ts';

const PASSWORD_HASH = /^\$argon2id\$v=19\$m=(\d{1,6}),t=(\d{1,2}),p=1\$[\w+/]{22,88}\$[\w+/]{43,88}$/;
const MAX_HASH_KIB = 64 << 10;
const MAX_HASH_PASSES = 4;
const WRONG_CURRENT_PASSWORD = 'currentPassword: the current password is wrong';

const ONE_USER = { path: `${AUTH_PATH}/users/{name}`, argument: nameReader(USER_NAME, 'a user') };
const user: Schema = object({ name: string, roles: array(string), hasPassword: boolean });

/** Lists, makes, changes and removes users. */
export const USERS = managementOperation(
  jsonRoute({
    ...FOR_ADMINS,
    method: 'get',
    path: `${AUTH_PATH}/users`,
    operationId: 'listUsers',
    summary: 'List users',
    responses: answers(object({ items: array(user), etags: ETAGS })),
    async answer(_, { accessCalls }) {
      const { users } = await configOf(accessCalls);
      return { items: users.map(entryOf), etags: etagsOf(users) };
    },
  }),
  jsonRoute({
    ...FOR_ADMINS,
    ...ONE_USER,
    method: 'get',
    operationId: 'getUser',
    summary: 'Get a user',
    responses: { ...answers(user, ETAG_HEADER), ...NOT_FOUND },
    pathParameter: inPath('name'),
    async answer({ argument }, { accessCalls }) {
      const found = mustHave('user', (await configOf(accessCalls)).users, argument);
      return new Tagged(entryOf(found), contentVersionOf(found));
    },
  }),
  jsonRoute({
    ...FOR_USERS,
    ...ONE_USER,
    method: 'put',
    operationId: 'setUser',
    summary: 'Create or update a user',
    description:
      'Creates the user, or changes the fields that the request contains; omitted fields are unchanged. ' +
      'Users without the admin right may change only their own password.',
    parameters: IF_UNCHANGED,
    responses: { ...changes({ name: string }), ...NOT_FOUND, ...CONDITION_FAILED },
    body: accessBody(
      {
        password: {
          type: ['string', 'object'],
          description:
            'the new password, of at least 8 characters; or {"hash": ' +
            '"..."} with the argon2id hash of a password from a backup',
          examples: ['correct horse'],
        },
        roles: array(string),
        currentPassword: {
          ...string,
          description: "the user's current password; required to change your own password",
        },
      },
      [],
    ),
    answer: setUser,
  }),
  jsonRoute({
    ...FOR_ADMINS,
    ...ONE_USER,
    method: 'delete',
    operationId: 'deleteUser',
    summary: 'Delete a user',
    parameters: IF_UNCHANGED,
    responses: { ...changes({ name: string }), ...CONDITION_FAILED },
    async answer(call, { accessCalls, feeds }) {
      const name = call.argument;
      const deleted = await commitIfUnchanged(accessCalls, call, 'user', { what: 'no-user', name });
      await feeds?.pauseOfDeletedUser(name);
      return stored(deleted, { name });
    },
  }),
);

function entryOf({ name, password, roles }: AuthConfig['users'][number]): object {
  return { name, roles, hasPassword: password !== '' };
}

async function setUser(call: JsonCall, { accessCalls }: ManagementCalls): Promise<object> {
  const { exchange, argument: name, members } = call;
  const { access, logins } = accessCalls;
  access.refuseOnMirror();
  const identity = requireUser(exchange.identity);
  const storedHash = hashOf(members, identity);
  const password = storedHash === null ? members.optionalText('password') : undefined;
  const current = members.optionalText('currentPassword');
  const roles = members.value('roles');
  if (roles !== undefined && !areTexts(roles)) throw members.wrong('roles', 'a list of names');
  if (members.has('password') && name.includes('#'))
    throw members.wrong('password', 'no password for a user of an external issuer');
  // The current password is required, so that a stolen session is not enough to take over the account.
  let known = {};
  const isAdmin = identity.clusterRefusal('admin') === null;
  // A request that may only create a user cannot replace a password.
  const isOwn = name === identity.user && logins.hasPassword(name) && call.condition?.absent !== true;
  if (members.has('password') && (isOwn || !isAdmin)) {
    if (current === undefined) throw members.wrong('currentPassword', 'the current password');
    const { since } = await logins
      .check(identity.user, current, networkOf(exchange.address))
      .catch((error: unknown) => {
        // 401 would tell the client that its token is not valid.
        const isWrong = error instanceof CairnError && error.code === 'unauthenticated';
        throw isWrong
          ? new CairnError('forbidden', WRONG_CURRENT_PASSWORD, { extra: { path: '/currentPassword' } })
          : error;
      });
    known = { knownSince: since };
  }
  const hash = storedHash ?? (password === undefined ? undefined : await logins.hash(password));
  const secret = hash === undefined ? {} : { password: hash };
  const wanted = { what: 'user', name, ...secret, ...known, ...(roles !== undefined && { roles }) } as const;
  return stored(await commitIfUnchanged(accessCalls, call, 'user', wanted), { name });
}

/**
 * The hash in `{"hash": "$argon2id..."}`, as a backup has it; null for another password. Only an
 * administrator may set one, as nobody has proved to know the password.
 */
function hashOf(members: JsonMembers, identity: Identity): string | null {
  const password = members.value('password');
  if (typeof password !== 'object' || password === null) return null;
  const { hash } = password as { readonly hash?: unknown };
  const [, memory, passes] = (typeof hash === 'string' && PASSWORD_HASH.exec(hash)) || [];
  // An expensive hash would delay the logins of other users.
  const isCheap = Number(memory) <= MAX_HASH_KIB && Number(passes) <= MAX_HASH_PASSES;
  if (!isCheap || Object.keys(password).length > 1)
    throw members.wrong('password', 'text, or {"hash": an argon2id hash}');
  throwIf(identity.clusterRefusal('admin'));
  return hash as string;
}
