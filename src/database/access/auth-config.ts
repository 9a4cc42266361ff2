import { CairnError } from '../../base/errors.ts';
import { defineSetting, type SettingDefinition } from '../../replication/cluster/settings.ts';
import { Grants } from './grants.ts';
import { ADMIN_ROLE, type Role } from '../../base/roles.ts';

export interface User {
  readonly name: string;
  /** The password hash. It is '' for users who authenticate by certificate or through an external issuer. */
  readonly password: string;
  readonly roles: readonly string[];
  /** The epoch in which the user or the password was set. Earlier logins are invalid. */
  readonly since: number;
}

/** A token that an administrator has created for a program. Login tokens are not listed. */
export interface ListedToken {
  readonly id: string;
  readonly user: string;
  /** The purpose of the token. */
  readonly note: string;
  readonly createdAtMs: number;
  readonly expiresAtMs: number;
  /** All signing keys were replaced. The token stays listed, so that operators see which programs need a new one. */
  readonly isRevoked?: boolean;
}

interface RevokedLogin {
  readonly id: string;
  readonly expiresAtMs: number;
  /** Set if a user has revoked their own login. */
  readonly user?: string;
}

/** The cluster signs tokens with its newest key, and accepts tokens signed with any of its keys. */
export interface SigningKey {
  readonly id: string;
  /** 32 bytes in base64url, from which the Ed25519 key follows. */
  readonly seed: string;
  readonly createdAtMs: number;
}

/** A key of the current or a former source cluster. Tokens signed with it are valid here. */
export interface TrustedKey {
  readonly id: string;
  /** `iss` of its tokens. */
  readonly issuer: string;
  /** 32 bytes in base64url. */
  readonly publicKey: string;
  /** When its last listed token has expired. It is set at the first rotation after a promotion. */
  readonly untilMs?: number;
}

/** Who may do what in the cluster: a cluster setting. */
export interface AuthConfig {
  /** Rises with each change. */
  readonly epoch: number;
  /** Requests need a token. */
  readonly isEnabled: boolean;
  readonly users: readonly User[];
  readonly roles: readonly Role[];
  readonly tokens: readonly ListedToken[];
  /** Logins that were revoked before they expired. */
  readonly revoked: readonly RevokedLogin[];
  /** Oldest first. An edge has no signing keys. */
  readonly keys: readonly SigningKey[];
  /** The member is absent unless the cluster is a mirror, or was one. */
  readonly trusted?: readonly TrustedKey[];
}

/** One change. It names the state that is wanted, so that it is safe to repeat. */
export type AccessChange =
  /** Creates the first administrator. With `isReset`, sets a new password for an administrator. */
  | {
      readonly what: 'administrator';
      readonly name: string;
      readonly password: string;
      readonly isReset: boolean;
      /** Also turns authentication on, if this is the first user. */
      readonly enables?: boolean;
      readonly key: SigningKey;
    }
  | {
      readonly what: 'user';
      readonly name: string;
      /** If absent, the password stays unchanged. */
      readonly password?: string;
      readonly roles?: readonly string[];
      /** `since` of the user whose password was compared. */
      readonly knownSince?: number;
    }
  | { readonly what: 'role'; readonly role: Role }
  | { readonly what: 'token'; readonly token: ListedToken }
  | { readonly what: 'no-user'; readonly name: string }
  /** With `isCascading`, the role is also taken from its users. */
  | { readonly what: 'no-role'; readonly name: string; readonly isCascading?: boolean }
  /**
   * `expiresAtMs`: when a login ends at the latest, and can be forgotten. Earlier versions need
   * `nowMs`.
   */
  | ({ readonly what: 'no-token'; readonly nowMs: number } & RevokedLogin)
  | { readonly what: 'enabled'; readonly isEnabled: boolean }
  /** With `isOnly`, all earlier tokens become invalid. */
  | { readonly what: 'key'; readonly key: SigningKey; readonly isOnly: boolean };

export const DAY_MS: number = 24 * 3_600_000;
export const LOGIN_MS: number = DAY_MS / 2;
export const MAX_TOKEN_MS: number = 366 * DAY_MS;
const MAX_USERS = 1000;
/** Each user can have its own role, beside shared roles. */
const MAX_ROLES = 2 * MAX_USERS;
const MAX_TOKENS = 2000;
const MAX_TOKENS_OF_USER = 100;
const MAX_REVOKED = 5000;
const MAX_REVOKED_OF_USER = 250;
/** Every node keeps the document in memory, and each change writes all of it. */
const MAX_BYTES = 1 << 20;
/** The id prefixes of listed tokens and of login tokens. */
export const LISTED = 't-';
export const LOGGED_IN = 'l-';

/**
 * `iss` and `sub` of an external issuer's token: `https://login.example#ann`. OpenID Connect allows
 * 255 in `sub`.
 */
export const FOREIGN_USER_NAME: RegExp = /^[\x21-\x7e]{1,200}#[\x20-\x7e]{1,255}$/;

export const EMPTY_CONFIG: AuthConfig = {
  epoch: 0,
  isEnabled: false,
  users: [],
  roles: [],
  tokens: [],
  revoked: [],
  keys: [],
};

/** Whether the change needs no right: users may change their own password, and create and revoke their own tokens. */
export function isOwn(user: string, change: AccessChange, set: AuthConfig | null): boolean {
  switch (change.what) {
    case 'user':
      return change.name === user && change.password !== undefined && change.roles === undefined;
    case 'token':
      return change.token.user === user;
    case 'no-token':
      // For a login token, the node that received the request has already checked the id.
      return !change.id.startsWith(LISTED) || set?.tokens.find(({ id }) => id === change.id)?.user === user;
    default:
      return false;
  }
}

/**
 * Returns null if nothing changes. Throws a CairnError if the change is not possible. Expired entries are
 * removed, so `nowMs` must be the time of the majority of nodes: a single clock may be wrong.
 */
export function changed(current: AuthConfig | null, change: AccessChange, nowMs: number): AuthConfig | null {
  const set = current ?? EMPTY_CONFIG;
  const next = applied(set, change, nowMs);
  if (next === null) return null;
  const maxBytes = isRemoval(change) ? Infinity : Math.max(MAX_BYTES, JSON.stringify(set).length);
  for (const [name, found, most] of [
    ['users', next.users.length, MAX_USERS],
    ['roles', next.roles.length, MAX_ROLES],
    ['tokens', next.tokens.length, MAX_TOKENS],
    ['revoked logins', next.revoked.length, MAX_REVOKED],
    ['bytes of users, roles and tokens', JSON.stringify(next).length, maxBytes],
  ] as const) {
    if (found > most)
      throw new CairnError(
        'too_large',
        `the cluster can store at most ${most} ${name}, but this change needs ${found}; delete some first`,
      );
  }
  if (set.users.length > 0 && !hasAdministrator(next)) {
    throw new CairnError(
      'access_refused',
      'this change would remove the last administrator; give another user the admin right first',
    );
  }
  return { ...next, epoch: set.epoch + 1 };
}

/** A full document must not prevent a revocation or a deletion. The other limits bound what these changes add. */
function isRemoval(change: AccessChange): boolean {
  return change.what.startsWith('no-') || (change.what === 'key' && change.isOnly);
}

function applied(set: AuthConfig, change: AccessChange, nowMs: number): AuthConfig | null {
  switch (change.what) {
    case 'administrator':
      return withAdministrator(set, change);
    case 'user':
      return withUser(set, change);
    case 'role': {
      const { role } = change;
      const known = set.roles.find(({ name }) => name === role.name);
      if (known !== undefined && JSON.stringify(known) === JSON.stringify(role)) return null;
      return { ...set, roles: withEntry(set.roles, role) };
    }
    case 'token': {
      const { token } = change;
      if (set.tokens.some(({ id }) => id === token.id)) return null;
      mustHave('user', set.users, token.user);
      const valid = set.tokens.filter(({ expiresAtMs }) => expiresAtMs > nowMs);
      if (valid.filter(({ user }) => user === token.user).length >= MAX_TOKENS_OF_USER) {
        const text = `user "${token.user}" may have at most ${MAX_TOKENS_OF_USER} tokens; revoke some first`;
        throw new CairnError('access_refused', text);
      }
      return { ...set, tokens: [...valid, token] };
    }
    case 'no-user': {
      const { name } = change;
      if (!set.users.some((user) => user.name === name)) return null;
      return {
        ...set,
        users: set.users.filter((user) => user.name !== name),
        tokens: set.tokens.filter(({ user }) => user !== name),
      };
    }
    case 'no-role': {
      const { name } = change;
      if (!set.roles.some((role) => role.name === name)) return null;
      const owner = set.users.find(({ roles }) => roles.includes(name));
      if (owner !== undefined && change.isCascading !== true) {
        throw new CairnError(
          'access_refused',
          `the role "${name}" cannot be deleted, because user "${owner.name}" has it; remove it from all users first`,
        );
      }
      const users = set.users.map((user) => ({ ...user, roles: user.roles.filter((role) => role !== name) }));
      return { ...set, users, roles: set.roles.filter((role) => role.name !== name) };
    }
    case 'no-token':
      return withoutToken(set, change, nowMs);
    case 'enabled':
      if (change.isEnabled && set.users.length === 0) throw noAdministrator();
      return set.isEnabled === change.isEnabled ? null : { ...set, isEnabled: change.isEnabled };
    case 'key': {
      const { key, isOnly } = change;
      if (set.keys.some(({ id }) => id === key.id)) return null;
      const keys = [...(isOnly ? [] : keptKeys(set.keys, nowMs)), key];
      const tokens = isOnly ? set.tokens.map((token) => ({ ...token, isRevoked: true })) : set.tokens;
      return { ...set, keys, tokens, ...(set.trusted && { trusted: isOnly ? [] : keptTrust(set.trusted, nowMs) }) };
    }
  }
}

/** A key is kept for as long as a token signed with it may be valid. */
function keptKeys(keys: readonly SigningKey[], nowMs: number): readonly SigningKey[] {
  return keys.filter((_, i) => (keys[i + 1]?.createdAtMs ?? nowMs) + MAX_TOKEN_MS > nowMs);
}

function keptTrust(keys: readonly TrustedKey[], nowMs: number): readonly TrustedKey[] {
  return keys.map((key) => ({ untilMs: nowMs + MAX_TOKEN_MS, ...key })).filter(({ untilMs }) => untilMs > nowMs);
}

function withAdministrator(
  set: AuthConfig,
  { name, password, isReset, enables, key }: Extract<AccessChange, { what: 'administrator' }>,
): AuthConfig | null {
  const known = set.users.find((user) => user.name === name);
  // The answer to the first attempt was lost.
  if (known?.password === password) return null;
  if (set.users.length > 0 && !isReset) {
    throw new CairnError('access_refused', 'this cluster has an administrator already, who can add users');
  }
  const user = {
    name,
    password,
    roles: [...new Set([ADMIN_ROLE.name, ...(known?.roles ?? [])])],
    since: set.epoch + 1,
  };
  return {
    ...set,
    isEnabled: set.isEnabled || (enables === true && set.users.length === 0),
    users: withEntry(set.users, user),
    roles: withEntry(set.roles, ADMIN_ROLE),
    keys: set.keys.length > 0 ? set.keys : [key],
  };
}

function withUser(
  set: AuthConfig,
  { name, password, roles, knownSince }: Extract<AccessChange, { what: 'user' }>,
): AuthConfig | null {
  // Otherwise an anonymous client could become an administrator before `cairn init` has run.
  if (set.users.length === 0) throw noAdministrator();
  const known = set.users.find((user) => user.name === name);
  if (knownSince !== undefined && known?.since !== knownSince) {
    throw new CairnError(
      'unauthenticated',
      'the password was changed by another request while this one was running; log in with the new password',
    );
  }
  for (const role of roles ?? []) mustHave('role', set.roles, role);
  const user: User = {
    name,
    password: password ?? known?.password ?? '',
    roles: roles ?? known?.roles ?? [],
    since: known === undefined || password !== undefined ? set.epoch + 1 : known.since,
  };
  const isSame = known !== undefined && user.password === known.password && user.roles.join() === known.roles.join();
  return isSame ? null : { ...set, users: withEntry(set.users, user) };
}

/** A keep-alive of the etcd API accepts a login for this long after its expiry, so a revocation must last as long. */
export const LOGIN_GRACE_MS = 60_000;

function withoutToken(
  set: AuthConfig,
  { id, expiresAtMs, user }: Extract<AccessChange, { what: 'no-token' }>,
  nowMs: number,
): AuthConfig | null {
  const tokens = set.tokens.filter((token) => token.id !== id);
  if (tokens.length < set.tokens.length) return { ...set, tokens };
  // An external issuer may choose ids that look like those of listed tokens.
  if (set.revoked.some((each) => each.id === id)) return null;
  const revoked = set.revoked.filter((each) => each.expiresAtMs + LOGIN_GRACE_MS > nowMs);
  if (user === undefined) return { ...set, revoked: [...revoked, { id, expiresAtMs }] };
  const ofOthers = revoked.filter((each) => each.user !== user);
  if (revoked.length - ofOthers.length < MAX_REVOKED_OF_USER) {
    return { ...set, revoked: [...revoked, { id, expiresAtMs, user }] };
  }
  // One user must not fill the list. But dropping a revoked login would make it valid again.
  const known = set.users.find(({ name }) => name === user);
  if (known === undefined || known.password === '') {
    const text = `user "${user}" may have at most ${MAX_REVOKED_OF_USER} revoked tokens; ask an administrator`;
    throw new CairnError('access_refused', text);
  }
  // This ends all logins of the user, so none of them has to be listed.
  const users = withEntry(set.users, { ...known, since: set.epoch + 1 });
  return { ...set, users, revoked: ofOthers };
}

function hasAdministrator(set: AuthConfig): boolean {
  const held = new Set(set.users.flatMap(({ roles }) => roles));
  return set.roles.some((role) => held.has(role.name) && new Grants([role]).allowsCluster('admin'));
}

export function noAdministrator(): CairnError {
  return new CairnError('access_refused', 'there is no administrator yet; `cairn init` creates the first one');
}

/** Throws `name_not_found`. */
export function mustHave<T extends { readonly name: string }>(what: string, all: readonly T[], name: string): T {
  const found = all.find((each) => each.name === name);
  if (found !== undefined) return found;
  throw new CairnError('name_not_found', `there is no ${what} "${name}"`);
}

/** Adds the entry, or replaces the entry with the same name. The result is sorted by name. */
function withEntry<T extends { readonly name: string }>(all: readonly T[], entry: T): T[] {
  return [...all.filter(({ name }) => name !== entry.name), entry].sort((a, b) => (a.name < b.name ? -1 : 1));
}

export const AUTH_CONFIG: SettingDefinition<AuthConfig> = defineSetting({
  name: 'access',
  expected: 'users, roles, tokens and keys',
  isValid: ({ users, roles, tokens, revoked, keys, trusted = [] }) =>
    [users, roles, tokens, revoked, keys, trusted].every(Array.isArray),
  mirrorRefuses: 'a change of users, roles, tokens or keys',
  // Tokens and signing keys are never in a backup.
  backup: {
    members: (config) => ({
      users: (config?.users ?? []).map(({ name, password, roles }) => ({ name, password, roles })),
      roles: config?.roles ?? [],
    }),
  },
});
