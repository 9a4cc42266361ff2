import { CLUSTER_RIGHTS, KEY_RIGHTS, type ClusterRight, type KeyRight } from '../../../../base/roles.ts';
import { invalidRequest, CairnError } from '../../../../base/errors.ts';
import { successorOfPrefix } from '../../../../base/key-ranges.ts';
import { LOGIN_MS } from '../../../../database/access/auth-config.ts';
import { cookieScope, tokenCookie, tokenOf } from '../../http/authentication.ts';
import { keyBytes } from '../../http/request/key.ts';
import { writeAnswer, type AnswerTarget } from '../../http/response/answer.ts';
import { throwIf } from '../../problem.ts';
import { array, boolean, described, integer, object, parameter, string } from '../openapi-parts.ts';
import { accessBody, answers, AUTH_PATH, commitChange, changes, requireUser, rule, stored } from './access-changes.ts';
import { FOR_ADMINS, FOR_USERS, LOCAL_USER_NAME } from './access-policy.ts';
import type { ManagementCalls, AccessCalls, BackupCalls } from './calls.ts';
import { jsonRoute, managementOperation, type JsonCall } from './json-route.ts';

/** Turns authentication on and off, and tells a client what it may do. */
export const AUTH = managementOperation(
  jsonRoute({
    ...FOR_USERS,
    right: 'anybody',
    method: 'post',
    path: `${AUTH_PATH}/init`,
    operationId: 'initAccess',
    summary: 'Create the first administrator',
    description:
      'Creates the first administrator. ' +
      "Authenticate this call with the token in the file admin-token in the node's data directory.",
    responses: changes({ name: string, warning: string }, ['name']),
    body: accessBody({ user: string, password: string }),
    argument(request, { context }, { accessCalls }) {
      accessCalls.access.refuseOnMirror();
      const token = tokenOf(request, context.guard);
      // Anonymous clients must not hold bodies back here: administrators need that memory.
      kindOf(accessCalls, token);
      return token;
    },
    answer: init,
  }),
  jsonRoute({
    right: 'user',
    method: 'get',
    path: AUTH_PATH,
    operationId: 'accessStatus',
    summary: 'Get the authentication status and the current user',
    responses: answers(
      object(
        {
          enabled: { ...boolean, description: 'whether authentication is enabled for the cluster' },
          required: {
            ...boolean,
            description:
              'whether this node requires authentication; ' +
              'a node that other machines can reach may require it even if it is not enabled for the cluster',
          },
          initialized: { ...boolean, description: 'whether an administrator exists' },
          epoch: integer,
          user: { type: ['string', 'null'] },
          allow: { ...array(rule), description: 'the rights that the current user has through all their roles' },
        },
        ['enabled', 'required', 'initialized', 'epoch', 'user'],
      ),
    ),
    async answer({ exchange: { identity } }, { accessCalls }) {
      const { isEnabled: enabled, isRequired: required, hasUsers: initialized, epoch } = accessCalls.access.known;
      const allow = identity?.roles.flatMap((role) => role.allow);
      return { enabled, required, initialized, epoch, user: identity?.user ?? null, allow };
    },
  }),
  jsonRoute({
    ...FOR_ADMINS,
    method: 'put',
    path: AUTH_PATH,
    operationId: 'enableAccess',
    summary: 'Enable or disable authentication',
    responses: changes({ enabled: boolean }),
    body: accessBody({ enabled: { ...boolean, examples: [true] } }),
    async answer({ exchange, members }, { accessCalls }) {
      const isEnabled = members.flag('enabled');
      return stored(await commitChange(accessCalls, exchange, { what: 'enabled', isEnabled }), { enabled: isEnabled });
    },
  }),
  jsonRoute({
    ...FOR_ADMINS,
    method: 'post',
    path: `${AUTH_PATH}/keys`,
    operationId: 'replaceKeys',
    summary: 'Replace the key that signs tokens',
    description:
      'Revokes all tokens, and signs new tokens with a new key. Use this call if the signing key was stolen.',
    responses: changes({ key: string }),
    async answer({ exchange }, { accessCalls }) {
      const key = accessCalls.access.newKey();
      return stored(await commitChange(accessCalls, exchange, { what: 'key', key, isOnly: true }), { key: key.id });
    },
  }),
  jsonRoute({
    ...FOR_USERS,
    method: 'get',
    path: `${AUTH_PATH}/can-i`,
    operationId: 'canI',
    summary: 'Check whether a user has a right',
    parameters: [
      parameter('user', 'the user to check; the caller by default', string),
      parameter(
        'right',
        'the right to check: read or write (with key or prefix), admin, backup, feeds, metrics, mirror or standby',
        string,
      ),
      parameter('key', 'check the right on this key', string),
      parameter('prefix', 'check all keys with this prefix', string),
    ],
    responses: answers(object({ user: string, allowed: boolean, reason: string }, ['user', 'allowed'])),
    answer: canI,
  }),
  // An edge has no password hashes, so nobody can log in there. A page could send a token with each
  // request, but an EventSource and a download can't. So this call turns a token into the cookie that
  // a login would have set.
  {
    method: 'put',
    path: `${AUTH_PATH}/cookie`,
    right: 'user',
    isAboutAccess: true,
    operationId: 'setCookie',
    summary: 'Store a token in a browser cookie',
    description:
      'Stores the token of this request in a login cookie, so that the browser stays logged in for up to 12 hours.',
    responses: { 200: described('the cookie is set', object({ user: string })) },
    handle(target, request) {
      // Only a token that has been verified gets into the header.
      const { user } = requireUser(target.identity);
      const { guard } = target.context;
      const cookie = tokenCookie(tokenOf(request, guard), LOGIN_MS / 1000, cookieScope(request, guard));
      const headers = `application/json\r\nSet-Cookie: ${cookie}`;
      writeAnswer(target, 200, headers, JSON.stringify({ user }));
    },
  },
);

/** Creates the first administrator, or resets the password of an administrator. */
async function init(
  { exchange, argument: token, members }: JsonCall,
  { accessCalls, backups }: ManagementCalls,
): Promise<object> {
  const { access, logins, directoryToken } = accessCalls;
  // Another request may have used the token while the body came.
  const kind = kindOf(accessCalls, token);
  const name = members.text('user');
  if (!LOCAL_USER_NAME.test(name)) throw members.wrong('user', 'letters, digits and ._@-');
  const password = await logins.hash(members.text('password'));
  const isReset = kind === 'reset';
  const key = access.newKey();
  const done = await commitChange(accessCalls, exchange, { what: 'administrator', name, password, isReset, key }, true);
  directoryToken.used();
  // If this node requires tokens anyway, authentication is turned on for all nodes.
  const warnings = [access.known.isForced ? await enable(accessCalls, exchange) : null, await backupWarning(backups)];
  const warning = warnings.filter((text) => text !== null).join('\n');
  return stored(done, { name, ...(warning !== '' && { warning }) });
}

/** Before there were users, anybody could start a backup. That backup keeps copying all keys and password hashes. */
async function backupWarning(backups: BackupCalls | null): Promise<string | null> {
  try {
    const address = (await backups?.status())?.address;
    return address === undefined
      ? null
      : `a backup is being written to ${address}; if you did not start it, run \`cairn backup stop\``;
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    return `a backup may be running: ${error.message}; check with \`cairn backup status\``;
  }
}

/** Turns authentication on after `init`. Returns the reason if that fails, otherwise null. */
async function enable(calls: AccessCalls, target: AnswerTarget): Promise<string | null> {
  try {
    await commitChange(calls, target, { what: 'enabled', isEnabled: true }, true);
    return null;
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    return `authentication is not on in the whole cluster yet: ${error.message}; then run \`cairn auth enable\``;
  }
}

/** Throws `unauthenticated`. */
function kindOf({ directoryToken }: AccessCalls, token: string): 'first' | 'reset' {
  const kind = directoryToken.kindOf(token);
  if (kind !== null) return kind;
  const text = "the token is missing or wrong; use the token in the file admin-token of this node's data directory";
  throw new CairnError('unauthenticated', text);
}

/** `GET /auth/can-i?user=ann&right=write&key=orders/7`. */
async function canI({ exchange, query }: JsonCall, { accessCalls }: ManagementCalls): Promise<object> {
  const name = query.get('user');
  const self = exchange.identity;
  // Only administrators may ask about the rights of other users.
  if (name !== undefined && name !== self?.user) {
    throwIf(self?.clusterRefusal('admin') ?? null);
  }
  const identity =
    name === undefined || name === self?.user ? requireUser(self) : accessCalls.access.known.ofUser(name);
  const right = query.get('right') ?? '';
  const [key, prefix] = [query.get('key'), query.get('prefix')];
  let refusal: CairnError | null;
  if (CLUSTER_RIGHTS.includes(right as ClusterRight) && key === undefined && prefix === undefined) {
    refusal = identity.clusterRefusal(right as ClusterRight);
  } else if (KEY_RIGHTS.includes(right as KeyRight) && (key === undefined) !== (prefix === undefined)) {
    const start = keyBytes(key ?? prefix!);
    refusal =
      key === undefined
        ? identity.rangeRefusal(right as KeyRight, { startKey: start, endKey: successorOfPrefix(start) })
        : identity.keyRefusal(right as KeyRight, start);
  } else {
    const expected = `right=${KEY_RIGHTS.join('|')} with key= or prefix=, or right=${CLUSTER_RIGHTS.join('|')}`;
    throw invalidRequest(`expected ${expected}`);
  }
  const reason = refusal === null ? {} : { reason: refusal.message };
  return { user: identity.user, allowed: refusal === null, ...reason };
}
