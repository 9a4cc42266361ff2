// The block cache and the memtables of a closed node are shared buffers. V8 does not count those when it schedules a
// full collection, so they would stay in memory while the caches of the next node fill up.

import { garbageCollector } from './garbage-collector.ts';

/** The first collection follows the requests that have waited. The second follows the timeouts of the closed node. */
const DELAYS_MS = [5000, 15_000];

export function collectClosedNode(): void {
  for (const delayMs of DELAYS_MS) setTimeout(() => garbageCollector()(), delayMs).unref();
}
