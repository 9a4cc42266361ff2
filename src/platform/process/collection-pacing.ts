// V8 counts new buffers toward the limit of its heap, which may be only a tenth above the live objects. A node's heap is
// small, so a few large requests reach that limit and start a full collection, although a minor collection would free
// their buffers at a hundredth of the cost. On Node.js 26, full collections then take more time than the requests.
//
// Most buffers cannot be pooled: TLS, HTTP/2 and LZ4 allocate their own, and log entries live for an unknown time. So
// the node paces the collector in two ways:
// - While buffers are allocated quickly, it starts a minor collection after each step of a few megabytes.
// - It raises the limit of the heap to a fixed headroom, for the buffers that outlive the minor collections. V8 reads
//   the flag for that at the end of each full collection, so the node adapts the flag to the heap after every collection.

import { constants, PerformanceObserver, type PerformanceEntry } from 'node:perf_hooks';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { garbageCollector, type CollectGarbage } from './garbage-collector.ts';

/** V8 itself starts a full collection after 64 MiB of new buffers. */
const MAX_HEADROOM_BYTES = 64 << 20;
/** A small node has no memory to spare, and so keeps V8's own limit. */
const HEADROOM_SHARE = 1 / 32;
/** A heap that is large beside the headroom keeps V8's own limit. */
const MIN_GROWTH_PERCENT = 50;
const MAX_GROWTH_PERCENT = 300;
const PERCENT_STEP = 25;
/** A buffer that outlives two steps moves to the old generation, so a step must exceed the requests in flight. */
const STEPS_PER_HEADROOM = 4;
const MIN_STEP_BYTES = 8 << 20;
const CHECK_INTERVAL_MS = 5;
/** After this many checks without a step, V8's own collections are frequent enough. */
const MAX_QUIET_CHECKS = 200;

export function headroomBytesOf(memoryBytes: number): number {
  return Math.min(MAX_HEADROOM_BYTES, HEADROOM_SHARE * memoryBytes);
}

/** The value of `--heap-growing-percent`. With 0, V8 chooses the limit. */
export function heapGrowthPercent(heapBytes: number, headroomBytes: number): number {
  const percent = PERCENT_STEP * Math.floor((100 * headroomBytes) / heapBytes / PERCENT_STEP);
  return percent < MIN_GROWTH_PERCENT ? 0 : Math.min(percent, MAX_GROWTH_PERCENT);
}

export function isFullCollection(entry: PerformanceEntry): boolean {
  const { detail } = entry as PerformanceEntry & { readonly detail: { readonly kind: number } };
  return detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
}

/** Each full collection starts the checks of buffers, which an idle node soon stops. Returns a function that ends it all. */
export function paceCollections(memoryBytes: number): () => void {
  const headroomBytes = headroomBytesOf(memoryBytes);
  const stepBytes = Math.max(MIN_STEP_BYTES, headroomBytes / STEPS_PER_HEADROOM);
  let collect: CollectGarbage | null = null;
  let timer: NodeJS.Timeout | undefined;
  let lowestBytes = Infinity;
  let quietChecks = 0;
  const check = (): void => {
    const bufferBytes = getHeapStatistics().external_memory;
    lowestBytes = Math.min(lowestBytes, bufferBytes);
    if (bufferBytes - lowestBytes >= stepBytes) {
      (collect ??= garbageCollector())({ type: 'minor' });
      [lowestBytes, quietChecks] = [getHeapStatistics().external_memory, 0];
    }
    if (++quietChecks > MAX_QUIET_CHECKS) clearInterval(timer);
  };
  let flagPercent = 0;
  const setGrowth = (percent: number): void => {
    if (percent !== flagPercent) setFlagsFromString(`--heap-growing-percent=${(flagPercent = percent)}`);
  };
  const keepHeadroom = (): void => setGrowth(heapGrowthPercent(getHeapStatistics().used_heap_size, headroomBytes));
  const observer = new PerformanceObserver((list) => {
    keepHeadroom();
    if (!list.getEntries().some(isFullCollection)) return;
    clearInterval(timer);
    [timer, quietChecks] = [setInterval(check, CHECK_INTERVAL_MS).unref(), 0];
  });
  observer.observe({ entryTypes: ['gc'] });
  keepHeadroom();
  return () => {
    observer.disconnect();
    setGrowth(0);
    clearInterval(timer);
  };
}
