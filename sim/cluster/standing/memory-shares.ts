// Checks the rule memory-is-budgeted. The values of a run are too small to exhaust a budget, so further readers count
// each value as a large one. They read through the real service under all faults, and some never take their response.

import { errorOrThrow } from '../../../src/base/errors.ts';
import { sleep } from '../../../src/ports/backoff.ts';
import type { MemoryBudget } from '../../../src/ports/memory-budget.ts';
import { withResponseMemory } from '../../../src/ports/response-memory.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { Prng } from '../../prng.ts';
import type { Running } from '../host.ts';
import type { SimCluster } from '../sim-cluster.ts';

const BURSTS = 3;
const READERS = 6;
/** The sizes of responses, in budgets. */
const RESPONSE_SIZES = [0.1, 0.3, 0.6, 1.5];
/** Other work may count this much memory without a grant. */
const UNGRANTED_BYTES = 1 << 20;
const READING_MS = [0, 10, 50, 50, 3000];
const RELEASED_MS = 30_000;

export function scheduleLargeReads(
  cluster: SimCluster,
  scheduler: Scheduler,
  prng: Prng,
  keys: readonly string[],
  untilMs: number,
): void {
  for (let burst = 0; burst < BURSTS; burst++) {
    scheduler.schedule(prng.unit() * untilMs, () => {
      const { running } = prng.pick(cluster.hosts);
      if (running === null) return;
      for (let i = 0; i < READERS; i++) {
        readLarge(running, prng, prng.pick(keys))
          .catch(errorOrThrow)
          .catch((error: unknown) => scheduler.fail(error));
      }
    });
  }
}

function readLarge({ node, machine }: Running, prng: Prng, key: string): Promise<void> {
  const bytes = Math.floor(prng.pick(RESPONSE_SIZES) * node.memory.maxBytes);
  return withResponseMemory({ isOpen: true, newShare: () => node.memory.share('response') }, bytes, async (memory) => {
    memory.add(bytes >> 1);
    await node.service.multiGet([Buffer.from(key)], { at: 0, memory });
    memory.growTo(bytes);
    const broken = brokenMemoryBound(node.memory);
    if (broken !== null) throw new Error(broken);
    const evicted = new Promise((resolve) => memory.share.awaitClient(resolve));
    await Promise.race([evicted, sleep(machine.clock, prng.pick(READING_MS))]);
  });
}

export function brokenMemoryBound({ maxBytes, usedBytes, overdraftBytes }: MemoryBudget): string | null {
  // A repeated read may reserve twice its size.
  const maxOverdraftBytes = 2 * Math.max(...RESPONSE_SIZES) * maxBytes + UNGRANTED_BYTES;
  if (usedBytes - overdraftBytes <= maxBytes + UNGRANTED_BYTES && overdraftBytes <= maxOverdraftBytes) return null;
  return `rule memory-is-budgeted: shares hold ${usedBytes} of ${maxBytes} bytes, ${overdraftBytes} as overdrafts`;
}

/** Call this when all clients have stopped. */
export async function checkSharesReleased(cluster: SimCluster, scheduler: Scheduler): Promise<void> {
  const holders = (): string[] =>
    cluster.hosts.flatMap(({ name, running }) => (running ? heldBy(running).map((what) => `${what} on ${name}`) : []));
  if (await scheduler.runUntil(() => holders().length === 0, RELEASED_MS)) return;
  throw new Error(`rule memory-is-budgeted: memory has leaked: ${holders().join(', ')}`);
}

function heldBy({ node }: Running): string[] {
  const quotas = node.queuePool.quotas.filter(({ length, bytes }) => length !== 0 || bytes !== 0);
  return [...(node.memory.usedBytes === 0 ? [] : ['a share']), ...quotas.map(({ what }) => `the quota of ${what}`)];
}
