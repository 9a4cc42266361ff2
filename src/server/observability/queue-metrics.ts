import { QUEUE_OUTCOMES, type QueueStats } from '../../ports/admission-queue.ts';
import type { MemoryBudget } from '../../ports/memory-budget.ts';
import type { Metrics } from './metrics.ts';

/** `queues` maps each value of the label `queue` to the admission queues whose counts are summed. */
export function observeQueues(metrics: Metrics, queues: Readonly<Record<string, readonly QueueStats[]>>): void {
  const entries = Object.entries(queues);
  const waiting =
    'Requests that are waiting because too many others are running, by queue: ' + `${Object.keys(queues).join(', ')}`;
  metrics.gauge('cairn_queue_length', waiting, ['queue'], () =>
    entries.map(([queue, stats]) => ({ labels: { queue }, value: stats.reduce((sum, { length }) => sum + length, 0) })),
  );
  const queued =
    'Requests that could not start at once because too many others were running, by outcome: ' +
    `${QUEUE_OUTCOMES.join(', ')}`;
  metrics.counter('cairn_queued_requests_total', queued, ['queue', 'outcome'], () =>
    entries.flatMap(([queue, stats]) =>
      QUEUE_OUTCOMES.map((outcome) => ({
        labels: { queue, outcome },
        value: stats.reduce((sum, { outcomes }) => sum + outcomes[outcome], 0),
      })),
    ),
  );
}

export function observeMemoryBudget(metrics: Metrics, memory: MemoryBudget): void {
  metrics.gaugeOf(
    'cairn_memory_budget_bytes',
    'The memory budget for requests and responses, in bytes',
    () => memory.maxBytes,
  );
  metrics.gaugeOf(
    'cairn_memory_budget_used_bytes',
    'Bytes of memory that requests and responses currently use, which can exceed their budget',
    () => memory.usedBytes,
  );
  metrics.counterOf(
    'cairn_memory_budget_evictions_total',
    'Requests and responses that the node aborted to free memory, because their client had stopped sending or reading',
    () => memory.evictions,
  );
}
