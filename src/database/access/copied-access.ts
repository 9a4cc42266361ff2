// A mirror checks tokens by itself, also offline, and yet whoever steals an edge must not be able to
// sign one. So a source hands out its signing keys only as public keys, each with its issuer, and
// password hashes only to a standby. A standby signs logins with a key of its own, which its
// followers learn when it is promoted. So no seed ever leaves the cluster that made it, and tokens
// outlive any number of promotions.
import type { AuthConfig, SigningKey, TrustedKey, User } from './auth-config.js';
import { ed25519Keys, issuerOf, publicKeyText } from './jwt.js';

/** The users and roles that a source sends to its mirrors. `trusted` includes the source's own public keys. */
export interface CopiedAccess extends Required<Omit<AuthConfig, 'keys'>> {
  /**
   * The roles that have range rules, in full. `roles` has them without those rules, because a mirror of an earlier
   * release would reject the whole copy. Such a mirror ignores this member, and so allows less than its source.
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

/** Puts the range rules back into `roles`, for a mirror whose cluster version can store them. */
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
    // After a promotion each new `since` must lie above those that the source has given to logins.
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
 * If the source has none of the keys known here, it has replaced them all, which invalidates every token.
 * The compromised key may belong to this cluster, so this cluster's own keys are dropped too.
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
 * Checks parsed JSON, and may throw instead of returning false. Rights that this release does not
 * know pass: they allow nothing here.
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
