import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { compareBytes } from '../../base/bytes.ts';
import { successorOfPrefix, type KeyRange } from '../../base/key-ranges.ts';
import { keyInQuotes, rangeText } from '../../base/key-text.ts';
import { principalOf, type Principal } from '../../base/principal.ts';
import { specOf } from '../commands/command-table.ts';
import type { Command } from '../commands/command.ts';
import type { Service } from '../service/service.ts';
import type { Grants } from './grants.ts';
import { GuardedService, type FollowedWatch } from './guarded-service.ts';
import type { RateLimit } from './rate-limits.ts';
import type { ClusterRight, KeyRight, Role } from '../../base/roles.ts';

const EXPIRED = new CairnError('unauthenticated', 'the token or certificate has expired; log in with a new one');
/** An identity reports its use at most this often. */
const USE_INTERVAL_MS = 60_000;
const NO_ROLE = ': none of its roles allows it';

/** The credential behind an identity. It determines how long the identity is valid. */
export interface Proof {
  /** The id of the token; '' for a certificate, and for a request that another node has checked. */
  readonly tokenId: string;
  /** When the proof expires by the wall clock, or Infinity if it does not. */
  readonly expiresAtMs: number;
  /** `since` of the user when it logged in. */
  readonly since?: number;
  /** The cluster's key that has signed the token. */
  readonly keyId?: string;
  /** Tells whether a current key of the external issuer has signed the token. */
  readonly isSigned?: () => boolean;
  /**
   * Names of roles that a token of an external issuer gives, beside the stored ones. The cluster
   * may not have them all.
   */
  readonly roles?: readonly string[];
}

/** What an identity depends on. `Authenticator` implements it. */
export interface IdentitySource {
  /** Rises when identities must be validated again. */
  readonly version: number;
  /** The wall clock, a second behind at most. */
  readonly nowMs: number;
  readonly tokensInUse: { used(tokenId: string): void };
  /** Returns the user's current rights. Throws `unauthenticated` if the proof is no longer valid. */
  grantsOf(user: string, proof: Proof): Grants;
  /** Ends a watch when it is not allowed any more. */
  follow(watch: FollowedWatch): void;
}

/** A user whose token or certificate was verified. Later requests reuse the result until the setting changes. */
export class Identity {
  readonly user: string;
  readonly proof: Proof;
  readonly #source: IdentitySource;
  #principal: Principal;
  #version = -1;
  /** Until then the identity is valid and its use is reported, so a request needs one comparison for both. */
  #recheckAtMs = -Infinity;
  #grants: Grants | null = null;
  #refusal: CairnError | null = null;
  #guarded: GuardedService | null = null;

  constructor(source: IdentitySource, user: string, proof: Proof) {
    this.#source = source;
    this.user = this.#principal = user;
    this.proof = proof;
  }

  /** Returns why the identity is invalid now, or null. */
  refusal(): CairnError | null {
    const { version, nowMs } = this.#source;
    if (this.#version !== version) this.#validate(version);
    return nowMs < this.#recheckAtMs ? null : this.#recheck(nowMs);
  }

  #recheck(nowMs: number): CairnError | null {
    const { tokenId, expiresAtMs } = this.proof;
    // Expiry is not cached: a clock that was wrong for a moment must not invalidate the token. Expiry precedes other
    // reasons, because an expired token is dropped from the list, and then looks revoked.
    if (nowMs >= expiresAtMs && this.#refusal?.code !== 'unavailable') return EXPIRED;
    if (this.#refusal !== null) return this.#refusal;
    this.#source.tokensInUse.used(tokenId);
    this.#recheckAtMs = Math.min(expiresAtMs, nowMs + USE_INTERVAL_MS);
    return null;
  }

  #validate(version: number): void {
    this.#version = version;
    this.#recheckAtMs = -Infinity;
    this.#refusal = null;
    try {
      this.#grants = this.#source.grantsOf(this.user, this.proof);
      const given = this.#grants.roles.map(({ name }) => name).filter((name) => this.proof.roles?.includes(name));
      this.#principal = principalOf(this.user, given.join(' '));
    } catch (error) {
      this.#refusal = errorOrThrow(error);
    }
  }

  /** True if the user has logged in with a password. */
  get isLogin(): boolean {
    return this.proof.since !== undefined;
  }

  /** Returns the same login with a later expiry. Any other credential keeps its expiry. */
  withLoginGrace(graceMs: number): Identity {
    if (!this.isLogin) return this;
    return new Identity(this.#source, this.user, { ...this.proof, expiresAtMs: this.proof.expiresAtMs + graceMs });
  }

  /** Returns the same credential, checked against the users and roles of `source`. */
  within(source: IdentitySource): Identity {
    return source === this.#source ? this : new Identity(source, this.user, this.proof);
  }

  /** What other nodes need to check the user's rights again. Call `refusal` first. */
  get principal(): Principal {
    return this.#principal;
  }

  /** The stored roles and the roles from the token. Call `refusal` first. */
  get roles(): readonly Role[] {
    return this.#grants?.roles ?? [];
  }

  /** The rate limit of the user's roles. Call `refusal` first. */
  get rateLimit(): RateLimit | null {
    return this.#grants?.rateLimit ?? null;
  }

  /** The key ranges that the user may write, in order. A call with several steps checks them before its first step. */
  get writable(): KeyRange[] {
    if (this.refusal() !== null) return [];
    return [...this.#grants!.rangesOf('write')];
  }

  /** Returns an error if the user lacks this right to the key, otherwise null. */
  keyRefusal(right: KeyRight, bytes: Uint8Array, start = 0, length = bytes.length): CairnError | null {
    const refusal = this.refusal();
    if (refusal !== null || this.#grants!.allowsKey(right, bytes, start, length)) return refusal;
    return this.#forbidden(
      `is not allowed to ${right} the key ${keyInQuotes(bytes.subarray(start, start + length))}${NO_ROLE}`,
      right,
    );
  }

  rangeRefusal(right: KeyRight, range: KeyRange): CairnError | null {
    const refusal = this.refusal();
    if (refusal !== null || this.#grants!.allowsRange(right, range)) return refusal;
    return this.#forbidden(`is not allowed to ${right} ${rangeText(range)}${NO_ROLE}`, right);
  }

  commandRefusal(command: Command): CairnError | null {
    return specOf(command).rights(command, this);
  }

  clusterRefusal(right: ClusterRight): CairnError | null {
    const refusal = this.refusal();
    if (refusal !== null || this.#grants!.allowsCluster(right)) return refusal;
    return this.#forbidden(`is not allowed to do this: none of its roles has the right "${right}"`, right);
  }

  /** An index is visible to admins, and to users who may read some key with its prefix. */
  maySeeIndex(prefix: Uint8Array): boolean {
    return this.#isAdminOrHasRightBelow('read', prefix);
  }

  /** A user who may only write sees the schema too, because the values that the user writes must fit it. */
  maySeeSchema(prefix: Uint8Array): boolean {
    return this.#isAdminOrHasRightBelow('read', prefix) || this.#isAdminOrHasRightBelow('write', prefix);
  }

  #isAdminOrHasRightBelow(right: KeyRight, prefix: Uint8Array): boolean {
    if (this.refusal() !== null) return false;
    const behind = successorOfPrefix(prefix);
    const overlaps = ({ startKey, endKey }: KeyRange): boolean =>
      (behind === null || compareBytes(startKey, behind) < 0) && (endKey === null || compareBytes(prefix, endKey) < 0);
    return this.#grants!.allowsCluster('admin') || this.#grants!.rangesOf(right).some(overlaps);
  }

  follow(watch: FollowedWatch): void {
    this.#source.follow(watch);
  }

  /** The service as this user may use it. */
  over(service: Service): GuardedService {
    if (this.#guarded?.service !== service) this.#guarded = new GuardedService(service, this);
    return this.#guarded;
  }

  #forbidden(reason: string, right: string): CairnError {
    return new CairnError('forbidden', `user "${this.user}" ${reason}`, { extra: { user: this.user, right } });
  }
}
