import type { Authenticator } from '../access/authenticator.js';
import type { Identity } from '../access/identity.js';
import { CairnError } from '../base/errors.js';
import { bugPlanted } from '../base/mutations.js';
import { userField } from '../base/principal.js';
import { rangeOf, type Feed } from './definition.js';

/**
 * Why the feed may not deliver now, or null (rule feeds-read-as-their-user). `unavailable` means
 * that this node's rights may be stale.
 */
export function readRefusal(known: Authenticator, feed: Pick<Feed, 'user' | 'prefix'>): CairnError | null {
  if (bugPlanted('feed-rights-unchecked')) return null;
  if (feed.user !== null) return prefixRefusal(known.ofUser(feed.user), feed);
  if (!known.isEnabled) return known.problem;
  const remedy = 'an administrator who resumes it becomes its user';
  return new CairnError('unauthenticated', `the feed has no user, and authentication was turned on; ${remedy}`);
}

export function prefixRefusal(identity: Identity, feed: Pick<Feed, 'prefix'>): CairnError | null {
  const { startKey: start, endKey: end } = rangeOf(feed);
  return identity.rangeRefusal('read', { start, end });
}

/** Whether the error is a verdict on the user, which no retry changes. */
export function isDenial(error: CairnError | null): boolean {
  return error?.code === 'forbidden' || error?.code === 'unauthenticated';
}

export function userOf({ user }: Feed): string | null {
  return userField(user ?? undefined);
}

/** Throws `forbidden` unless the caller is the feed's user or an administrator. */
export function mustControl(by: Identity | null, feed: Feed): void {
  if (by === null || by.user === userOf(feed)) return;
  const refusal = by.clusterRefusal('admin');
  if (refusal === null) return;
  if (refusal.code !== 'forbidden') throw refusal;
  const who = feed.user === null ? 'an administrator' : `user "${userOf(feed)}" or an administrator`;
  throw new CairnError('forbidden', `user "${by.user}" may not change the feed "${feed.name}": only ${who} may`, {
    extra: { user: by.user, right: 'admin' },
  });
}

/**
 * As whom the feed reads after this caller has changed it. Its own user brings the roles of a newer
 * token, and a feed without a user gets one.
 */
export function userAfter(by: Identity | null, feed: Feed): Feed['user'] {
  return by !== null && (feed.user === null || by.user === userOf(feed)) ? by.principal : feed.user;
}
