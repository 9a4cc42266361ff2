// Each request needs authentication and authorization, and can wait for neither a disk nor another
// node. So this class answers from memory. It verifies a JWT once and caches the identity by the
// token's text, or takes the user from an mTLS certificate. The grants of the user's roles (RBAC)
// are cached until the setting changes. If the setting may be stale, it fails closed.
import { CairnError } from '../../base/errors.ts';
import { rolesField, userField, type Principal } from '../../base/principal.ts';
import type { Clock } from '../../ports/clock.ts';
import { LISTED, type AuthConfig, type User } from './auth-config.ts';
import { externalUser, type ExternalIssuer } from './external-issuer.ts';
import { Grants } from './grants.ts';
import { Identity, type IdentitySource, type Proof } from './identity.ts';
import type { FollowedWatch } from './guarded-service.ts';
import {
  ed25519Keys,
  ed25519PublicKey,
  issuerOf,
  parseToken,
  claimText,
  refusedToken,
  signerOf,
  signToken,
  type Ed25519Keys,
} from './jwt.ts';
import { Stranger } from './stranger.ts';
import { TokensInUse } from './tokens-in-use.ts';
import type { VerifyingKey } from '../../encoding/codec/jwks.ts';

export interface AuthenticatorOptions {
  readonly clusterId: string;
  readonly clock: Pick<Clock, 'wallMs' | 'monotonicMs'>;
  /**
   * This node requires a token even if authentication is off in the cluster, because untrusted clients can
   * reach it.
   */
  readonly isForced: boolean;
  /**
   * An option of this node asks for authentication. The node requires a token until the cluster has its first
   * administrator, whose creation turns authentication on. From then on, the cluster's setting decides.
   */
  readonly expectsUsers?: boolean;
  /** The node rejects requests when its copy of the setting is older than this. */
  readonly maxAgeMs: number;
  readonly foreign: ExternalIssuer | null;
  /** The node may have had a newer setting before it stopped, or has just joined. */
  readonly isBehind: boolean;
}

/** The size of the cache of verified tokens. A signature takes 0.1 ms to verify. */
const MAX_TOKENS = 10_000;

/** Authenticates and authorizes synchronously, from this node's copy of the users and roles. */
export class Authenticator implements IdentitySource {
  #version = 0;
  nowMs: number;
  /** On a mirror, returns the time of its source, by which tokens expire there too. Otherwise null. */
  sourceNowMs: () => number | null = () => null;
  readonly tokensInUse: TokensInUse = new TokensInUse(this);
  readonly stranger: Stranger = new Stranger(
    () => this.strangerRefusal(),
    (watch) => this.follow(watch),
  );
  readonly #options: AuthenticatorOptions;
  #set: AuthConfig | null = null;
  #keys: readonly Ed25519Keys[] = [];
  /** The keys that verify the tokens of this cluster and of its sources. */
  #verifying: readonly { readonly issuer: string; readonly key: VerifyingKey }[] = [];
  /** The keys of the external issuer at the last tick. */
  #externalKeys: readonly VerifyingKey[] | null = null;
  readonly #identities = new Map<string, Identity>();
  /** The identities of users whom other nodes have authenticated. */
  readonly #users = new Map<Principal, Identity>();
  /** Caches grants by the names of their roles. */
  readonly #grants = new Map<string, Grants>();
  readonly #watches = new Set<FollowedWatch>();
  /** When the newest set was certainly known here, by the monotonic clock. */
  #confirmedMs = -Infinity;
  /** True while this node's copy of the setting may be too stale to use. */
  #isOld: boolean;
  #isBehind: boolean;
  #isDamaged = false;

  constructor(options: AuthenticatorOptions) {
    this.#options = options;
    this.nowMs = options.clock.wallMs();
    this.#isOld = this.#isBehind = options.isBehind;
  }

  /** Reports that the setting is lost or unreadable here. The node fails closed until the next `confirmed`. */
  forgot(isDamaged: boolean): void {
    this.#isBehind = true;
    this.#isDamaged = isDamaged;
    this.tick();
  }

  get version(): number {
    this.#checkAge();
    return this.#version;
  }

  get maxAgeMs(): number {
    return this.#options.maxAgeMs;
  }

  get set(): AuthConfig | null {
    return this.#set;
  }

  get epoch(): number {
    return this.#set?.epoch ?? 0;
  }

  /** Whether authentication is on in the cluster. */
  get isEnabled(): boolean {
    return this.#set?.isEnabled === true;
  }

  /** Whether this node requires tokens. Also true if the cluster may have turned authentication on meanwhile. */
  get isRequired(): boolean {
    this.#checkAge();
    return this.#options.isForced || this.isEnabled || this.#isOld || this.isAwaitingUsers;
  }

  /** Calls that manage access require authentication as soon as any user exists. */
  needsUser(isAboutAccess: boolean): boolean {
    return this.isRequired || (isAboutAccess && this.hasUsers);
  }

  get isForced(): boolean {
    return this.#options.isForced;
  }

  get isAwaitingUsers(): boolean {
    return this.#options.expectsUsers === true && !this.hasUsers;
  }

  get hasUsers(): boolean {
    return (this.#set?.users.length ?? 0) > 0;
  }

  /** Takes a newer version of the setting. */
  changed(set: AuthConfig): void {
    this.#set = set;
    this.tokensInUse.changed(set.tokens);
    const known = new Map(this.#keys.map((keys) => [keys.verifying.id, keys]));
    this.#keys = set.keys.map(({ id, seed }) => known.get(id) ?? ed25519Keys(id, Buffer.from(seed, 'base64url')));
    const own = issuerOf(this.#options.clusterId);
    this.#verifying = [
      ...this.#keys.map(({ verifying }) => ({ issuer: own, key: verifying })),
      ...(set.trusted ?? []).map(({ id, issuer, publicKey }) => ({ issuer, key: ed25519PublicKey(id, publicKey) })),
    ];
    this.#invalidate();
  }

  /** The newest set was known here at this moment of the monotonic clock. */
  confirmed(atMs: number): void {
    this.#confirmedMs = Math.max(this.#confirmedMs, atMs);
    this.#isBehind = this.#isDamaged = false;
    this.tick();
  }

  /** How long ago this node certainly had the newest setting, or null if it never had. */
  get ageMs(): number | null {
    const ageMs = this.#options.clock.monotonicMs() - this.#confirmedMs;
    return ageMs === Infinity ? null : ageMs;
  }

  /** Call this every second. It advances the time by which tokens expire. */
  tick(): void {
    const { clock, foreign } = this.#options;
    this.nowMs = this.sourceNowMs() ?? clock.wallMs();
    const externalKeys = foreign?.keys() ?? null;
    // Before authentication is turned on, every node knows that there are users.
    const isOld = this.#isBehind || this.#isOverdue;
    if (isOld !== this.#isOld || externalKeys !== this.#externalKeys) {
      this.#isOld = isOld;
      this.#externalKeys = externalKeys;
      this.#invalidate();
    } else this.#checkWatches();
  }

  get #isOverdue(): boolean {
    const { clock, maxAgeMs } = this.#options;
    return this.hasUsers && clock.monotonicMs() - this.#confirmedMs > maxAgeMs;
  }

  /** A process that was paused must not serve requests before its next tick. */
  #checkAge(): void {
    if (!this.#isOld && this.#isOverdue) this.tick();
  }

  #invalidate(): void {
    this.#version++;
    this.#grants.clear();
    this.#checkWatches();
  }

  follow(watch: FollowedWatch): void {
    this.#watches.add(watch);
    this.#check(watch);
  }

  /** Returns the error for an anonymous client, or null if anonymous clients are allowed. */
  strangerRefusal(isAboutAccess = false): CairnError | null {
    if (!this.needsUser(isAboutAccess)) return null;
    if (this.#isOld) return this.#tooOld();
    const reason = this.isRequired ? 'authentication was turned on' : 'the cluster now has an administrator';
    return new CairnError('unauthenticated', `${reason}; connect again with a token`);
  }

  #checkWatches(): void {
    for (const watch of this.#watches) this.#check(watch);
  }

  #check(followed: FollowedWatch): void {
    const refusal = followed.watch.isClosed ? null : followed.refusal();
    if (refusal !== null) followed.watch.end(refusal);
    if (followed.watch.isClosed) this.#watches.delete(followed);
  }

  // --- Identities.

  /** Throws `unauthenticated`. `token` is '' when the request had none. */
  identify(token: string): Identity {
    const known = this.#identities.get(token);
    if (known !== undefined) return known;
    // The token may be a slice that keeps the whole head of its request in memory.
    const copy = structuredClone(token);
    const identity = this.#verify(copy);
    if (this.#identities.size === MAX_TOKENS) this.#identities.delete(this.#identities.keys().next().value!);
    this.#identities.set(copy, identity);
    return identity;
  }

  #verify(text: string): Identity {
    // The token's signing key may be newer than this node's copy of the setting.
    if (this.#isOld) throw this.#tooOld();
    if (text === '') throw this.#noToken();
    const { clusterId, foreign } = this.#options;
    const token = parseToken(text);
    const { iss, sub, jti: tokenId, exp, since } = token.claims;
    if (iss === foreign?.issuer) return new Identity(this, ...externalUser(foreign, token, this.nowMs));
    const keys = this.#verifying.flatMap(({ issuer, key }) => (issuer === iss ? [key] : []));
    if (keys.length === 0 && iss !== issuerOf(clusterId)) {
      const problem = `this node accepts only tokens of this cluster${foreign === null ? '' : ' or of --jwt-issuer'}`;
      throw refusedToken(
        `${problem}, but the token was issued by ${iss.startsWith(issuerOf('')) ? 'another cluster' : claimText(iss)}`,
      );
    }
    const signer = signerOf(token, keys, true);
    if (signer === null || tokenId === undefined) {
      throw refusedToken('it is not signed by a key of this cluster; the keys may have been replaced');
    }
    const proof = { tokenId, expiresAtMs: exp * 1000, keyId: signer.id };
    return new Identity(this, sub, since === undefined ? proof : { ...proof, since });
  }

  /** Why the node refuses all requests that need a token, or null. */
  get problem(): CairnError | null {
    this.#checkAge();
    return this.#isOld ? this.#tooOld() : null;
  }

  #tooOld(): CairnError {
    const seconds = Math.round(this.#options.maxAgeMs / 1000);
    if (this.#isDamaged) {
      const text = 'this node cannot read the users and roles, because one of its tables is damaged: see its log';
      return new CairnError('unavailable', text);
    }
    const text =
      this.#confirmedMs === -Infinity
        ? 'this node has just started and does not know the rights of users yet; retry'
        : `this node could not refresh its users and roles for more than ${seconds} s (--auth-max-age); ` +
          'ask another node';
    return new CairnError('unavailable', text);
  }

  #noToken(): CairnError {
    const text = 'this request needs a token; log in, and send the token in the header Authorization (Bearer ...)';
    if (this.hasUsers) return new CairnError('unauthenticated', text);
    const hint = 'there is no administrator yet: `cairn init` on the machine of a node creates the first one';
    return new CairnError('unauthenticated', `${text}; ${hint}`);
  }

  /** Whether this node takes roles from the tokens of this user's issuer. */
  takesClaimsOf(user: string): boolean {
    const { foreign } = this.#options;
    return foreign?.rolesClaim !== undefined && user.startsWith(`${foreign.issuer}#`);
  }

  /** A user whom a certificate names. */
  ofCertificate(user: string, expiresAtMs: number): Identity {
    return new Identity(this, user, { tokenId: '', expiresAtMs });
  }

  /** A user whom another node has checked. */
  ofUser(principal: Principal): Identity {
    let identity = this.#users.get(principal);
    if (identity === undefined) {
      if (this.#users.size === MAX_TOKENS) this.#users.clear();
      const roles = rolesField(principal)?.split(' ');
      identity = new Identity(this, userField(principal)!, {
        tokenId: '',
        expiresAtMs: Infinity,
        ...(roles && { roles }),
      });
      this.#users.set(principal, identity);
    }
    return identity;
  }

  grantsOf(name: string, proof: Proof): Grants {
    const set = this.#set;
    if (this.#isOld) throw this.#tooOld();
    const user = set?.users.find((each) => each.name === name);
    const roles =
      set?.roles.filter((role) => user?.roles.includes(role.name) || proof.roles?.includes(role.name)) ?? [];
    if (set === null || (user === undefined && roles.length === 0)) throw noUser(name, proof);
    const reason = whyEnded(set, user, proof);
    if (reason !== null) throw refusedToken(reason);
    const names = roles.map((role) => role.name).join(' ');
    let grants = this.#grants.get(names);
    if (grants === undefined) {
      if (this.#grants.size === MAX_TOKENS) this.#grants.clear();
      this.#grants.set(names, (grants = new Grants(roles)));
    }
    return grants;
  }

  /** A token for a user, signed with the newest key. Throws `unavailable` if there is none. */
  tokenFor(user: string, tokenId: string, expiresAtMs: number, since?: number): string {
    const keys = this.#keys.at(-1);
    if (keys === undefined)
      throw new CairnError(
        'unavailable',
        "this node cannot issue a token until it has the cluster's signing keys; retry",
      );
    return signToken(keys, {
      iss: issuerOf(this.#options.clusterId),
      sub: user,
      jti: tokenId,
      exp: Math.floor(expiresAtMs / 1000),
      ...(since !== undefined && { since }),
    });
  }
}

function noUser(name: string, { roles }: Proof): CairnError {
  const claim =
    roles === undefined ? '' : `, and the token names none of its roles (--jwt-roles-claim): found ${claimText(roles)}`;
  return new CairnError('unauthenticated', `there is no user "${name}" in this cluster${claim}`);
}

/** Returns why a verified token is no longer valid, or null. */
function whyEnded(set: AuthConfig, user: User | undefined, { tokenId, since, keyId, isSigned }: Proof): string | null {
  if (isSigned?.() === false) return 'its issuer has withdrawn the key that signed it';
  if (keyId !== undefined && ![...set.keys, ...(set.trusted ?? [])].some(({ id }) => id === keyId))
    return 'it was revoked, as the keys of the cluster were replaced';
  // An external issuer may choose any ids.
  if (keyId !== undefined && tokenId.startsWith(LISTED)) {
    const listed = set.tokens.find((token) => token.id === tokenId && token.user === user?.name);
    return listed === undefined || listed.isRevoked ? 'it was revoked' : null;
  }
  if (since !== undefined && since !== user?.since) {
    return 'the password has changed, or all logins of the user were revoked';
  }
  return set.revoked.some(({ id }) => id === tokenId) ? 'it was revoked' : null;
}
