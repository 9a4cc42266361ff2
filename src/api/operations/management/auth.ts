import { CairnError } from '../../../base/errors.js';
import type { Access, Stored } from '../../../access/access.js';
import {
  FOREIGN_USER_NAME,
  LISTED,
  LOGGED_IN,
  LOGIN_MS,
  MAX_TOKEN_MS,
  mustHave,
  noAdministrator,
  type AccessChange,
  type AuthConfig,
} from '../../../access/auth-config.js';
import { describedChange, type DescribedChange } from '../../../access/described-change.js';
import type { Identity } from '../../../access/identity.js';
import type { Logins } from '../../../access/logins.js';
import { RateLimit } from '../../../access/rate-limits.js';
import { CLUSTER_RIGHTS, KEY_RIGHTS, rulesOf, type ClusterRight, type KeyRight } from '../../../access/roles.js';
import { successorOfPrefix } from '../../../reads/user-keys.js';
import type { AnswerTarget } from '../../http/response/answer.js';
import { tokenOf } from '../../http/authentication.js';
import { readBody } from '../../http/request/body.js';
import { secondsOfJson } from '../../http/request/ttl.js';
import { Exchange } from '../../http/exchange.js';
import { decodePercent, keyBytes } from '../../http/request/key.js';
import type { Query } from '../../http/request/query.js';
import type { Route, Routes } from '../../http/routes.js';
import type { HttpRequest } from '../../../ports/http.js';
import { networkOf } from '../../client-address.js';
import { ROUTE_MANAGEMENT } from '../../../observability/metrics.js';
import type { BackupCalls } from './backup.js';
import { asCairnError, statusOf } from '../../problem.js';

/** The secret in the data directory of this node. Whoever can read it owns the node. */
export interface DirectoryToken {
  /** `first`: for the first administrator. `reset`: an operator wants a new password for one. */
  kindOf(token: string): 'first' | 'reset' | null;
  used(): void;
}

export interface AccessCalls {
  readonly access: Pick<Access, 'known' | 'change' | 'latest' | 'newKey' | 'randomText'>;
  readonly logins: Pick<Logins, 'check' | 'hash' | 'hasPassword' | 'knows' | 'login'>;
  readonly directoryToken: DirectoryToken;
  /** Keeps a record of each change. */
  readonly onChanged: (change: RecordedChange) => void;
}

/** Who has changed what, without secrets. `outcome` 'unknown': it may have been stored. */
export type RecordedChange = DescribedChange & {
  readonly user: string | null;
  readonly address: string;
  readonly requestId: string;
  readonly outcome: 'ok' | 'unknown';
};

type Members = Readonly<Record<string, unknown>>;
type Answer = Readonly<{ status?: number; body: object }>;

const PATH = '/api/v1/auth';
/** A revoked token is remembered for so much longer than it counts, as other clocks may be behind. */
const CLOCKS_MS = 3_600_000;
const MAX_BODY_BYTES = 64 << 10;
const WRONG_CURRENT_PASSWORD = 'currentPassword: expected the password that counts until now, found another one';
const DEFAULT_TOKEN_SECONDS = 90 * 24 * 3600;
const LOCAL_USER_NAME = /^[A-Za-z0-9][A-Za-z0-9._@-]{0,62}$/;
const USER_NAME = new RegExp(`${LOCAL_USER_NAME.source}|${FOREIGN_USER_NAME.source}`);
const PASSWORD_HASH = /^\$argon2id\$v=19\$m=(\d{1,6}),t=(\d{1,2}),p=1\$[\w+/]{22,88}\$[\w+/]{43,88}$/;
const MAX_HASH_KIB = 64 << 10;
const MAX_HASH_PASSES = 4;
const ROLE_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;

/** Users, roles and tokens (docs/operate/security.md). */
export function addAccessRoutes(routes: Routes, calls: AccessCalls, backups?: Pick<BackupCalls, 'status'>): void {
  const { access } = calls;
  const common = { metric: ROUTE_MANAGEMENT, isAboutAccess: true } as const;
  const admin = { ...common, right: 'admin' } as const;
  const user = { ...common, right: 'user' } as const;

  routes.write('post', `${PATH}/init`, {
    ...common,
    right: 'anybody',
    takesBody: true,
    handle(target, request) {
      const token = tokenOf(request, target.context.guard);
      // Strangers must not hold bodies back here: they would take the room of administrators.
      kindOf(calls, token);
      withBody(target, ['user', 'password'], [], (members) => init(calls, target, token, members, backups));
    },
  });
  routes.read(PATH, {
    metric: ROUTE_MANAGEMENT,
    right: 'user',
    handle: (target) =>
      answer(target, async () => {
        const { identity } = target;
        const { isEnabled, isRequired, hasUsers, epoch } = access.known;
        return {
          body: {
            enabled: isEnabled,
            required: isRequired,
            initialized: hasUsers,
            epoch,
            user: identity?.user ?? null,
            ...(identity !== null && { allow: identity.roles.flatMap(({ allow }) => allow) }),
          },
        };
      }),
  });
  routes.write('put', PATH, {
    ...admin,
    takesBody: true,
    handle: (target) =>
      withBody(target, ['enabled'], [], async (members) => {
        const isEnabled = members['enabled'];
        if (typeof isEnabled !== 'boolean') throw wrong('enabled', 'true or false');
        return stored(await change(calls, target, { what: 'enabled', isEnabled }), { enabled: isEnabled });
      }),
  });
  routes.write('post', `${PATH}/keys`, {
    ...admin,
    handle: (target) =>
      answer(target, async () => {
        const key = access.newKey();
        return stored(await change(calls, target, { what: 'key', key, isOnly: true }), { key: key.id });
      }),
  });
  routes.read(`${PATH}/can-i`, {
    ...user,
    parameters: new Set(['user', 'right', 'key', 'prefix']),
    handle: (target, _, query) => canI(calls, target, query),
  });
  addUserRoutes(routes, calls, admin, user);
  addRoleRoutes(routes, calls, admin);
  addTokenRoutes(routes, calls, user);
}

function addUserRoutes(
  routes: Routes,
  calls: AccessCalls,
  admin: Pick<Route, 'metric' | 'right' | 'isAboutAccess'>,
  anyUser: Pick<Route, 'metric' | 'right' | 'isAboutAccess'>,
): void {
  const entry = ({ name, password, roles }: AuthConfig['users'][number]): object => ({
    name,
    roles,
    hasPassword: password !== '',
  });
  routes.read(`${PATH}/users`, {
    ...admin,
    handle: (target) => answer(target, async () => ({ body: { items: (await setOf(calls)).users.map(entry) } })),
  });
  const path = `${PATH}/users/:name`;
  routes.read(path, {
    ...admin,
    handle(target, request) {
      const name = nameOf(request, USER_NAME, 'a user');
      answer(target, async () => ({ body: entry(mustHave('user', (await setOf(calls)).users, name)) }));
    },
  });
  routes.write('put', path, {
    ...anyUser,
    takesBody: true,
    handle(target, request) {
      const name = nameOf(request, USER_NAME, 'a user');
      const network = networkOf(target.address);
      withBody(target, [], ['password', 'roles', 'currentPassword'], async (members) => {
        const identity = mustBe(target.identity);
        const storedHash = hashOf(members['password'], identity);
        const password = storedHash === null ? textOf(members, 'password') : undefined;
        const current = textOf(members, 'currentPassword');
        const roles = members['roles'];
        if (roles !== undefined && !isList(roles)) throw wrong('roles', 'a list of names');
        if (members['password'] !== undefined && name.includes('#'))
          throw wrong('password', 'none for a user of another issuer');
        // Whoever finds an open session must not take the user over.
        let known = {};
        const isAdmin = identity.clusterRefusal('admin') === null;
        const isOwn = name === identity.user && calls.logins.hasPassword(name);
        if (members['password'] !== undefined && (isOwn || !isAdmin)) {
          if (current === undefined) throw wrong('currentPassword', 'the password that counts until now');
          const { since } = await calls.logins.check(identity.user, current, network).catch((error: unknown) => {
            // 401 would say that the token does not count.
            const isWrong = error instanceof CairnError && error.code === 'unauthenticated';
            throw isWrong ? new CairnError('forbidden', WRONG_CURRENT_PASSWORD) : error;
          });
          known = { knownSince: since };
        }
        const hash = storedHash ?? (password === undefined ? undefined : await calls.logins.hash(password));
        const secret = hash === undefined ? {} : { password: hash };
        const wanted = { what: 'user', name, ...secret, ...known, ...(roles !== undefined && { roles }) } as const;
        return stored(await change(calls, target, wanted), { name });
      });
    },
  });
  routes.write('delete', path, {
    ...admin,
    handle(target, request) {
      const name = nameOf(request, USER_NAME, 'a user');
      answer(target, async () => stored(await change(calls, target, { what: 'no-user', name }), { name }));
    },
  });
}

function addRoleRoutes(
  routes: Routes,
  calls: AccessCalls,
  admin: Pick<Route, 'metric' | 'right' | 'isAboutAccess'>,
): void {
  routes.read(`${PATH}/roles`, {
    ...admin,
    handle: (target) => answer(target, async () => ({ body: { items: (await setOf(calls)).roles } })),
  });
  const path = `${PATH}/roles/:name`;
  routes.read(path, {
    ...admin,
    handle(target, request) {
      const name = nameOf(request, ROLE_NAME, 'a role');
      answer(target, async () => ({ body: mustHave('role', (await setOf(calls)).roles, name) }));
    },
  });
  routes.write('put', path, {
    ...admin,
    takesBody: true,
    handle(target, request) {
      const name = nameOf(request, ROLE_NAME, 'a role');
      withBody(target, ['allow'], ['rateLimit'], async (members) => {
        const { allow, rateLimit } = members;
        const limit = rateLimit === undefined ? {} : { rateLimit: rateLimitOf(rateLimit).toString() };
        const role = { name, allow: rulesOf(allow), ...limit };
        return stored(await change(calls, target, { what: 'role', role }), role);
      });
    },
  });
  routes.write('delete', path, {
    ...admin,
    handle(target, request) {
      const name = nameOf(request, ROLE_NAME, 'a role');
      answer(target, async () => stored(await change(calls, target, { what: 'no-role', name }), { name }));
    },
  });
}

function addTokenRoutes(
  routes: Routes,
  calls: AccessCalls,
  anyUser: Pick<Route, 'metric' | 'right' | 'isAboutAccess'>,
): void {
  const { access } = calls;
  routes.read(`${PATH}/tokens`, {
    ...anyUser,
    handle: (target) =>
      answer(target, async () => {
        const isAdmin = target.identity?.clusterRefusal('admin') === null;
        const tokens = (await setOf(calls)).tokens.filter(({ user }) => isAdmin || user === target.identity?.user);
        const items = tokens.map(({ createdAtMs, expiresAtMs, ...token }) => ({
          ...token,
          createdAt: new Date(createdAtMs).toISOString(),
          expiresAt: new Date(expiresAtMs).toISOString(),
        }));
        return { body: { items } };
      }),
  });
  routes.write('post', `${PATH}/tokens`, {
    ...anyUser,
    takesBody: true,
    handle: (target) =>
      withBody(target, [], ['user', 'note', 'ttl'], async (members) => {
        const user = textOf(members, 'user') ?? mustBe(target.identity).user;
        const ttl = 'ttl' in members ? secondsOfJson(JSON.stringify(members['ttl'])) : DEFAULT_TOKEN_SECONDS;
        if (!(ttl >= 1 && ttl * 1000 <= MAX_TOKEN_MS)) {
          throw wrong('ttl', `seconds from 1 to ${MAX_TOKEN_MS / 1000}, or a duration such as "30d"`);
        }
        const note = (textOf(members, 'note') ?? '').slice(0, 200);
        const createdAtMs = access.known.nowMs;
        const token = {
          id: LISTED + access.randomText(12),
          user,
          note,
          createdAtMs,
          expiresAtMs: createdAtMs + ttl * 1000,
        };
        const done = await change(calls, target, { what: 'token', token });
        const text = access.known.tokenFor(user, token.id, token.expiresAtMs);
        return stored(done, { id: token.id, user, token: text, expiresAt: new Date(token.expiresAtMs).toISOString() });
      }),
  });
  routes.write('delete', `${PATH}/tokens/:id`, {
    ...anyUser,
    handle(target, request) {
      const id = nameOf(request, /^[\x21-\x7e]{1,200}$/, 'the id of a token');
      answer(target, async () => {
        const identity = mustBe(target.identity);
        const isOwn = id === identity.proof.tokenId;
        const notOwn = id.startsWith(LISTED) || isOwn ? null : identity.clusterRefusal('admin');
        if (notOwn !== null) throw notOwn;
        const { nowMs } = access.known;
        // A token of another issuer may live longer than a login.
        const longestMs = nowMs + (id.startsWith(LOGGED_IN) ? LOGIN_MS : MAX_TOKEN_MS);
        const expiresAtMs = isOwn ? Math.min(longestMs, identity.proof.expiresAtMs + CLOCKS_MS) : longestMs;
        const revoked = { id, expiresAtMs, ...(isOwn && { user: identity.user }) };
        return stored(await change(calls, target, { what: 'no-token', nowMs, ...revoked }), { id });
      });
    },
  });
}

/** Makes the first administrator, or gives one a new password. */
async function init(
  calls: AccessCalls,
  target: AnswerTarget,
  token: string,
  members: Members,
  backups: Pick<BackupCalls, 'status'> | undefined,
): Promise<Answer> {
  const { access, logins, directoryToken } = calls;
  // It may have been used while the body came.
  const kind = kindOf(calls, token);
  const name = textOf(members, 'user')!;
  if (!LOCAL_USER_NAME.test(name)) throw wrong('user', 'letters, digits and ._@-');
  const password = await logins.hash(textOf(members, 'password')!);
  const isReset = kind === 'reset';
  const key = access.newKey();
  const done = await change(calls, target, { what: 'administrator', name, password, isReset, key }, true);
  directoryToken.used();
  // Where requests need a token anyway, they should on all nodes.
  const warnings = [access.known.isForced ? await enable(calls, target) : null, await backupWarning(backups)];
  const warning = warnings.filter((text) => text !== null).join('\n');
  return stored(done, { name, ...(warning !== '' && { warning }) });
}

/** Until there were users, strangers could begin a backup. It goes on, with all keys and hashes of passwords. */
async function backupWarning(backups: Pick<BackupCalls, 'status'> | undefined): Promise<string | null> {
  try {
    const address = (await backups?.status())?.address;
    return address === undefined
      ? null
      : `a backup goes to ${address}; if you did not start it, run \`cairn backup stop\``;
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    return `a backup may be running: ${error.message}; look with \`cairn backup status\``;
  }
}

/** Turns authentication on behind `init`. Returns why that was not possible, or null. */
async function enable(calls: AccessCalls, target: AnswerTarget): Promise<string | null> {
  try {
    await change(calls, target, { what: 'enabled', isEnabled: true }, true);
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
  const text = 'expected the token in the file admin-token of the data directory, found another one or none';
  throw new CairnError('unauthenticated', text);
}

/** `GET /auth/can-i?user=ann&right=write&key=orders/7`. */
function canI({ access }: AccessCalls, target: AnswerTarget, query: Query): void {
  answer(target, async () => {
    const name = query.get('user');
    const self = target.identity;
    // Others' rights are for administrators.
    if (name !== undefined && name !== self?.user) {
      const refusal = self?.clusterRefusal('admin') ?? null;
      if (refusal !== null) throw refusal;
    }
    const identity = name === undefined || name === self?.user ? mustBe(self) : access.known.ofUser(name);
    const right = query.get('right') ?? '';
    const [key, prefix] = [query.get('key'), query.get('prefix')];
    let refusal: CairnError | null;
    if (CLUSTER_RIGHTS.includes(right as ClusterRight) && key === undefined && prefix === undefined) {
      refusal = identity.clusterRefusal(right as ClusterRight);
    } else if (KEY_RIGHTS.includes(right as KeyRight) && (key === undefined) !== (prefix === undefined)) {
      const start = keyBytes(key ?? prefix!);
      refusal =
        key === undefined
          ? identity.rangeRefusal(right as KeyRight, { start, end: successorOfPrefix(start) })
          : identity.keyRefusal(right as KeyRight, start);
    } else {
      const expected = `right=${KEY_RIGHTS.join('|')} with key= or prefix=, or right=${CLUSTER_RIGHTS.join('|')}`;
      throw new CairnError('invalid_request', `expected ${expected}`);
    }
    const reason = refusal === null ? {} : { reason: refusal.message };
    return { body: { user: identity.user, allowed: refusal === null, ...reason } };
  });
}

async function change(
  { access, onChanged }: AccessCalls,
  target: AnswerTarget,
  wanted: AccessChange,
  isInit = false,
): Promise<Stored> {
  const { identity, address, requestId } = target;
  // Nobody had to say who he is while there were no users. There may be an administrator by now.
  const user = isInit ? '' : mustBe(identity).principal;
  const by = { user: identity?.user ?? null, address, requestId };
  try {
    const done = await access.change(user, wanted);
    onChanged({ ...describedChange(wanted), ...by, outcome: 'ok' });
    return done;
  } catch (error) {
    // A refused change has changed nothing.
    if (statusOf(asCairnError(error).code) >= 500) onChanged({ ...describedChange(wanted), ...by, outcome: 'unknown' });
    throw error;
  }
}

function rateLimitOf(text: unknown): RateLimit {
  try {
    return RateLimit.parse(text);
  } catch (error) {
    throw new CairnError('invalid_request', `"rateLimit": ${(error as Error).message}`, { cause: error });
  }
}

async function setOf({ access }: AccessCalls): Promise<Pick<AuthConfig, 'users' | 'roles' | 'tokens'>> {
  return (await access.latest()) ?? { users: [], roles: [], tokens: [] };
}

/** 202 while some nodes don't know the change. */
function stored({ pending }: Stored, body: object): Answer {
  return pending.length === 0 ? { body } : { status: 202, body: { ...body, pending } };
}

function answer(target: AnswerTarget, run: () => Promise<Answer>): void {
  answerLater(new Exchange(target), run);
}

function answerLater(exchange: Exchange, run: () => Promise<Answer>): void {
  run().then(
    ({ status = 200, body }) =>
      exchange.answer(status, 'application/json\r\nCache-Control: no-store', JSON.stringify(body)),
    (error: unknown) => exchange.fail(error),
  );
}

/** Passes a body with these members and no others. Errors never show what the body has. */
function withBody(
  target: AnswerTarget,
  required: readonly string[],
  optional: readonly string[],
  run: (members: Members) => Promise<Answer>,
): void {
  const exchange = new Exchange(target);
  readBody(exchange, MAX_BODY_BYTES, (body) => {
    const names = [...required.map((name) => `"${name}"`), ...optional.map((name) => `"${name}"?`)].join(', ');
    let members: unknown;
    try {
      members = JSON.parse(Buffer.from(body.buffer, body.byteOffset, body.length).toString('utf8'));
    } catch {
      throw new CairnError('invalid_json', `expected a JSON object with ${names}, found no JSON`);
    }
    const found = typeof members === 'object' && members !== null ? Object.keys(members) : [];
    const strange = found.find((name) => !required.includes(name) && !optional.includes(name));
    const missing = required.find((name) => !found.includes(name));
    if (strange !== undefined || missing !== undefined || found.length === 0) {
      const what =
        strange === undefined ? (missing === undefined ? 'none of them' : `no "${missing}"`) : `"${strange}"`;
      throw new CairnError('invalid_request', `expected an object with ${names}, found ${what}`);
    }
    answerLater(exchange, () => run(members as Members));
  });
}

function textOf(members: Members, name: string): string | undefined {
  const value = members[name];
  if (value === undefined || typeof value === 'string') return value;
  throw wrong(name, 'a string');
}

/**
 * The hash in `{"hash": "$argon2id..."}`, as a backup has it; null for another password. Only an administrator
 * may set one, as nobody has proved to know the password.
 */
function hashOf(password: unknown, identity: Identity | null): string | null {
  if (typeof password !== 'object' || password === null) return null;
  const { hash } = password as Members;
  const [, memory, passes] = (typeof hash === 'string' && PASSWORD_HASH.exec(hash)) || [];
  // A costly one would keep the logins of others waiting.
  const isCheap = Number(memory) <= MAX_HASH_KIB && Number(passes) <= MAX_HASH_PASSES;
  if (!isCheap || Object.keys(password).length > 1) throw wrong('password', 'text, or {"hash": a hash of argon2id}');
  const refusal = identity?.clusterRefusal('admin') ?? null;
  if (refusal !== null) throw refusal;
  return hash as string;
}

function isList(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((each) => typeof each === 'string');
}

function nameOf(request: HttpRequest, pattern: RegExp, what: string): string {
  const name = decodePercent(request.getParameter(0) ?? '', what, 'invalid_request');
  if (pattern.test(name)) return name;
  throw new CairnError('invalid_request', `expected the name of ${what}, found ${JSON.stringify(name.slice(0, 100))}`);
}

function mustBe(identity: Identity | null): Identity {
  if (identity !== null) return identity;
  throw noAdministrator();
}

function wrong(name: string, expected: string): CairnError {
  return new CairnError('invalid_request', `"${name}": expected ${expected}`);
}
