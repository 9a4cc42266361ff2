// A revision is a time, and revisions never decrease. So when the wall clock is set back by 8 hours, the revisions stay
// ahead of it for days, while the times that users give and get must still mean the wall clock (rule
// times-mean-the-wall-clock).
//
// The cluster therefore keeps a list of the *steps* of its wall clock (replication/cluster/clock-monitor.ts). A step
// pairs a revision with the time that the wall clock showed. From there on the revision clock runs at a known rate until
// the wall clock has caught up, so one pair converts all revisions up to the next step. This file has these
// conversions. Without steps they are those of times.ts.
import { CairnError } from './errors.js';
import {
  isoTime,
  readTimestampAtMs,
  revisionAtMs,
  REVISIONS_PER_MS_AHEAD,
  revisionToMs,
  type Revision,
} from './times.js';

export interface ClockStep {
  /** The last revision that is known to be from before the step. */
  readonly after: Revision;
  /** The first revision that the step converts. It is at least `after`. */
  readonly revision: Revision;
  /** What the wall clock showed at `revision`. It is never later than the time in the revision. */
  readonly wallMs: number;
}

/** In the order of their revisions. */
export type ClockSteps = readonly ClockStep[];

export const NO_STEPS: ClockSteps = [];

/** A smaller difference is no step. Each crash puts the revisions 3 s ahead, and the wall clock soon catches up. */
export const MIN_STEP_MS = 60_000;

/** Nodes notice a step up to a heartbeat apart, so a write may use a step that is recorded this much later. */
const NOTICE_DELAY: Revision = 2000 * REVISIONS_PER_MS_AHEAD;

export function areClockSteps(value: unknown): value is ClockSteps {
  const isStep = (step: Partial<ClockStep> | null): boolean =>
    [step?.after, step?.revision, step?.wallMs].every((number) => Number.isSafeInteger(number));
  return Array.isArray(value) && value.every(isStep);
}

/** What the wall clock showed at a revision. */
export function wallMsAt(steps: ClockSteps, revision: Revision): number {
  return wallMsAfter(
    steps.findLast((step) => step.revision <= revision),
    revision,
  );
}

/** How far a revision is ahead of the wall clock of its time. */
export function offsetMsAt(steps: ClockSteps, revision: Revision): number {
  return steps.length === 0 ? 0 : revisionToMs(revision) - wallMsAt(steps, revision);
}

/** Whether the steps change the time or the `expiresAt` of a version that was written at this revision. */
export function needsConversion(steps: ClockSteps, written: Revision): boolean {
  return offsetMsAt(steps, written) > 0 || offsetMsAt(steps, written + NOTICE_DELAY) > 0;
}

/** The revision at which a key must expire if it is written now, and should live until `wallMs`. */
export function expiryRevisionAt(steps: ClockSteps, wallMs: number): Revision {
  return revisionAfter(steps.at(-1), wallMs);
}

/**
 * The `expiresAt` of a version, or 0 for never. Steps after the write do not count, so that a version always shows the
 * time that it was given, and a copy of the version gets that time.
 */
export function expiryMsOf(steps: ClockSteps, expiresAt: Revision, written: Revision): number {
  if (expiresAt === 0) return 0;
  if (steps.length === 0) return revisionToMs(expiresAt);
  return wallMsAfter(
    steps.findLast((step) => step.revision <= written + NOTICE_DELAY),
    expiresAt,
  );
}

/**
 * The read timestamp that a time names. Throws `invalid_request` with the candidates in `revisions` if the wall clock
 * showed the time more than once, or was wrong at that time.
 */
export function readTimestampAtTime(steps: ClockSteps, wallMs: number): Revision {
  const shown = timestampsThatShowed(steps, wallMs);
  const revisions = [...new Set(shown.length > 0 ? shown : timestampsAroundGap(steps, wallMs))].sort((a, b) => a - b);
  if (revisions.length === 1) return revisions[0]!;
  const problem = `the time ${isoTime(wallMs)} is ambiguous, because the cluster's clock was set back`;
  const remedy =
    `pass a revision instead: ${revisions.join(' or ')}. ` +
    'The lowest is from before the clock was corrected, and the highest from afterwards';
  throw new CairnError('invalid_request', `${problem}; ${remedy}`, { extra: { revisions } });
}

/** Has one timestamp for each period between two steps in which the wall clock showed the time. */
function timestampsThatShowed(steps: ClockSteps, wallMs: number): Revision[] {
  return [undefined, ...steps].flatMap((step, i) => {
    const end = steps[i]?.after ?? Infinity;
    if (wallMs < (step?.wallMs ?? -Infinity) || wallMs > wallMsAfter(step, end)) return [];
    if (step === undefined) return Math.min(end, readTimestampAtMs(wallMs));
    // A read waits for a timestamp that is about to come only if the timestamp ends a millisecond.
    return Math.min(end, readTimestampAtMs(revisionToMs(revisionAfter(step, Math.floor(wallMs) + 1) - 1)));
  });
}

/**
 * For a time that the wall clock has skipped. Only a suspended node may have skipped it while the others wrote, so the
 * answer is the usual timestamp, within the skipped revisions. If the skip was undone, or has itself undone a step back,
 * then writes of that time may also have other revisions.
 */
function timestampsAroundGap(steps: ClockSteps, wallMs: number): Revision[] {
  const index = steps.findIndex((step, i) => step.wallMs > wallMs && wallMsAfter(steps[i - 1], step.after) < wallMs);
  const skip = steps[index]!;
  const revisions = [Math.max(1, skip.after, readTimestampAtMs(wallMs))];
  // Most skips are downtime. A step back can have undone only as much of a skip as its offset.
  const minOffsetMs = Math.max(0, skip.wallMs - wallMs - MIN_STEP_MS);
  const undoing = steps.slice(index).find((step) => step.wallMs > wallMs && offsetMsOf(step) > minOffsetMs);
  if (undoing !== undefined) revisions.push(undoing.revision);
  if (offsetMsAt(steps.slice(0, index), skip.after) > 0 && offsetMsOf(skip) < MIN_STEP_MS)
    revisions.push(steps[steps.findLastIndex((step, i) => i < index && !isBehind(step)) + 1]!.after);
  return revisions;
}

/** Whether the step has left the wall clock behind the revisions. */
export function isBehind(step: ClockStep): boolean {
  return offsetMsOf(step) > 0;
}

function offsetMsOf({ revision, wallMs }: ClockStep): number {
  return revisionToMs(revision) - wallMs;
}

function wallMsAfter(step: ClockStep | undefined, revision: Revision): number {
  if (step === undefined || !isBehind(step)) return revisionToMs(revision);
  const elapsedMs = Math.floor((revision - step.revision) / REVISIONS_PER_MS_AHEAD);
  return Math.min(revisionToMs(revision), step.wallMs + elapsedMs);
}

/** The inverse of `wallMsAfter`: the first revision with this time. */
function revisionAfter(step: ClockStep | undefined, wallMs: number): Revision {
  if (step === undefined || !isBehind(step)) return revisionAtMs(wallMs);
  return Math.max(revisionAtMs(wallMs), step.revision + (wallMs - step.wallMs) * REVISIONS_PER_MS_AHEAD);
}
