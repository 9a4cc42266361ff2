// A program stops when its token expires, so a node warns in advance. A warning about an abandoned token would be a
// false alarm. So each node remembers in memory when it last accepted each listed token, and reports only those in use.
import { DAY_MS, type ListedToken } from './auth-config.js';

/** The log and the status warn this long before the expiry, as the alert CairnTokenExpiresSoon does. */
const WARNING_MS = 14 * DAY_MS;
/** The token of a monthly job is still in use between two runs. */
const MAX_IDLE_MS = 32 * DAY_MS;

export class TokensInUse {
  readonly #time: { readonly nowMs: number };
  /** The tokens that are not revoked, in the order of their expiry. */
  #tokens: readonly ListedToken[] = [];
  #usedAtMs = new Map<string, number>();

  constructor(time: { readonly nowMs: number }) {
    this.#time = time;
  }

  changed(tokens: readonly ListedToken[]): void {
    this.#tokens = tokens.filter(({ isRevoked }) => !isRevoked).sort((a, b) => a.expiresAtMs - b.expiresAtMs);
    this.#usedAtMs = new Map(this.#tokens.map(({ id }) => [id, this.#usedAtMs.get(id) ?? -Infinity]));
  }

  /** Ignores logins, and all other tokens that are not listed. */
  used(tokenId: string): void {
    if (this.#usedAtMs.has(tokenId)) this.#usedAtMs.set(tokenId, this.#time.nowMs);
  }

  /** Returns the valid tokens in use that expire within this time. The first one expires first. */
  expiring(withinMs: number = WARNING_MS): ListedToken[] {
    const { nowMs } = this.#time;
    const isInUse = ({ id }: ListedToken): boolean => nowMs - this.#usedAtMs.get(id)! < MAX_IDLE_MS;
    const soon = this.#tokens.filter(({ expiresAtMs }) => nowMs < expiresAtMs && expiresAtMs - nowMs < withinMs);
    return soon.filter(isInUse);
  }
}
