import { compareBytes } from '../../base/bytes.ts';
import type { Cursor } from '../../storage/lsm/cursor.ts';

/** Long enough to pay for a new cursor, and short beside the time that a node waits for a step. */
const MAX_RUN_MS = 100;

/**
 * One move of a cursor through rows that its timestamp does not show, such as millions of keys that were
 * deleted, or written later. A query must be able to stop within such a run, and to resume from that
 * position.
 */
export class InvisibleRun {
  #beganMs = 0;
  #reached: Uint8Array | null = null;

  /**
   * Call this each time the cursor's move returns false. Returns null to continue. If the move has taken
   * too long, returns a key to resume after: no visible row is left up to and including that key.
   */
  stopsBehind(cursor: Cursor, nowMs: number): Uint8Array | null {
    const reached = cursor.yieldedKey?.() ?? null;
    if (reached === null) return null;
    const before = this.#reached;
    this.#reached = reached;
    if (before === null) this.#beganMs = nowMs;
    return before !== null && nowMs - this.#beganMs >= MAX_RUN_MS && compareBytes(before, reached) !== 0
      ? before
      : null;
  }
}
