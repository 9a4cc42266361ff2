// Finds the steps of the cluster's wall clock, with which revisions are converted to times (base/clock-steps.ts).
//
// On each tick, a node compares its revision clock with the wall clock that most nodes have. If the known steps do not
// explain the difference, the node adds a step, and uses the step at once. The leader of the meta group also records
// its steps in a setting, so that they survive restarts, and reach all nodes and the backup.
//
// A jump ahead is a step too, because it tells which times were skipped if it is undone later. A suspend or downtime
// looks the same, so the steps convert nothing until the clock has been set back.
//
// Only a leader that evaluates a write converts a time to a revision, so the replicas need not agree on the steps.
import {
  areClockSteps,
  isBehind,
  MIN_STEP_MS,
  NO_STEPS,
  offsetMsAt,
  type ClockStep,
  type ClockSteps,
} from '../../base/clock-steps.ts';
import { errorOrThrow } from '../../base/errors.ts';
import { REVISIONS_PER_MS_AHEAD, revisionToMs, type Revision } from '../../base/times.ts';
import type { RevisionClock } from '../groups/revision-clock.ts';
import type { ClusterContext } from './context.ts';
import { defineSetting, type Setting, type SettingDefinition, type Settings, type Versioned } from './settings.ts';

export interface RecordedSteps extends Versioned {
  readonly steps: ClockSteps;
}

export const CLOCK_STEPS: SettingDefinition<RecordedSteps> = defineSetting({
  name: 'clock-steps',
  expected: 'the steps of the wall clock',
  isValid: ({ steps }) => areClockSteps(steps),
  // The steps describe the revisions of the backup. A restore must not give them to another cluster.
  backup: { members: (recorded) => (recorded?.steps.some(isBehind) === true ? { clockSteps: recorded.steps } : {}) },
});

/** While the revisions are ahead, an error would last for days, so the leader records a smaller difference. */
const MAX_ERROR_MS = 1000;
/** After a stall, a node hears the current clocks of its peers within this time. */
const SETTLE_MS = 2000;
/** Older steps are forgotten. */
const MAX_STEPS = 100;

export interface ClockMonitorOptions extends ClusterContext {
  readonly settings: Settings;
  readonly revisionClock: RevisionClock;
  /** The revision at which the store was created, or 0 if unknown. Null until this node has a cluster map. */
  readonly beganAt: () => Revision | null;
  /** While this returns true, the monitor finds no steps. */
  readonly isOff?: (() => boolean) | undefined;
}

interface Sample {
  readonly revision: Revision;
  /** How far the revision is ahead of the cluster's wall clock. Never negative. */
  readonly offsetMs: number;
  readonly monotonicMs: number;
}

export class ClockMonitor {
  readonly #options: ClockMonitorOptions;
  #setting!: Setting<RecordedSteps>;
  #recorded: ClockSteps = NO_STEPS;
  #unrecorded: ClockSteps = NO_STEPS;
  /** The recorded steps, followed by the unrecorded steps. */
  #steps: ClockSteps = NO_STEPS;
  /** The local clocks at the previous check. */
  #checkedMs = { monotonic: Infinity, wall: Infinity };
  #settledAtMs = -Infinity;
  #last: Sample | null;
  #isRecording = false;

  private constructor(options: ClockMonitorOptions) {
    this.#options = options;
    // The first sample is compared with the end of the previous process, so that downtime is a jump ahead.
    const revision = options.revisionClock.recoveredBound;
    this.#last = revision === 0 ? null : { revision, offsetMs: 0, monotonicMs: options.clock.monotonicMs() };
  }

  /** Keeps `engine.clockSteps` current until the node closes. */
  static async start(options: ClockMonitorOptions): Promise<void> {
    const monitor = new ClockMonitor(options);
    monitor.#setting = await options.settings.open(CLOCK_STEPS, ({ steps }) => {
      monitor.#recorded = steps;
      monitor.#setUnrecorded(monitor.#unrecorded);
    });
    options.host.checkClock = () => monitor.#check();
    monitor.#check();
  }

  #check(): void {
    const { engine, host, settings, isOff } = this.#options;
    if (isOff?.() === true) return;
    if (settings.role.isMirror) return this.#forgetOwnClock();
    if (engine.clockSteps.length > 0) this.#followLogs();
    const sample = this.#sample();
    if (sample === null) return;
    const last = this.#last ?? sample;
    this.#last = sample;
    if (this.#areUnrecordedObsolete(sample)) this.#setUnrecorded(NO_STEPS);
    if (!this.#explains(engine.clockSteps, sample) || this.#hasJumpedAhead(last, sample)) this.#add(last, sample);
    const mustRecord = this.#unrecorded.length > 0 && host.meta.isServing;
    if (mustRecord && !this.#isRecording) void this.#record();
  }

  /** A mirror has the revisions of its source, and copies the source's steps (streams/mirror/copied-settings.ts). */
  #forgetOwnClock(): void {
    this.#last = null;
    if (this.#unrecorded.length > 0) this.#setUnrecorded(NO_STEPS);
  }

  /**
   * A wall clock that is behind no longer keeps the nodes' revision clocks together: a node that was down would stay
   * behind the others by its downtime.
   */
  #followLogs(): void {
    const { host, revisionClock } = this.#options;
    // After a correction, the revisions must catch up before the sample, so that the step covers their jump.
    revisionClock.now();
    for (const { lastRevision } of host.allGroups)
      if (offsetMsAt(this.#recorded, lastRevision) > 0) host.raiseClock(lastRevision);
  }

  /**
   * A step back is obsolete once another node has recorded it, or this node's revision clock has caught up after a restart.
   * A follower's jump ahead is obsolete at once, because the cluster may have written while the follower was down.
   */
  #areUnrecordedObsolete(sample: Sample): boolean {
    const { host, nodeId } = this.#options;
    if (this.#unrecorded.length === 0 || !this.#explains(this.#recorded, sample)) return false;
    return this.#unrecorded.some(isBehind) || (host.leaderOf(host.meta) ?? nodeId) !== nodeId;
  }

  /** A follower's revision clock may be a few seconds off after a crash, so the leader's steps are more exact. */
  #explains(steps: ClockSteps, { revision, offsetMs }: Sample): boolean {
    const expectedMs = offsetMsAt(steps, revision);
    const isExact = expectedMs > 0 && this.#options.host.meta.isServing;
    return Math.abs(offsetMs - expectedMs) <= (isExact ? MAX_ERROR_MS : MIN_STEP_MS);
  }

  /** Null while the other nodes' clocks are unknown, or may be outdated. A sample changes no clock. */
  #sample(): Sample | null {
    const { host, revisionClock, clock } = this.#options;
    const revision = revisionClock.reached;
    if (!host.clusterClocks.isKnown) return null;
    const monotonicMs = clock.monotonicMs();
    const ownWallMs = revisionToMs(revisionClock.wall);
    const wallMs = revisionToMs(host.clusterClocks.upperMedianAt(monotonicMs) || revisionClock.wall);
    if (this.#followsStall(monotonicMs, ownWallMs) && ownWallMs - wallMs > MAX_ERROR_MS) return null;
    return { revision, offsetMs: Math.max(0, revisionToMs(revision) - wallMs), monotonicMs };
  }

  /**
   * After a stall, the peers' clocks seem to be behind by its length: either the replies in the sockets are that old, or
   * the monotonic clock has stood still, and only the wall clock shows the gap.
   */
  #followsStall(monotonic: number, wall: number): boolean {
    const gapMs = Math.max(monotonic - this.#checkedMs.monotonic, wall - this.#checkedMs.wall);
    this.#checkedMs = { monotonic, wall };
    if (gapMs > MAX_ERROR_MS) this.#settledAtMs = monotonic + SETTLE_MS;
    return monotonic < this.#settledAtMs;
  }

  /** The revisions follow a jump ahead, so no offset shows it. The first jump of a new store's revisions does not count. */
  #hasJumpedAhead(last: Sample, sample: Sample): boolean {
    const jumpMs = wallMsOf(sample) - wallMsOf(last) - (sample.monotonicMs - last.monotonicMs);
    if (jumpMs <= MIN_STEP_MS || sample.offsetMs > MAX_ERROR_MS) return false;
    return last.revision >= (this.#options.beganAt() ?? Infinity);
  }

  #add(last: Sample, sample: Sample): void {
    const { engine, logger, beganAt } = this.#options;
    const step = stepBetween(Math.max(last.revision, this.#steps.at(-1)?.revision ?? 0), last, sample);
    if (sample.offsetMs > offsetMsAt(engine.clockSteps, sample.revision) + MIN_STEP_MS) {
      const text =
        'the wall clock is behind the revisions, as after it was set back; times are converted until it catches up';
      logger.warn({ offsetMs: sample.offsetMs, revision: step.revision }, text);
    }
    // The first step is the creation of the store, because the wall clock showed no earlier time to this store.
    const revision = Math.min(beganAt() ?? 0, step.after);
    this.#setUnrecorded([{ after: 0, revision, wallMs: revisionToMs(revision) }, ...this.#unrecorded, step]);
  }

  #setUnrecorded(steps: ClockSteps): void {
    this.#steps = appended(this.#recorded, steps);
    this.#unrecorded = steps.filter((step) => this.#steps.includes(step));
    this.#options.engine.clockSteps = this.#steps.some(isBehind) ? this.#steps : NO_STEPS;
  }

  /** After a failure, the next tick tries again. */
  async #record(): Promise<void> {
    this.#isRecording = true;
    try {
      await this.#setting.change((recorded) => ({ steps: appended(recorded?.steps ?? NO_STEPS, this.#unrecorded) }));
    } catch (error) {
      this.#options.logger.debug({ reason: errorOrThrow(error).message }, 'could not record a step of the wall clock');
    } finally {
      this.#isRecording = false;
    }
  }
}

function wallMsOf({ revision, offsetMs }: Sample): number {
  return revisionToMs(revision) - offsetMs;
}

/** A step back begins as early as possible, so that it covers the writes between the two samples. */
function stepBetween(after: Revision, last: Sample, sample: Sample): ClockStep {
  const revision = Math.max(after, sample.revision);
  if (sample.offsetMs <= MAX_ERROR_MS) return { after, revision, wallMs: revisionToMs(revision) };
  const elapsedMs = Math.min(sample.monotonicMs - last.monotonicMs, (revision - after) / REVISIONS_PER_MS_AHEAD);
  const earlyMs = Math.floor(elapsedMs);
  return { after, revision: revision - earlyMs * REVISIONS_PER_MS_AHEAD, wallMs: wallMsOf(sample) - earlyMs };
}

/** Leaves out each step that does not follow the steps before it. Two nodes may have noticed the same step. */
function appended(recorded: ClockSteps, more: ClockSteps): ClockSteps {
  const steps = [...recorded];
  for (const step of more) {
    const end = steps.at(-1)?.revision ?? 0;
    if (step.after >= end && step.revision > end) steps.push(step);
  }
  return steps.slice(-MAX_STEPS);
}
