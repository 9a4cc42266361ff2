import type { ResourceLimits } from 'node:worker_threads';

/**
 * Heap limits for threads that mostly use buffers. By default V8 lets a thread's young generation
 * grow to 48 MB before it collects garbage. It does not count the memory outside of its heap that
 * this garbage holds: blocks made by LZ4.
 */
export const SMALL_HEAP: ResourceLimits = { maxYoungGenerationSizeMb: 2 };
