// A long response leaves in pieces. With one piece in each turn of the event loop, a watch would fall behind its writers
// as the turns get longer. Without any limit, a fast reader would block the loop. So beyond their first piece of a turn,
// all responses share a time budget that equals the budget of the input (rule busy-nodes-starve-nobody).

import { SliceScheduler } from '../../ports/slice-scheduler.js';
import { NodeClock } from '../node-clock.js';
import { MIN_BUDGET_MS } from './input-scheduler.js';

const clock = new NodeClock();
const scheduler = new SliceScheduler(clock, { budgetMs: MIN_BUDGET_MS, accounting: 'charged' });

/** Calls `write` at once, or else at the end of the turn if the budget is spent. */
export function continueOutput(write: () => void): void {
  if (scheduler.isOver) return clock.defer(write);
  const startedMs = clock.monotonicMs();
  write();
  scheduler.charge(clock.monotonicMs() - startedMs);
}
