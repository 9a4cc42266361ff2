// Checks the rule cursors-are-budgeted. The values of a run are too small to need a reservation, so some runs count
// every block as large. A reservation that leaks, or a holder that waits for another scan, then stops all scans of its
// node, which the workload's checks of availability report.

import type { Engine } from '../../../src/storage/engine/engine.ts';
import type { SeekLimits } from '../../../src/storage/engine/seek-memory.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { Host } from '../host.ts';

/** A cursor over a few rows may pause, and larger cursors need the overdraft. */
export const TINY_SEEKS: SeekLimits = { maxBytes: 2048, largeBlockBytes: 1, minSeekBytes: 1 };
const RELEASED_MS = 30_000;

export function waitedSeeks({ seekMemory }: Engine): number {
  return Object.values(seekMemory.budgets).reduce((sum, { queues }) => sum + queues.response.outcomes.admitted, 0);
}

/** Call this when all clients have stopped. */
export async function checkSeeksReleased(hosts: readonly Host[], scheduler: Scheduler): Promise<void> {
  const holders = (): string[] =>
    hosts.flatMap(({ name, running }) => (running !== null && isReserved(running.node.engine) ? [name] : []));
  if (await scheduler.runUntil(() => holders().length === 0, RELEASED_MS)) return;
  throw new Error(`rule cursors-are-budgeted: a reservation has leaked on ${holders().join(', ')}`);
}

function isReserved({ seekMemory }: Engine): boolean {
  return Object.values(seekMemory.budgets).some(({ usedBytes }) => usedBytes > 0);
}
