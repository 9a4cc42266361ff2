// A buffer that has outlived two minor collections is freed only by a full collection. V8 schedules that collection
// without regard to a container's limit, so a burst of large values can fill a small container with garbage. Near its
// limit, the process therefore collects by itself. The check follows V8's own collections, so it costs nothing while
// the process is idle.
//
// V8 reports a collection only in the next turn of the event loop, but one turn can handle several messages of 16 MiB,
// and copies each of them a few times. So the check also runs within a turn, as large work draws on the memory budget.
//
// Each worker has its own heap, which the main thread cannot collect. A worker calls `workerCollector` for that.

import { PerformanceObserver } from 'node:perf_hooks';
import { getHeapStatistics } from 'node:v8';
import type { MemoryBudget } from '../../ports/memory-budget.ts';
import { garbageCollector, type CollectGarbage } from './garbage-collector.ts';

/** A larger limit has room for the garbage, and a larger heap makes the pause longer. */
const MAX_LIMIT_BYTES = 1 << 30;
/** The process is near its limit above this share. */
const PRESSURE_SHARE = 3 / 4;
/** With less memory left, a collection is worth slowing down a compaction. */
const LAST_BYTES = 64 << 20;
/** Between two collections, buffers may take this share of the memory that is left. */
const HEADROOM_SHARE = 1 / 2;
/** A smaller growth of the buffers is not worth the pause. */
const MIN_GROWTH_SHARE = 1 / 32;
/** V8 may allocate 32 MB of buffers between two collections. Near the limit, further checks follow each collection. */
const FURTHER_CHECKS = 25;
const CHECK_INTERVAL_MS = 20;
const BUDGET_BYTES_PER_CHECK = 4 << 20;
/** The dead buffers of one worker may take this share of the limit. V8 itself lets them grow by 64 MiB. */
const WORKER_GARBAGE_SHARE = 1 / 64;

export function isSmallLimit(limitBytes: number): boolean {
  return limitBytes <= MAX_LIMIT_BYTES;
}

export function isNearLimit(limitBytes: number, rss: number = memoryUsage().rss): boolean {
  return rss >= PRESSURE_SHARE * limitBytes;
}

export function isAtLimit(limitBytes: number): boolean {
  return limitBytes - memoryUsage().rss < LAST_BYTES;
}

export class MemoryPressure {
  readonly #limitBytes: number;
  /** The smallest size of all buffers since the last collection. */
  #lowestBytes = Infinity;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  /** The caller must collect after true, and then call `collected`. */
  needsCollection({ rss, arrayBuffers }: Pick<NodeJS.MemoryUsage, 'rss' | 'arrayBuffers'>): boolean {
    this.#lowestBytes = Math.min(this.#lowestBytes, arrayBuffers);
    if (!isNearLimit(this.#limitBytes, rss)) return false;
    const allowedBytes = Math.max(MIN_GROWTH_SHARE * this.#limitBytes, HEADROOM_SHARE * (this.#limitBytes - rss));
    return arrayBuffers >= this.#lowestBytes + allowedBytes;
  }

  collected(remainingBufferBytes: number): void {
    this.#lowestBytes = remainingBufferBytes;
  }
}

/** Returns a function that ends the checks. */
export function collectUnderPressure(limitBytes: number, budget: MemoryBudget): () => void {
  if (!isSmallLimit(limitBytes)) return () => undefined;
  const pressure = new MemoryPressure(limitBytes);
  let collect: CollectGarbage | null = null;
  let timer: NodeJS.Timeout | undefined;
  const check = (checksLeft: number): void => {
    clearTimeout(timer);
    let usage = memoryUsage();
    const isNear = isNearLimit(limitBytes, usage.rss);
    if (pressure.needsCollection(usage)) {
      collect ??= garbageCollector();
      collect();
      // Another thread frees the buffers, and may fall behind. The next collection waits for that thread.
      collect({ type: 'minor' });
      usage = memoryUsage();
      pressure.collected(usage.arrayBuffers);
    }
    budget.setHeadroom(limitBytes - usage.rss);
    if (checksLeft === 0 || !isNear) return;
    timer = setTimeout(check, CHECK_INTERVAL_MS, checksLeft - 1).unref();
  };
  const observer = new PerformanceObserver(() => check(FURTHER_CHECKS));
  observer.observe({ entryTypes: ['gc'] });
  let uncheckedBytes = 0;
  budget.onLargeGrowth = (addedBytes) => {
    uncheckedBytes += addedBytes;
    if (uncheckedBytes < BUDGET_BYTES_PER_CHECK) return;
    uncheckedBytes = 0;
    check(FURTHER_CHECKS);
  };
  return () => {
    budget.onLargeGrowth = null;
    observer.disconnect();
    clearTimeout(timer);
  };
}

/**
 * Returns the function that a worker calls after each piece of work. It runs a minor collection. Under a small limit,
 * a full collection follows if many buffers have survived, such as the blocks that a merge holds of each input. That
 * collection does not wait until the process is near its limit, because glibc keeps the peak of each thread.
 */
export function workerCollector(limitBytes: number, collect: CollectGarbage): () => void {
  if (!isSmallLimit(limitBytes)) return () => collect({ type: 'minor' });
  let lowestBytes = getHeapStatistics().external_memory;
  const hasGrownAfterMinor = (): boolean => {
    collect({ type: 'minor' });
    const bufferBytes = getHeapStatistics().external_memory;
    lowestBytes = Math.min(lowestBytes, bufferBytes);
    return bufferBytes - lowestBytes >= WORKER_GARBAGE_SHARE * limitBytes;
  };
  return () => {
    // V8 counts the buffers that a collection frees until the next collection begins.
    if (!hasGrownAfterMinor() || !hasGrownAfterMinor()) return;
    collect();
    lowestBytes = Infinity;
    hasGrownAfterMinor();
  };
}

function memoryUsage(): Pick<NodeJS.MemoryUsage, 'rss' | 'arrayBuffers'> {
  try {
    return process.memoryUsage();
  } catch {
    // The call opens a file, which fails while the process has no free descriptor.
    return { rss: 0, arrayBuffers: Infinity };
  }
}
