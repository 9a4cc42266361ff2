// The workers of queries run at the main thread's priority, and may occupy all cores. The kernel then lets the main
// thread wait for the end of a worker's time slice, which takes milliseconds. So a worker offers its core more often.

/** A worker reads this much in about a millisecond. */
const BYTES_PER_YIELD = 1 << 20;
/** Stepping to a row costs as much as matching this many bytes. */
const ROW_BYTES = 200;
/** Node.js has no call that only yields, so the thread sleeps for the shortest time that reaches the kernel. */
const SLEEP_MS = 0.002;
const NEVER_NOTIFIED = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));

let unyieldedBytes = 0;

/** Only workers call this, for each row, with the number of its value's bytes that were read. */
export function yieldCoreIfDue(valueBytes: number): void {
  unyieldedBytes += ROW_BYTES + valueBytes;
  if (unyieldedBytes < BYTES_PER_YIELD) return;
  unyieldedBytes = 0;
  Atomics.wait(NEVER_NOTIFIED, 0, 0, SLEEP_MS);
}
