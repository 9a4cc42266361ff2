import { invalidRequest, CairnError } from '../../base/errors.ts';

const SECONDS: Readonly<Record<string, number>> = { s: 1, m: 60 };
/** Clients send several requests at a time, also where the limit is low. */
const MIN_BURST = 10;
/** This many keys of a request count as one request. */
const KEYS_OF_REQUEST = 100;
/** Larger requests are never executed. Charging for more keys would only prolong the lockout after a mistake. */
const MAX_COUNTED_KEYS = 10_000;
/** The limit on remembered users and addresses. */
const MAX_REMEMBERED = 10_000;

/** A number of requests per second or per minute. */
export class RateLimit {
  readonly requests: number;
  readonly seconds: number;
  readonly perMs: number;
  /** How many requests may arrive at once after a pause: the allowance of one second. */
  readonly burst: number;
  /** The HTTP headers for this limit (draft-ietf-httpapi-ratelimit-headers), up to the remaining count. */
  readonly headerStart: string;
  #refusal: CairnError | null = null;

  constructor(requests: number, seconds: number) {
    this.requests = requests;
    this.seconds = seconds;
    this.perMs = requests / seconds / 1000;
    this.burst = Math.max(MIN_BURST, requests / seconds);
    this.headerStart = `\r\nRateLimit-Policy: "default";q=${requests};w=${seconds}\r\nRateLimit: "default";r=`;
  }

  /** `5000/s` or `300/m`. Throws `invalid_request`. */
  static parse(text: unknown): RateLimit {
    const [, requests = '', unit = ''] = (typeof text === 'string' && /^([1-9]\d{0,8})\/([sm])$/.exec(text)) || [];
    if (requests !== '') return new RateLimit(Number(requests), SECONDS[unit]!);
    const found = JSON.stringify(text)?.slice(0, 100) ?? 'nothing';
    throw invalidRequest(`expected requests per second or minute, as 5000/s or 300/m, found ${found}`);
  }

  /** The keys that are charged as one second's allowance, rounded up to whole requests. */
  get keysPerSecond(): number {
    return Math.ceil(this.requests / this.seconds) * KEYS_OF_REQUEST;
  }

  toString(): string {
    return `${this.requests}/${this.seconds === 1 ? 's' : 'm'}`;
  }

  /** Reuses the error object, because creating it costs more than rejecting the request. */
  refusal(retryAfter: number): CairnError {
    if (this.#refusal?.extra?.['retryAfter'] !== retryAfter) {
      const text =
        `the rate limit of ${this.toString()} for one user or address is exceeded; ` + `try again in ${retryAfter} s`;
      this.#refusal = new CairnError('rate_limited', text, { extra: { retryAfter } });
    }
    return this.#refusal;
  }
}

/** The token bucket of one user or address. */
export class Allowance {
  limit: RateLimit;
  /** Below 0 after a request with many keys. */
  #left = Infinity;
  #atMs = 0;

  constructor(limit: RateLimit) {
    this.limit = limit;
  }

  /** Takes a token for one request, or returns `rate_limited`. `nowMs` is monotonic. */
  take(nowMs: number): CairnError | null {
    const { perMs, burst } = this.limit;
    this.#left = Math.min(burst, this.#left + Math.max(0, nowMs - this.#atMs) * perMs);
    this.#atMs = Math.max(this.#atMs, nowMs);
    if (this.#left < 1) return this.limit.refusal(Math.ceil((1 - this.#left) / perMs / 1000));
    this.#left--;
    return null;
  }

  /** Takes further tokens for a request with many keys. The debt delays later requests. */
  charge(keys: number): void {
    if (keys > KEYS_OF_REQUEST) this.#left -= Math.ceil(Math.min(keys, MAX_COUNTED_KEYS) / KEYS_OF_REQUEST) - 1;
  }

  /** The headers of an answer. */
  get headers(): string {
    const { headerStart, requests, burst, perMs } = this.limit;
    const left = Math.max(0, Math.min(requests, Math.floor(this.#left)));
    return `${headerStart}${left};t=${Math.max(1, Math.ceil((burst - this.#left) / perMs / 1000))}`;
  }
}

/** The most recently used buckets. An evicted bucket would be full again anyway, unless very many clients came. */
class Allowances {
  #recent = new Map<string, Allowance>();
  #earlier: ReadonlyMap<string, Allowance> = new Map();

  of(name: string, limit: RateLimit): Allowance {
    let allowance = this.#recent.get(name);
    if (allowance === undefined) {
      allowance = this.#earlier.get(name) ?? new Allowance(limit);
      if (this.#recent.size === MAX_REMEMBERED) {
        this.#earlier = this.#recent;
        this.#recent = new Map();
      }
      this.#recent.set(name, allowance);
    }
    allowance.limit = limit;
    return allowance;
  }
}

/** The rate limits of this node: for each user, and for each address of anonymous clients. */
export class RateLimits {
  /** The limit for clients whose roles have no limit. Null means unlimited. */
  readonly #ofNode: RateLimit | null;
  readonly #users = new Allowances();
  readonly #networks = new Allowances();

  constructor(ofNode: RateLimit | null) {
    this.#ofNode = ofNode;
  }

  /** Whether requests without a user are counted by their address. */
  get countsAddresses(): boolean {
    return this.#ofNode !== null;
  }

  /** Null: no limit. */
  ofUser({ user, rateLimit }: { readonly user: string; readonly rateLimit: RateLimit | null }): Allowance | null {
    const limit = rateLimit ?? this.#ofNode;
    return limit === null ? null : this.#users.of(user, limit);
  }

  /** `network`: as `networkOf` names it. */
  ofNetwork(network: string): Allowance | null {
    return this.#ofNode === null ? null : this.#networks.of(network, this.#ofNode);
  }
}

export const NO_RATE_LIMITS: RateLimits = new RateLimits(null);
