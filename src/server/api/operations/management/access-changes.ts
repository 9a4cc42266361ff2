// What the calls for users, roles and tokens share (docs/operate/security.md).

import { createHash } from 'node:crypto';
import { invalidRequest } from '../../../../base/errors.ts';
import type { Stored } from '../../../../database/access/access.ts';
import {
  isOwn,
  noAdministrator,
  type AccessChange,
  type AuthConfig,
  type User,
} from '../../../../database/access/auth-config.ts';
import type { Identity } from '../../../../database/access/identity.ts';
import { requireCondition } from '../../../../database/commands/definition-condition.ts';
import { CLUSTER_RIGHTS, KEY_RIGHTS, type Role } from '../../../../base/roles.ts';
import type { HttpRequest } from '../../../../ports/http.ts';
import { decodePercent } from '../../http/request/key.ts';
import type { AnswerTarget } from '../../http/response/answer.ts';
import { throwIf } from '../../problem.ts';
import { array, described, json, object, problem, string, type Schema } from '../openapi-parts.ts';
import { MAX_ACCESS_BODY_BYTES, recorded } from './access-policy.ts';
import type { AccessCalls } from './calls.ts';
import { Accepted, type JsonCall, type JsonRoute } from './json-route.ts';

export const AUTH_PATH = '/api/v1/auth';

const pending: Schema = {
  ...array(string),
  description:
    'only with status 202: the nodes that have not confirmed this change yet, ' +
    'and may still apply the previous users and rights',
};
const rights: Schema = { type: 'array', items: { enum: KEY_RIGHTS }, minItems: 1 };
const bound: Schema = {
  ...string,
  description: 'the start (inclusive) or end (exclusive) of a key range; write any byte as %XX in hexadecimal',
};
export const rule: Schema = {
  oneOf: [
    object({ prefix: string, rights }),
    object({ key: string, rights }),
    object({ cluster: { type: 'array', items: { enum: CLUSTER_RIGHTS }, minItems: 1 } }),
    object({ start: bound, end: bound, rights }),
  ],
};

const REFUSED: Schema = {
  400: problem('invalid_request, invalid_json'),
  401: problem('unauthenticated'),
  403: problem('forbidden: `right` names the missing right'),
  409: problem(
    'access_refused: for example, the last administrator cannot be removed; read_only: the cluster is a mirror',
  ),
  503: problem(
    "unavailable: the meta group, which stores the cluster's members and settings, has no leader; retry later",
  ),
};
export const NOT_FOUND: Schema = { 404: problem('name_not_found') };
export const ETAGS: Schema = { type: 'object', additionalProperties: string, description: 'the ETag of each name' };

export function answers(schema: Schema, headers?: Schema): Schema {
  return { 200: { ...described('the request succeeded', schema), headers }, ...REFUSED };
}

/** A change is answered with 202 while some nodes don't know it. */
export function changes(properties: Record<string, Schema>, required: string[] = Object.keys(properties)): Schema {
  const content = json(object({ ...properties, pending }, required));
  return {
    200: { description: 'all nodes have confirmed the change', content },
    202: { description: 'the change is stored, but some nodes have not confirmed it', content },
    ...REFUSED,
  };
}

export function accessBody(properties: Record<string, Schema>, required?: string[]): NonNullable<JsonRoute['body']> {
  return { schema: object(properties, required), maxBytes: MAX_ACCESS_BODY_BYTES };
}

/** Stores a change and records who has made it. */
export async function commitChange(
  calls: AccessCalls,
  target: AnswerTarget,
  wanted: AccessChange,
  isInit = false,
): Promise<Stored> {
  calls.access.refuseOnMirror();
  // An anonymous request was admitted while there were no users. There may be one by now.
  const user = isInit ? '' : requireUser(target.identity).principal;
  // The request may have waited for the hash of a password. The leader checks the user's roles, but not the token.
  throwIf(target.identity?.refusal() ?? null);
  return recorded(calls, target, calls.access.change(user, wanted), () => wanted);
}

/** Like `commitChange`, for the user or role in the request's path, and only if the request's condition holds. */
export async function commitIfUnchanged(
  calls: AccessCalls,
  { exchange, argument: name, condition }: JsonCall,
  kind: 'user' | 'role',
  wanted: AccessChange,
): Promise<Stored> {
  if (condition === null) return commitChange(calls, exchange, wanted);
  calls.access.refuseOnMirror();
  const identity = requireUser(exchange.identity);
  const plan = (current: AuthConfig): AccessChange => {
    // The right comes first, because a failed condition reveals whether a name exists.
    throwIf(isOwn(identity.user, wanted, current) ? identity.refusal() : identity.clusterRefusal('admin'));
    const found = current[`${kind}s`].find((entry) => entry.name === name);
    requireCondition(condition, `the ${kind} "${name}"`, found && contentVersionOf(found));
    return wanted;
  };
  return recorded(calls, exchange, calls.access.update(identity.principal, plan), () => wanted);
}

/** Users and roles store no version, so their ETag is a hash. `since` stands in for the password, which is secret. */
export function contentVersionOf(entry: User | Role): number {
  const content = 'since' in entry ? [entry.name, entry.roles, entry.since] : entry;
  // A condition cannot name the version 0.
  return createHash('sha256').update(JSON.stringify(content)).digest().readUIntBE(0, 6) + 1;
}

export function etagsOf(entries: readonly (User | Role)[]): Record<string, string> {
  return Object.fromEntries(entries.map((entry) => [entry.name, `"${contentVersionOf(entry)}"`]));
}

/** The answer to a change: 202 while some nodes do not know it. */
export function stored({ pending }: Stored, body: object): object {
  return pending.length === 0 ? body : new Accepted({ ...body, pending });
}

/** Reads the variable of a path, which must fit `pattern`. */
export function nameReader(pattern: RegExp, what: string): (request: HttpRequest) => string {
  return (request) => {
    const name = decodePercent(request.getParameter(0) ?? '', what, 'invalid_request');
    if (pattern.test(name)) return name;
    throw invalidRequest(`expected the name of ${what}, found ${JSON.stringify(name.slice(0, 100))}`);
  };
}

export function requireUser(identity: Identity | null): Identity {
  if (identity !== null) return identity;
  throw noAdministrator();
}
