import { prefixRange } from '../../base/key-ranges.ts';
import type { Authenticator } from '../../database/access/authenticator.ts';
import type { Identity } from '../../database/access/identity.ts';
import { CairnError } from '../../base/errors.ts';
import { rolesField, userField } from '../../base/principal.ts';
import type { Feed } from './definition.ts';

type FeedUser = Pick<Feed, 'user' | 'claim'>;

/**
 * Why the feed may not deliver now, or null (rule feeds-read-as-their-user). `unavailable` means
 * that this node's rights may be stale.
 */
export function readRefusal(known: Authenticator, feed: Feed): CairnError | null {
  if (feed.user !== null) {
    const ended = whyClaimEnded(known, feed);
    const refusal = prefixRefusal(known.ofUser(ended === null ? feed.user : feedUserOf(feed)!), feed);
    if (ended === null || !isDenial(refusal)) return refusal;
    const text =
      `the feed cannot read its keys: it used the roles from a token of user "${feedUserOf(feed)}", ` +
      `which no longer apply, because ${ended}`;
    return new CairnError('unauthenticated', `${text}; resume the feed with a valid token of this user`);
  }
  if (!known.isEnabled) return known.problem;
  const remedy = 'resume it as an administrator, whose rights the feed then uses';
  return new CairnError(
    'unauthenticated',
    `the feed has no user whose rights it could read with, and authentication was turned on; ${remedy}`,
  );
}

/** Returns why the roles from a token's claim no longer apply, or null. The token's expiry alone does not end them. */
function whyClaimEnded(known: Authenticator, { user, claim }: Feed): string | null {
  if (user === null || rolesField(user) === null) return null;
  const name = userField(user)!;
  if (!known.takesClaimsOf(name)) return 'this node has no --jwt-roles-claim for its issuer';
  if (claim?.wasUserStored === true && !isStored(known, name)) return 'the user was deleted';
  return known.set?.revoked.some(({ id }) => id === claim?.tokenId) ? 'the token was revoked' : null;
}

function isStored(known: Authenticator, user: string): boolean {
  return known.set?.users.some(({ name }) => name === user) === true;
}

export function prefixRefusal(identity: Identity, feed: Pick<Feed, 'prefix'>): CairnError | null {
  const { startKey: start, endKey: end } = prefixRange(feed.prefix);
  return identity.rangeRefusal('read', { startKey: start, endKey: end });
}

/** Whether the error denies the user access, so that a retry cannot help. */
export function isDenial(error: CairnError | null): boolean {
  return error?.code === 'forbidden' || error?.code === 'unauthenticated';
}

export function feedUserOf({ user }: FeedUser): string | null {
  return userField(user ?? undefined);
}

/** Throws `forbidden` unless the caller is the feed's user or an administrator. */
export function mustControl(by: Identity | null, feed: Feed): void {
  if (by === null || by.user === feedUserOf(feed)) return;
  const refusal = by.clusterRefusal('admin');
  if (refusal === null) return;
  if (refusal.code !== 'forbidden') throw refusal;
  const who = feed.user === null ? 'an administrator' : `user "${feedUserOf(feed)}" or an administrator`;
  throw new CairnError(
    'forbidden',
    `user "${by.user}" is not allowed to change the feed "${feed.name}": only ${who} may`,
    {
      extra: { user: by.user, right: 'admin' },
    },
  );
}

/**
 * Returns the feed's user after an edit by this caller. An edit by the feed's own user refreshes the roles from that
 * user's token. A feed without a user takes the caller as its user.
 */
export function userAfter(known: Authenticator, by: Identity | null, feed: FeedUser): FeedUser {
  if (by === null || (feed.user !== null && by.user !== feedUserOf(feed)))
    return { user: feed.user, claim: feed.claim };
  const claim = { tokenId: by.proof.tokenId, wasUserStored: isStored(known, by.user) };
  return { user: by.principal, claim: rolesField(by.principal) === null ? undefined : claim };
}
