// After a burst of work V8 keeps a large young generation, and the buffers of its garbage, until its
// own heuristics find the process idle. That is 15 MB and may take long. An edge must be small, so it
// collects by itself, once after each burst.

import { getHeapStatistics } from 'node:v8';
import { garbageCollector } from './garbage-collector.ts';

const INTERVAL_MS = 3000;
/** The process is idle below this share of a core. */
const IDLE_SHARE = 0.05;
/** A smaller growth of the heap is not worth the pause. */
const MIN_GROWTH_BYTES = 8 << 20;

/** Returns a function that ends it. */
export function collectWhenIdle(): () => void {
  let collect: (() => void) | null = null;
  let usage = process.cpuUsage();
  let collectedBytes = 0;
  let idleRounds = 0;
  const timer = setInterval(() => {
    const { user, system } = process.cpuUsage(usage);
    usage = process.cpuUsage();
    idleRounds = (user + system) / 1000 < IDLE_SHARE * INTERVAL_MS ? idleRounds + 1 : 0;
    // V8 shrinks the young generation only if little was allocated in the last 5 s.
    if (idleRounds < 2 || heapBytes() < collectedBytes + MIN_GROWTH_BYTES) return;
    collect ??= garbageCollector();
    collect();
    collectedBytes = heapBytes();
  }, INTERVAL_MS).unref();
  return () => clearInterval(timer);
}

function heapBytes(): number {
  return getHeapStatistics().total_physical_size;
}
