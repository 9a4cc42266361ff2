// A node loads this module with `--import`. For each full collection of its main thread, it appends a byte to a file.
import fs from 'node:fs';
import { PerformanceObserver } from 'node:perf_hooks';
import { isMainThread } from 'node:worker_threads';
import { isFullCollection } from '../../src/platform/process/collection-pacing.ts';

const file = new URL(import.meta.url).searchParams.get('file');
if (isMainThread && file !== null) {
  new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) if (isFullCollection(entry)) fs.appendFileSync(file, '.');
  }).observe({ entryTypes: ['gc'] });
}
