// A long response leaves in pieces. With one piece in each turn of the event loop, a watch would fall behind its
// writers as the turns get longer. Without any limit, a fast reader would block the loop. So beyond their first piece
// of a turn, all responses share a time budget that equals the budget of the input (rule busy-nodes-starve-nobody).

import { setImmediate } from 'node:timers';
import { MIN_BUDGET_MS } from './input-scheduler.ts';

/** Null until a response continues in this turn. */
let spentMs: number | null = null;

/** Calls `write` at once, or else at the end of the turn if the budget is spent. */
export function continueOutput(write: () => void): void {
  if (spentMs === null) {
    spentMs = 0;
    setImmediate(() => (spentMs = null));
  }
  if (spentMs >= MIN_BUDGET_MS) return void setImmediate(write);
  const startedMs = performance.now();
  write();
  spentMs += performance.now() - startedMs;
}
