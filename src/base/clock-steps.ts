// A revision is a time, and revisions never decrease. So when the wall clock is set back by 8 hours, the revisions stay
// ahead of it for days, while the times that users give and get must still mean the wall clock (rule
// times-mean-the-wall-clock).
//
// The cluster therefore keeps a list of the *steps* of its wall clock (replication/cluster/clock-monitor.ts). A step
// pairs a revision with the time that the wall clock showed. From there on the revision clock runs at a known rate until
// the wall clock has caught up, so one pair converts all revisions up to the next step. This file has these
// conversions. Without steps they are those of times.ts.
//
// The comments below use two timelines, in which a revision is written as the time that it contains.
//
// Timeline A: the clock jumps 8 hours ahead by mistake, and is corrected.
//
//   true time  wall clock      revisions       step (after, revision, wallMs)
//   10:00      10:00 -> 18:00  10:00 -> 18:00  10:00, 18:00, 18:00
//   10:30      18:30 -> 10:30  18:30           18:30, 18:30, 10:30
//   10:46      10:46           18:45           none: revisions run at 15/16 speed, so the offset ends after 128 hours
//
// Timeline B: the clock is set back 8 hours by mistake, and is corrected.
//
//   true time  wall clock      revisions          step (after, revision, wallMs)
//   10:00      10:00 -> 02:00  10:00              10:00, 10:00, 02:00
//   10:08      02:08 -> 10:08  10:07:30 -> 10:08  10:07:30, 10:08, 10:08
import { CairnError } from './errors.ts';
import {
  isoTime,
  readTimestampAtMs,
  revisionAtMs,
  REVISIONS_PER_MS,
  REVISIONS_PER_MS_AHEAD,
  revisionToMs,
  type Revision,
} from './times.ts';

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

/** A clock that goes back without having jumped ahead may be the fault, and not its correction, for this long. */
const DOUBT_PERIOD: Revision = 10 * 60_000 * REVISIONS_PER_MS_AHEAD;
const DAY: Revision = 86_400_000 * REVISIONS_PER_MS;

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
export function expiryRevisionAt(steps: ClockSteps, wallMs: number, written: Revision): Revision {
  const plain = revisionAtMs(wallMs);
  const converted = revisionAfter(steps.at(-1), wallMs);
  // While the step is in doubt, only a time that would otherwise have passed is converted.
  return converted === plain || (plain > written && isInDoubt(steps, written)) ? plain : markedAsConverted(converted);
}

/** The revision at which a ttl ends. Revisions that are ahead of the wall clock advance more slowly. */
export function endOfTtlAhead(steps: ClockSteps, ttlMs: number, written: Revision): Revision {
  if (isInDoubt(steps, written)) return markedAsConverted(written + ttlMs * REVISIONS_PER_MS);
  // The time of the write is rounded up.
  return expiryRevisionAt(steps, wallMsAt(steps, written) + 1 + ttlMs, written);
}

/** An expiry at the first revision of a millisecond means that millisecond, whatever the steps are. */
function markedAsConverted(expiresAt: Revision): Revision {
  return expiresAt % REVISIONS_PER_MS === 0 ? expiresAt + 1 : expiresAt;
}

/**
 * Whether the wall clock went back within `DOUBT_PERIOD`, and no earlier jump ahead explains that step. The revisions
 * may then be right, and the clock wrong.
 *
 * In timeline A, the step back undoes a jump of the same size, so there is no doubt. Timeline B is in doubt from 10:00.
 * A client with a correct clock may then send the `expiresAt` 11:00. A conversion would take that for 9 hours from now,
 * and the key would live until about 18:26 once the clock is corrected. So `expiryRevisionAt` leaves 11:00 as it is. It
 * still converts 03:00, because that key would otherwise expire at once.
 */
function isInDoubt(steps: ClockSteps, now: Revision): boolean {
  // Finds the step that began the latest offset. Later steps may only have adjusted that offset.
  const index = steps.findLastIndex(
    (step, i) => isBehind(step) && wallMsAfter(steps[i - 1], step.after) === revisionToMs(step.after),
  );
  const back = steps[index];
  if (back === undefined || now - back.revision > DOUBT_PERIOD) return false;
  return !steps.slice(0, index + 1).some(({ after, revision }) => {
    const jumpToOffset = (revision - after) / REVISIONS_PER_MS / offsetMsOf(back);
    // A jump across a restart includes the downtime, so a recent jump may be much larger than the step back.
    return after > 0 && jumpToOffset > 0.5 && (jumpToOffset < 2 || back.revision - revision < DAY);
  });
}

/**
 * The `expiresAt` of a version, or 0 for never. Steps after the write do not count, so that a version shows the time that
 * it was given, and a copy of the version gets that time. A step back that was soon undone does not count either.
 */
export function expiryMsOf(steps: ClockSteps, expiresAt: Revision, written: Revision): number {
  if (expiresAt === 0) return 0;
  if (steps.length === 0 || expiresAt % REVISIONS_PER_MS === 0) return revisionToMs(expiresAt);
  const index = steps.findLastIndex((step) => step.revision <= written + NOTICE_DELAY);
  const step = steps[index];
  const undoing = steps.find((later, i) => i > index && !isBehind(later));
  const isUndone = step !== undefined && undoing !== undefined && undoing.revision - step.revision < DOUBT_PERIOD;
  return wallMsAfter(isUndone ? undefined : step, expiresAt);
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

/** Returns one timestamp for each period in which the wall clock showed the time. Timeline A shows 18:15 twice. */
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
 * Returns the candidate timestamps for a time that the wall clock has skipped. Several candidates make it ambiguous.
 * - After downtime or a suspend, the only candidate is the usual timestamp of that time, among the skipped revisions.
 *   That is also right if only one node was suspended while the others wrote.
 * - A later step back may have undone the skip. In timeline A, the clock never showed 10:15, and the writes of that
 *   time have revisions near 18:15. The candidates enclose the wrong period: 10:15, which shows the state of 10:00, and
 *   18:30.
 * - The skip may itself have undone a step back. In timeline B, the clock never showed 10:04. The candidates again
 *   enclose the wrong period: 10:00 and 10:07:30.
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
