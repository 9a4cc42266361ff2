import { bugPlanted } from '../../base/mutations.ts';
import type { Entry } from './entry.ts';
import type { RepairReply } from './message.ts';
import type { RaftStart } from './options.ts';

/**
 * A member whose disk lost entries that it may have acknowledged (rule damaged-is-not-absent).
 * Until the repair ends, it takes entries, never stands for election, and votes only for a
 * candidate whose log reaches (`lastTerm`, `lastIndex`). The repair ends when the disk holds its
 * leader's log
 *
 * - up to `lastIndex`, above which nothing was lost; or
 * - up to an entry of a term that began after the loss, which replaced all that was above; or
 * - up to the index in the leader's reply to a `repair` request that was sent after this member started.
 *
 * README.md, "A member that lost entries", says why.
 */
export class Repair {
  /** The last lost entry had at most this index and this term. */
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The consecutive readable entries after the damaged part of the log. May be limited to the newest entries. */
  readonly tailBehindDamage: readonly Entry[];
  /** The member's term when it started. */
  readonly #term: number;
  /** The token of the `repair` request to the leader of `#askedTerm`. */
  #token = 0;
  #askedTerm = 0;
  /** The last index of that leader's log, from its reply. It is 0 until the reply arrives. */
  #leaderLastIndex = 0;

  constructor({ repairIndex, repairTerm, tailBehindDamage = [], hardState }: RaftStart) {
    this.lastIndex = repairIndex;
    this.lastTerm = repairTerm;
    this.tailBehindDamage = tailBehindDamage;
    this.#term = hardState.term;
  }

  /** The token for the `repair` request to the leader of `term`. Retries reuse it. Null after the reply. */
  requestToken(term: number, newToken: () => number): number | null {
    if (this.#askedTerm !== term) {
      this.#askedTerm = term;
      this.#token = newToken();
      this.#leaderLastIndex = 0;
    }
    return this.#leaderLastIndex > 0 ? null : this.#token;
  }

  /**
   * Handles the current leader's reply. A reply to a request from before the restart is ignored, because it does not
   * cover the entries that this member acknowledged after that request.
   */
  takeReply({ term, token, lastIndex }: RepairReply): void {
    const isMine = term === this.#askedTerm && token === this.#token;
    if (!isMine && !bugPlanted('raft-repair-any-answer')) return;
    if (this.#leaderLastIndex > 0) return;
    this.#askedTerm = term;
    this.#leaderLastIndex = lastIndex;
  }

  /**
   * Whether the repair ends when the disk holds the log of the leader of `term` up to `index`, an
   * entry of `entryTerm`.
   */
  endsAt(index: number, entryTerm: number, term: number): boolean {
    if (index >= this.lastIndex || entryTerm > this.#term) return true;
    if (this.#askedTerm !== term || this.#leaderLastIndex === 0) return false;
    return index >= this.#leaderLastIndex || bugPlanted('raft-repair-at-answer');
  }
}
