import { CairnError } from '../../base/errors.ts';
import { FOREIGN_USER_NAME } from './auth-config.ts';
import type { Proof } from './identity.ts';
import { claimText, refusedToken, signerOf, type Claims, type Token } from './jwt.ts';
import type { VerifyingKey } from '../../encoding/codec/jwks.ts';

/** Who else may sign tokens: an identity provider of the operator. */
export interface ExternalIssuer {
  readonly issuer: string;
  readonly audience: string;
  /** The claim that names roles of the user. Default: tokens give no roles. */
  readonly rolesClaim?: string;
  /** The keys may change while the node runs. Until they do, each call returns the same array. */
  readonly keys: () => readonly VerifyingKey[];
  /** Reads the keys again, unless that was just done. True while they are being read. */
  readonly refresh?: () => boolean;
}

/** Clocks of other issuers may differ from this node's. */
const CLOCK_ERROR_MS = 60_000;

/**
 * Returns the user of an external token. Throws `unauthenticated` with the reason, or `unavailable` while
 * the token's key may still be loading: a request can't wait, and clients treat 401 as the end of a
 * session.
 */
export function externalUser(foreign: ExternalIssuer, token: Token, nowMs: number): [user: string, proof: Proof] {
  mustBeSigned(foreign, token);
  const { claims } = token;
  const { iss, sub, jti = '', exp } = claims;
  mustBeFor(foreign.audience, claims);
  mustBeCurrent(claims, nowMs);
  const user = `${iss}#${sub}`;
  if (!FOREIGN_USER_NAME.test(user)) {
    const found = `found ${iss.length} and ${sub.length} characters: ${claimText(sub)}`;
    throw refusedToken(`expected printable ASCII, at most 200 characters in "iss" and 255 in "sub", ${found}`);
  }
  const { rolesClaim } = foreign;
  const proof = {
    tokenId: jti,
    expiresAtMs: exp * 1000 + CLOCK_ERROR_MS,
    isSigned: () => signerOf(token, foreign.keys()) !== null,
    ...(rolesClaim !== undefined && { roles: rolesIn(claims, rolesClaim) }),
  };
  return [user, proof];
}

function mustBeSigned({ keys, refresh }: ExternalIssuer, token: Token): void {
  if (signerOf(token, keys()) !== null) return;
  const { keyId, algorithm } = token;
  const named = keys().find(({ id }) => id === keyId);
  if (named !== undefined) {
    const found = named.algorithm === algorithm ? 'the signature is wrong' : `the signature uses ${algorithm}`;
    throw refusedToken(`it is not signed by the key ${claimText(keyId)} (${named.algorithm}) that it names: ${found}`);
  }
  if (refresh?.() === true) {
    throw new CairnError(
      'unavailable',
      'the token is signed by an unknown key, so this node is reloading --jwt-keys; retry',
    );
  }
  const found = keyId === undefined ? 'no "kid"' : `the "kid" ${claimText(keyId)}`;
  const hint = keys().length === 0 ? '; this node has no usable key of the issuer: see its log' : '';
  throw refusedToken(`it is not signed by a key in --jwt-keys (the token has ${found})${hint}`);
}

function mustBeFor(audience: string, { aud }: Claims): void {
  if (aud === audience || (Array.isArray(aud) && aud.includes(audience))) return;
  throw refusedToken(`expected ${claimText(audience)} in "aud" (--jwt-audience), found ${claimText(aud)}`);
}

function mustBeCurrent({ exp, nbf = 0 }: Claims, nowMs: number): void {
  const seconds = (claim: number): number => Math.round(Math.abs(claim - nowMs / 1000));
  if (exp * 1000 + CLOCK_ERROR_MS <= nowMs) throw refusedToken(`it expired ${seconds(exp)} s ago; get a new one`);
  if (nbf * 1000 - CLOCK_ERROR_MS > nowMs) {
    throw refusedToken(`it becomes valid in ${seconds(nbf)} s ("nbf"); compare the clocks of the issuer and the nodes`);
  }
}

/**
 * The claim has a list of names, or one name. Only scopes are separated by spaces (RFC 8693): some
 * issuers write a list of one group as a string, and the group "former admin" must not give the
 * role admin.
 */
function rolesIn(claims: Claims, path: string): readonly string[] {
  const claim = claimAt(claims, path);
  if (typeof claim === 'string') return path === 'scope' || path === 'scp' ? claim.split(' ') : [claim];
  return Array.isArray(claim) ? claim.filter((name): name is string => typeof name === 'string') : [];
}

/**
 * Dots lead into objects, as in Keycloak's `realm_access.roles`. But names may have dots too, as Auth0's
 * `https://app.example/roles` has. The longest matching name wins.
 */
function claimAt(value: unknown, path: string): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  const members = value as Readonly<Record<string, unknown>>;
  if (Object.hasOwn(members, path)) return members[path];
  for (let dot = path.lastIndexOf('.'); dot > 0; dot = path.lastIndexOf('.', dot - 1)) {
    const name = path.slice(0, dot);
    if (Object.hasOwn(members, name)) return claimAt(members[name], path.slice(dot + 1));
  }
  return undefined;
}
