// A program stops when its token expires, so a node warns in advance. A warning about an abandoned or replaced token
// would be a false alarm. So each node remembers in memory when it first and last accepted each listed token, and
// reports only those in use.
import { DAY_MS, type ListedToken } from './auth-config.ts';

/** The warning begins at most this long before the expiry. The alert CairnTokenExpiresSoon has the same limit. */
const MAX_WARNING_MS = 14 * DAY_MS;
/** A short-lived token warns only for this part of its lifetime, so that a rotation in time causes no warning. */
const WARNING_SHARE = 1 / 6;
/** The token of a monthly job is still in use between two runs. */
const MAX_IDLE_MS = 32 * DAY_MS;
/** A busy connection reports the use of its token only once a minute. */
const MIN_REPLACED_IDLE_MS = 5 * 60_000;

interface Use {
  firstMs: number;
  lastMs: number;
  /** The longest time between two uses. */
  longestPauseMs: number;
}

export class TokensInUse {
  readonly #time: { readonly nowMs: number };
  /** The tokens that are not revoked, in the order of their expiry. */
  #tokens: readonly ListedToken[] = [];
  #uses = new Map<string, Use>();

  constructor(time: { readonly nowMs: number }) {
    this.#time = time;
  }

  changed(tokens: readonly ListedToken[]): void {
    this.#tokens = tokens.filter(({ isRevoked }) => !isRevoked).sort((a, b) => a.expiresAtMs - b.expiresAtMs);
    const unused: Use = { firstMs: Infinity, lastMs: -Infinity, longestPauseMs: 0 };
    this.#uses = new Map(this.#tokens.map(({ id }) => [id, this.#uses.get(id) ?? { ...unused }]));
  }

  /** Ignores logins, and all other tokens that are not listed. */
  used(tokenId: string): void {
    const use = this.#uses.get(tokenId);
    if (use === undefined) return;
    const { nowMs } = this.#time;
    if (use.lastMs === -Infinity) use.firstMs = nowMs;
    else use.longestPauseMs = Math.max(use.longestPauseMs, nowMs - use.lastMs);
    use.lastMs = nowMs;
  }

  /** Returns the token in use that expires first. */
  earliest(): ListedToken | undefined {
    return this.#tokens.find((token) => this.#isInUse(token));
  }

  /** Returns the tokens in use that expire soon. The first one expires first. */
  expiring(): ListedToken[] {
    return this.#tokens.filter((token) => this.#time.nowMs > warningStartMs(token) && this.#isInUse(token));
  }

  #isInUse(token: ListedToken): boolean {
    const { nowMs } = this.#time;
    const { lastMs, longestPauseMs } = this.#uses.get(token.id)!;
    const idleMs = nowMs - lastMs;
    if (nowMs >= token.expiresAtMs || idleMs >= MAX_IDLE_MS) return false;
    // The token of a periodic job counts as replaced only after the job has missed a run.
    if (idleMs < longestPauseMs + MIN_REPLACED_IDLE_MS) return true;
    // Tokens that were long used side by side may belong to two programs, so the pause must be longer than the overlap.
    return !this.#tokens.some((next) => {
      if (!mayReplace(next, token)) return false;
      const { firstMs } = this.#uses.get(next.id)!;
      return firstMs <= nowMs && lastMs - firstMs < idleMs;
    });
  }
}

function warningStartMs({ createdAtMs, expiresAtMs }: ListedToken): number {
  return expiresAtMs - Math.min(MAX_WARNING_MS, WARNING_SHARE * (expiresAtMs - createdAtMs));
}

function mayReplace(next: ListedToken, old: ListedToken): boolean {
  return next.user === old.user && next.note === old.note && next.expiresAtMs > old.expiresAtMs;
}
