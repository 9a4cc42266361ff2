import { signal, untracked } from '@preact/signals';
import type { ClockSteps } from '../../base/clock-steps.ts';

/** A revision counts 4,096ths of a millisecond since this time. */
const EPOCH_MS = Date.UTC(2025, 0, 1);
const PER_MS = 4096;
/** The rate of the revisions while they are ahead of a wall clock that was set back (base/clock-steps.ts). */
const PER_MS_AHEAD = 3840;

const clockSteps = signal<ClockSteps>([]);

export function noteClockSteps(steps: ClockSteps = []): void {
  if (steps.at(-1)?.revision !== clockSteps.peek().at(-1)?.revision) clockSteps.value = steps;
}

export function timeMsOf(revision: number): number {
  const plainMs = EPOCH_MS + Math.floor(revision / PER_MS);
  const step = clockSteps.value.findLast((each) => each.revision <= revision);
  return step === undefined
    ? plainMs
    : Math.min(plainMs, step.wallMs + Math.floor((revision - step.revision) / PER_MS_AHEAD));
}

/**
 * The last revision of a millisecond: a read at it sees all that was written up to then. If the wall clock showed the
 * time twice, this is the later revision.
 */
export function revisionAt(timeMs: number): number {
  const ms = Math.floor(timeMs);
  const steps = clockSteps.peek();
  const index = steps.findLastIndex(({ wallMs }) => wallMs <= ms);
  const step = steps[index];
  const converted = step === undefined ? 0 : step.revision + (ms - step.wallMs) * PER_MS_AHEAD;
  const first = Math.max(ms - EPOCH_MS, Math.floor(converted / PER_MS)) * PER_MS;
  return Math.min(first + PER_MS - 1, steps[index + 1]?.after ?? Infinity);
}

/** A revision of the cluster, and this machine's time when it arrived. The steps may arrive later. */
let latest: { readonly revision: number; readonly atMs: number } | null = null;

/**
 * Estimates the cluster's clock from a current revision. The progress of a watch is not suitable, because it can be
 * half a minute old while the watch replays history.
 */
export function noteClusterTime(revision: number): void {
  latest = { revision, atMs: Date.now() };
}

export function clusterNow(): number {
  const noted = latest;
  return Date.now() + (noted === null ? 0 : untracked(() => timeMsOf(noted.revision)) - noted.atMs);
}
