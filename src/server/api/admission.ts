// Requests come in over HTTP, gRPC, the binary protocol and from other nodes, and a rule enforced on only one of
// these paths is a security hole. So the decisions that do not depend on the protocol are made here: authentication
// (who sends it), authorization (RBAC rights to the cluster), rate limiting, and at the end of a request its metrics,
// its line in the audit log and the slow request log. A protocol only finds the token and the address. Rights to keys
// are checked by the service that a user gets (access/guarded-service.ts).

import type { Authenticator } from '../../database/access/authenticator.ts';
import type { Identity } from '../../database/access/identity.ts';
import { NO_RATE_LIMITS, type Allowance, type RateLimits } from '../../database/access/rate-limits.ts';
import type { Service } from '../../database/service/service.ts';
import type { ClusterRight } from '../../base/roles.ts';
import { CairnError } from '../../base/errors.ts';
import type { Principal } from '../../base/principal.ts';
import type { Certified } from '../../ports/network.ts';
import type { AuditLog } from '../observability/audit-log.ts';
import type { LoadProfiler } from '../observability/load-profiler.ts';
import { RequestDetails } from '../observability/request-details.ts';
import { FIELD_NAMES, type RequestOutcome, type RequestSeries } from '../observability/request-metrics.ts';
import { NO_SLOW_REQUEST_LOG, type SlowRequestLog } from '../observability/slow-requests.ts';

/**
 * Who may make a call while authentication is on. With `keys`, the user's service checks the right
 * to each key. `user` is any user.
 */
export type Right = 'anybody' | 'keys' | 'user' | ClusterRight;

export interface Demand {
  readonly right: Right;
  /** The call can reach users and rights, so it needs a user as soon as there is one. */
  readonly isAboutAccess?: boolean;
}

/** What the audit log says of a request. It is noted at the start, and written at the end. */
export interface AuditedCall {
  /** For example `PUT /api/v1/kv/{key}`, or `put` in the binary protocol. */
  readonly what: string;
  /** The key, the range, or whatever else the request names. */
  readonly names: Record<string, string>;
  user: string | null;
}

export interface AdmittedRequest {
  readonly series: RequestSeries;
  /** The id appears in the response and in each log line about the request. */
  readonly requestId: string;
  /** The client's address; '' while nothing needs it. */
  readonly address: string;
  /** Undefined for an anonymous client. */
  readonly user: string | undefined;
  readonly details: RequestDetails;
  /** The partition of the key; -1 without a key and with several. */
  readonly partition: number;
  /** Null without an audit log. */
  readonly audited: AuditedCall | null;
  readonly isFromPlugin?: boolean;
}

/** A feature whose option is missing is turned off. */
export interface AdmissionOptions {
  readonly access?: Authenticator | null;
  readonly rateLimits?: RateLimits;
  readonly audit?: Pick<AuditLog, 'record'> | null;
  readonly slowRequests?: SlowRequestLog;
  readonly profiler?: LoadProfiler;
}

/** The requirement of calls that read or write keys. */
export const FOR_KEYS: Demand = { right: 'keys', isAboutAccess: false };
/** If a client puts a token in a path by mistake, the audit log has only its beginning. */
export const MAX_AUDITED_ID_LENGTH = 64;

export class Admission {
  #access: Authenticator | null;
  readonly #rateLimits: RateLimits;
  readonly #audit: Pick<AuditLog, 'record'> | null;
  readonly #slowRequests: SlowRequestLog;
  readonly #profiler: LoadProfiler | null;

  constructor({ access = null, rateLimits = NO_RATE_LIMITS, audit = null, slowRequests, profiler }: AdmissionOptions) {
    this.#profiler = profiler ?? null;
    this.#access = access;
    this.#rateLimits = rateLimits;
    this.#audit = audit;
    this.#slowRequests = slowRequests ?? NO_SLOW_REQUEST_LOG;
  }

  /** Uses the users and roles of a reopened node from now on. */
  switchTo({ access = null }: AdmissionOptions): void {
    this.#access = access;
  }

  /** Returns the same client for the current node. The client may have been admitted before a reopening. */
  current(identity: Identity | null): Identity | null {
    return identity && identity.within(this.#access!);
  }

  /** Returns the service with the rights of a client, which is anonymous if `identity` is null. */
  serviceFor(identity: Identity | null, service: Service): Service {
    return (identity ?? this.#access?.stranger)?.over(service) ?? service;
  }

  get isAudited(): boolean {
    return this.#audit !== null;
  }

  /** True while somebody runs `cairn top`. */
  get isProfiling(): boolean {
    return this.#profiler !== null && this.#profiler.isActive;
  }

  /** Infinity if no request counts as slow. */
  get slowMs(): number {
    return this.#slowRequests.thresholdMs;
  }

  /** Returns the weight of a request in `cairn top`, or 0. Pass it on to `observe`. */
  sample(series: RequestSeries, bytes: number, nowMs: number): number {
    return this.isProfiling ? this.#profiler!.sample(series, bytes, nowMs) : 0;
  }

  newDetails(): RequestDetails {
    return new RequestDetails(this.isProfiling, this.#audit !== null);
  }

  needsUser({ right, isAboutAccess }: Demand): boolean {
    return this.#access !== null && right !== 'anybody' && this.#access.needsUser(isAboutAccess === true);
  }

  needsAddress(identity: Identity | null): boolean {
    return this.#audit !== null || (identity === null && this.#rateLimits.countsAddresses);
  }

  /**
   * Finds the user of a token or of a client certificate (mTLS). Call it only if `needsUser`.
   * Throws `unauthenticated`, or `forbidden` if the user lacks the right.
   */
  identify(proof: string | { readonly user: string; readonly untilMs: number }, demand: Demand): Identity {
    const access = this.#access!;
    const identity =
      typeof proof === 'string' ? access.identify(proof) : access.ofCertificate(proof.user, proof.untilMs);
    const refusal = this.refusal(identity, demand);
    if (refusal !== null) throw refusal;
    return identity;
  }

  /** Like `identify`, for a connection that may have a client certificate. A token takes precedence. */
  identifyClient(client: Certified, token: string): Identity {
    const { certifiedUser: user, certifiedUntilMs: untilMs = Infinity, certificateProblem } = client;
    if (token === '' && certificateProblem !== undefined) {
      const problem = 'the client needs a token, or a certificate that names one user';
      throw new CairnError('unauthenticated', `${problem}, but its certificate is ${certificateProblem}`);
    }
    return this.identify(token === '' && user !== undefined ? { user, untilMs } : token, FOR_KEYS);
  }

  /** The user for whom a mirror sends a write. Call it only if `needsUser`, and ask for its `refusal`. */
  namedUser(user: Principal): Identity {
    return this.#access!.ofUser(user);
  }

  /** Checks an admitted client again, because tokens expire and rights change. Returns the error, or null. */
  refusal(identity: Identity | null, { right, isAboutAccess }: Demand): CairnError | null {
    if (right === 'anybody' || this.#access === null) return null;
    if (identity === null) return this.#access.strangerRefusal(isAboutAccess);
    return right === 'keys' || right === 'user' ? identity.refusal() : identity.clusterRefusal(right);
  }

  /**
   * The token bucket of the user, or of the network of an anonymous client. Null: there is no
   * limit.
   */
  allowance(identity: Identity | null, network: string): Allowance | null {
    return identity === null ? this.#rateLimits.ofNetwork(network) : this.#rateLimits.ofUser(identity);
  }

  /** Counts, times and logs a request. Must be called exactly once for each request. */
  ended(request: AdmittedRequest, outcome: RequestOutcome, durationMs: number): void {
    const { series, details } = request;
    series.count(outcome, durationMs);
    if (details.hasFailedComparison) series.failedComparisons++;
    if (request.isFromPlugin !== true) series.hasUserRequests = true;
    this.observe(request, outcome, durationMs);
    if (durationMs < this.#slowRequests.thresholdMs || details.isLongByDesign) return;
    const { partition, requestId, user, address } = request;
    this.#slowRequests.report({
      protocol: series.protocol,
      kind: series.label,
      partition,
      durationMs,
      outcome,
      requestId,
      user,
      address,
      details,
    });
  }

  /** Passes a request that has ended to the audit log and to `cairn top`. */
  observe(request: AdmittedRequest, outcome: RequestOutcome, durationMs: number, weight?: number): void {
    if (this.#audit !== null) this.record(request, outcome, durationMs);
    if (this.isProfiling) this.#profiler!.add(request, weight);
  }

  /** Passes the size of a page or an event to `cairn top`, which counts the bytes of a stream when they are sent. */
  streamed(request: AdmittedRequest, bytes: number): void {
    if (this.isProfiling) this.#profiler!.addPart(request, bytes);
  }

  /** Writes the line of the audit log. Call it only if `isAudited`. */
  record(request: AdmittedRequest, outcome: RequestOutcome, durationMs: number): void {
    const { series, audited, address, requestId, details } = request;
    const { user, what, names } = audited!;
    // Anonymous clients must not fill the disk with long names.
    const shown = user === null && (outcome === 401 || outcome === 429) ? shortened(names) : names;
    const result = { [FIELD_NAMES[series.protocol].outcome]: outcome, durationMs: Math.round(durationMs * 100) / 100 };
    const writes = details.writes!;
    const written = (writes.isUsed || series.traffic === 'write') && writes.fields(names['key']);
    this.#audit!.record({ user, address, requestId, what, ...shown, ...written, ...result });
  }
}

/**
 * Admits a call that another node has forwarded, and returns whether this node checks the rights of
 * its user again. The other node has limited, counted and audited the call. It has also checked the
 * rights, but may not have heard that they have changed. If this node may not know the newest
 * rights itself, it trusts the other one: otherwise its partitions would take no writes meanwhile.
 */
export function admitForwarded(access: Authenticator | undefined, user: Principal): boolean {
  if (access?.isEnabled !== true) return false;
  if (user === '') throw forwardedStrangerRefusal(access)!;
  return access.problem === null;
}

/** Unlike `Authenticator.strangerRefusal`, this ignores whether this node requires tokens of its own clients. */
export function forwardedStrangerRefusal(access: Authenticator): CairnError | null {
  if (!access.isEnabled) return null;
  const text = 'authentication was turned on; send the request again with a token';
  // After a restart, this node may not know yet that authentication was turned off again.
  return access.problem ?? new CairnError('unauthenticated', text);
}

function shortened(names: AuditedCall['names']): AuditedCall['names'] {
  return Object.fromEntries(Object.entries(names).map(([name, text]) => [name, text.slice(0, MAX_AUDITED_ID_LENGTH)]));
}
