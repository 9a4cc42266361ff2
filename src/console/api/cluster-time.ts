import { signal } from '@preact/signals';

/** A revision counts 4,096ths of a millisecond since this time. */
const EPOCH_MS = Date.UTC(2025, 0, 1);
const PER_MS = 4096;

export function timeOf(revision: number): number {
  return EPOCH_MS + Math.floor(revision / PER_MS);
}

/** The last revision of a millisecond: a read at it sees all that was written up to then. */
export function revisionAt(timeMs: number): number {
  return (Math.floor(timeMs) - EPOCH_MS) * PER_MS + PER_MS - 1;
}

/** How far the cluster's clock is ahead of this machine's. */
const aheadMs = signal(0);

/**
 * Estimates the cluster's clock from a current revision. The progress of a watch is not suitable, because it can be
 * half a minute old while the watch replays history.
 */
export function noteClusterTime(revision: number): void {
  aheadMs.value = timeOf(revision) - Date.now();
}

export function clusterNow(): number {
  return Date.now() + aheadMs.peek();
}
