// Counts how often the store has found no file descriptor. Workers open files too, so all threads share the counter.

import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';

const KEY = 'cairn.failedOpens';
const inherited = getEnvironmentData(KEY) as Int32Array | undefined;
const counter = inherited ?? new Int32Array(new SharedArrayBuffer(4));
setEnvironmentData(KEY, counter);

export function countFailedOpen(): void {
  Atomics.add(counter, 0, 1);
}

/** Returns the count since the previous call. */
export function takeFailedOpens(): number {
  return Atomics.exchange(counter, 0, 0);
}
