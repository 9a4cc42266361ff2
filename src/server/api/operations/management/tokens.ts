import { LISTED, LOGGED_IN, LOGIN_MS, MAX_TOKEN_MS } from '../../../../database/access/auth-config.ts';
import { secondsOfJson } from '../../http/request/ttl.ts';
import { array, durationSchema, inPath, object, string, time, type Schema } from '../openapi-parts.ts';
import { throwIf } from '../../problem.ts';
import {
  accessBody,
  answers,
  AUTH_PATH,
  commitChange,
  changes,
  nameReader,
  NOT_FOUND,
  requireUser,
  stored,
} from './access-changes.ts';
import { configOf, FOR_USERS } from './access-policy.ts';
import type { ManagementCalls } from './calls.ts';
import { jsonRoute, managementOperation, type JsonCall } from './json-route.ts';

const PATH = `${AUTH_PATH}/tokens`;
/**
 * A revoked token is remembered this much longer than it is valid, because other clocks may be
 * behind.
 */
const CLOCKS_MS = 3_600_000;
const DEFAULT_TOKEN_SECONDS = 90 * 24 * 3600;

const state: Schema = { ...string, description: '"valid", "expired", or "revoked" if the signing keys were replaced' };
const tokenSchema: Schema = object({ id: string, user: string, note: string, createdAt: time, expiresAt: time, state });

/** Lists, makes and revokes the tokens of programs. */
export const TOKENS = managementOperation(
  jsonRoute({
    ...FOR_USERS,
    method: 'get',
    path: PATH,
    operationId: 'listTokens',
    summary: 'List tokens',
    description:
      'Lists the tokens that were created for programs; tokens from logins are not listed. ' +
      'Users without the admin right see only their own tokens.',
    responses: answers(object({ items: array(tokenSchema) })),
    answer: listTokens,
  }),
  jsonRoute({
    ...FOR_USERS,
    method: 'post',
    path: PATH,
    operationId: 'makeToken',
    summary: 'Create a token',
    description: 'Creates a token with which a program can authenticate. The token is shown only in this response.',
    responses: { ...changes({ id: string, user: string, token: string, expiresAt: time }), ...NOT_FOUND },
    body: accessBody(
      {
        user: { ...string, description: 'the user whose rights the token has; the caller by default' },
        note: { ...string, description: 'a note on the purpose of the token' },
        ttl: {
          ...durationSchema,
          minimum: 1,
          description:
            'how long the token is valid: seconds, or a duration such as "30d", at most a year; 90 days by default',
          examples: [3600],
        },
      },
      [],
    ),
    answer: makeToken,
  }),
  jsonRoute({
    ...FOR_USERS,
    method: 'delete',
    path: `${PATH}/{id}`,
    operationId: 'revokeToken',
    summary: 'Revoke a token',
    description:
      "Revokes a program's token by its id. To end a login instead, " +
      'pass the id that is in the "jti" claim of its token.',
    responses: changes({ id: string }),
    pathParameter: inPath('id'),
    argument: nameReader(/^[\x21-\x7e]{1,200}$/, 'the id of a token'),
    answer: revokeToken,
  }),
);

async function listTokens({ exchange }: JsonCall, { accessCalls }: ManagementCalls): Promise<object> {
  const isAdmin = exchange.identity?.clusterRefusal('admin') === null;
  const tokens = (await configOf(accessCalls)).tokens.filter(({ user }) => isAdmin || user === exchange.identity?.user);
  const items = tokens.map(({ createdAtMs, expiresAtMs, isRevoked, ...token }) => ({
    ...token,
    createdAt: new Date(createdAtMs).toISOString(),
    expiresAt: new Date(expiresAtMs).toISOString(),
    state: expiresAtMs <= accessCalls.access.known.nowMs ? 'expired' : isRevoked ? 'revoked' : 'valid',
  }));
  return { items };
}

async function makeToken({ exchange, members }: JsonCall, { accessCalls }: ManagementCalls): Promise<object> {
  const { access } = accessCalls;
  access.refuseOnMirror();
  const user = members.optionalText('user') ?? requireUser(exchange.identity).user;
  const ttl = members.has('ttl') ? secondsOfJson(JSON.stringify(members.value('ttl'))) : DEFAULT_TOKEN_SECONDS;
  if (!(ttl >= 1 && ttl * 1000 <= MAX_TOKEN_MS)) {
    throw members.wrong('ttl', `seconds from 1 to ${MAX_TOKEN_MS / 1000}, or a duration such as "30d"`);
  }
  const note = (members.optionalText('note') ?? '').slice(0, 200);
  const createdAtMs = access.known.nowMs;
  const token = { id: LISTED + access.randomText(12), user, note, createdAtMs, expiresAtMs: createdAtMs + ttl * 1000 };
  const done = await commitChange(accessCalls, exchange, { what: 'token', token });
  const text = access.known.tokenFor(user, token.id, token.expiresAtMs);
  return stored(done, { id: token.id, user, token: text, expiresAt: new Date(token.expiresAtMs).toISOString() });
}

async function revokeToken({ exchange, argument: id }: JsonCall, { accessCalls }: ManagementCalls): Promise<object> {
  accessCalls.access.refuseOnMirror();
  const identity = requireUser(exchange.identity);
  const isOwn = id === identity.proof.tokenId;
  if (!id.startsWith(LISTED) && !isOwn) throwIf(identity.clusterRefusal('admin'));
  const { nowMs } = accessCalls.access.known;
  // A token of another issuer may live longer than a login.
  const longestMs = nowMs + (id.startsWith(LOGGED_IN) ? LOGIN_MS : MAX_TOKEN_MS);
  const expiresAtMs = isOwn ? Math.min(longestMs, identity.proof.expiresAtMs + CLOCKS_MS) : longestMs;
  const revoked = { id, expiresAtMs, ...(isOwn && { user: identity.user }) };
  return stored(await commitChange(accessCalls, exchange, { what: 'no-token', nowMs, ...revoked }), { id });
}
