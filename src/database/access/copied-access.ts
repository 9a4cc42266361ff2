// A mirror must verify tokens even while its source is unreachable, but a stolen edge must not be able to sign tokens.
// So a source sends only the public parts of its signing keys, and sends password hashes only to standbys.
//
// A standby signs logins with its own key, which other mirrors learn when the standby is promoted. No private key ever
// leaves the cluster that created it, and tokens remain valid across any number of promotions.
import type { AuthConfig, SigningKey, TrustedKey, User } from './auth-config.ts';
import { ed25519Keys, issuerOf, publicKeyText } from './jwt.ts';

/** The users and roles that a source sends to its mirrors. `trusted` includes the source's own public keys. */
export interface CopiedAccess extends Required<Omit<AuthConfig, 'keys'>> {
  /**
   * Complete copies of the roles that have range rules. `roles` omits those rules, because a mirror of an earlier
   * release would reject the whole copy. Such a mirror ignores this member, and so grants fewer rights than its source.
   */
  readonly rolesWithRanges?: AuthConfig['roles'];
}

/** The placeholder for a password hash that was not copied. No password matches it. */
const WITHHELD = '*';
const PUBLIC_KEY = /^[\w-]{43}$/;

export function exportAccess(config: AuthConfig, clusterId: string, isStandby: boolean): CopiedAccess {
  const { epoch, isEnabled, users, roles, tokens, revoked, keys, trusted = [] } = config;
  const rolesWithRanges = roles.filter(({ allow }) => allow.some((rule) => 'start' in rule));
  return {
    epoch,
    isEnabled,
    users: isStandby ? users : users.map(withoutHash),
    roles: roles.map((role) => ({ ...role, allow: role.allow.filter((rule) => !('start' in rule)) })),
    ...(rolesWithRanges.length > 0 && { rolesWithRanges }),
    tokens,
    revoked,
    trusted: [...trusted, ...keys.map((key) => publicPartOf(key, clusterId))],
  };
}

/** Puts the range rules back into `roles`. */
export function withRangeRules({ rolesWithRanges = [], ...copied }: CopiedAccess): CopiedAccess {
  const roles = copied.roles.map((role) => rolesWithRanges.find(({ name }) => name === role.name) ?? role);
  return { ...copied, roles };
}

/** Returns a mirror's setting after it adopts `copied`, or null if nothing changes. A standby passes `newKey`. */
export function adoptAccess(
  current: AuthConfig | null,
  copied: CopiedAccess,
  clusterId: string,
  newKey: (() => SigningKey) | null,
): AuthConfig | null {
  const { isEnabled, users, roles, tokens, revoked } = copied;
  const keys = newKey === null || copied.trusted.length === 0 ? [] : ownKeys(current, copied, clusterId, newKey);
  const own = new Set(keys.map((key) => publicPartOf(key, clusterId).publicKey));
  const next: AuthConfig = {
    // A user's `since` comes from the epoch. After a promotion, a new `since` must exceed those in the source's logins.
    epoch: Math.max(copied.epoch, current?.epoch ?? 1),
    isEnabled,
    users: newKey === null ? users.map(withoutHash) : users,
    roles,
    tokens,
    revoked,
    keys,
    trusted: copied.trusted.filter(({ publicKey }) => !own.has(publicKey)),
  };
  if (current === null) return next;
  return textOf(next) === textOf(current) ? null : { ...next, epoch: Math.max(copied.epoch, current.epoch + 1) };
}

/**
 * Returns a standby's signing keys. If the source trusts none of the keys that the standby knows, an administrator has
 * replaced all keys to invalidate every token. The standby then replaces its own keys too, since they may be stolen.
 */
function ownKeys(
  current: AuthConfig | null,
  copied: CopiedAccess,
  clusterId: string,
  newKey: () => SigningKey,
): readonly SigningKey[] {
  if (current === null || current.keys.length === 0) return [newKey()];
  const known = new Set(exportAccess(current, clusterId, true).trusted.map(({ publicKey }) => publicKey));
  return copied.trusted.some(({ publicKey }) => known.has(publicKey)) ? current.keys : [newKey()];
}

function textOf({ epoch, isEnabled, users, roles, tokens, revoked, keys, trusted = [] }: AuthConfig): string {
  return JSON.stringify([epoch, isEnabled, users, roles, tokens, revoked, keys, trusted]);
}

function withoutHash({ name, password, roles, since }: User): User {
  return { name, password: password === '' ? '' : WITHHELD, roles, since };
}

function publicPartOf({ id, seed }: SigningKey, clusterId: string): TrustedKey {
  const { verifying } = ed25519Keys(id, Buffer.from(seed, 'base64url'));
  return { id, issuer: issuerOf(clusterId), publicKey: publicKeyText(verifying) };
}

/**
 * Validates parsed JSON, and may throw instead of returning false. Rights that this release does not know are accepted,
 * and grant nothing.
 */
export function isCopiedAccess(copied: CopiedAccess): boolean {
  const { epoch, isEnabled, users, tokens, revoked, trusted, rolesWithRanges = [] } = copied;
  const roles = copied.roles.concat(rolesWithRanges);
  return (
    Number.isSafeInteger(epoch) &&
    typeof isEnabled === 'boolean' &&
    users.every((user) => areTexts([user.name, user.password]) && areTexts(user.roles) && user.since <= epoch) &&
    roles.every(({ name, allow, rateLimit = '' }) => areTexts([name, rateLimit]) && allow.every(isRule)) &&
    tokens.every(({ id, user, ...times }) => areTexts([id, user]) && times.createdAtMs <= times.expiresAtMs) &&
    revoked.every(({ id, expiresAtMs }) => typeof id === 'string' && Number.isFinite(expiresAtMs)) &&
    trusted.every(({ id, issuer, publicKey }) => areTexts([id, issuer, publicKey]) && PUBLIC_KEY.test(publicKey))
  );
}

function isRule(rule: AuthConfig['roles'][number]['allow'][number]): boolean {
  if ('cluster' in rule) return areTexts(rule.cluster);
  if ('start' in rule) return areTexts([rule.start, rule.end]) && areTexts(rule.rights);
  return typeof ('key' in rule ? rule.key : rule.prefix) === 'string' && areTexts(rule.rights);
}

export function areTexts(list: unknown): list is readonly string[] {
  return Array.isArray(list) && list.every((each) => typeof each === 'string');
}
