// Finds the steps of the cluster's wall clock, with which revisions are converted to times (base/clock-steps.ts).
//
// On each tick, a node compares its revision clock with the wall clock that most nodes have. If the known steps do not
// explain the difference, the node adds a step, and uses the step at once. The leader of the meta group also records
// its steps in a setting, so that they survive restarts, and reach all nodes and the backup. A cluster whose clock never
// steps has no such setting.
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
} from '../../base/clock-steps.js';
import { errorOrThrow } from '../../base/errors.js';
import { REVISIONS_PER_MS_AHEAD, revisionToMs, type Revision } from '../../base/times.js';
import type { RevisionClock } from '../groups/revision-clock.js';
import type { ClusterContext } from './context.js';
import { defineSetting, type Setting, type SettingDefinition, type Settings, type Versioned } from './settings.js';
import type { Position } from './timelines.js';

export interface RecordedSteps extends Versioned {
  readonly steps: ClockSteps;
}

export const CLOCK_STEPS: SettingDefinition<RecordedSteps> = defineSetting({
  name: 'clock-steps',
  expected: 'the steps of the wall clock',
  isValid: ({ steps }) => areClockSteps(steps),
  feature: 'clock-steps',
  // The steps describe the revisions of the backup. A restore must not give them to another cluster.
  backup: { members: (recorded) => (recorded === null ? {} : { clockSteps: recorded.steps }) },
});

/** While the revisions are ahead, an error would last for days, so the leader records a smaller difference. */
const MAX_ERROR_MS = 1000;
/** Older steps are forgotten. */
const MAX_STEPS = 100;

export interface ClockMonitorOptions extends ClusterContext {
  readonly settings: Settings;
  readonly revisionClock: RevisionClock;
  /** What the disk had at the start. Null unless the node was the only member of its cluster. */
  readonly recovered: Position | null;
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
  /** The jump over the downtime of a single node. It turns out to be a step if the node booted with a wrong clock. */
  #boot: ClockStep | null = null;
  #last: Sample | null = null;
  #isRecording = false;

  private constructor(options: ClockMonitorOptions) {
    this.#options = options;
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
    const { engine, host, features } = this.#options;
    if (this.#recorded.length > 0) this.#followLogs();
    const sample = this.#sample();
    if (sample === null) return;
    const last = this.#last ?? sample;
    if (this.#last === null) this.#boot = this.#bootStep(sample);
    this.#last = sample;
    // Another node has recorded the step, or this node's revision clock has caught up after a restart.
    if (this.#unrecorded.some(isBehind) && this.#explains(this.#recorded, sample)) this.#setUnrecorded(NO_STEPS);
    if (!this.#explains(engine.clockSteps, sample) || hasJumpedAhead(last, sample)) this.#add(last, sample);
    const mustRecord = this.#unrecorded.length > 0 && host.meta.isServing && features.has('clock-steps');
    if (mustRecord && !this.#isRecording) void this.#record();
  }

  /**
   * A wall clock that is behind no longer keeps the nodes' revision clocks together: a node that was down would stay
   * behind the others by its downtime.
   */
  #followLogs(): void {
    const { host } = this.#options;
    for (const { lastRevision } of host.allGroups)
      if (offsetMsAt(this.#recorded, lastRevision) > 0) host.raiseClock(lastRevision);
  }

  /** A follower's revision clock may be a few seconds off after a crash, so the leader's steps are more exact. */
  #explains(steps: ClockSteps, { revision, offsetMs }: Sample): boolean {
    const expectedMs = offsetMsAt(steps, revision);
    const isExact = expectedMs > 0 && this.#options.host.meta.isServing;
    return Math.abs(offsetMs - expectedMs) <= (isExact ? MAX_ERROR_MS : MIN_STEP_MS);
  }

  /** Null while the other nodes' clocks are unknown, and on a mirror, whose revisions come from another clock. */
  #sample(): Sample | null {
    const { host, revisionClock, clock, settings } = this.#options;
    if (settings.role.isMirror) return null;
    const revision = revisionClock.now();
    if (!host.clusterClocks.isKnown) return null;
    const wall = host.clusterClocks.upperMedian || revisionClock.wall;
    const offsetMs = Math.max(0, revisionToMs(revision) - revisionToMs(wall));
    return { revision, offsetMs, monotonicMs: clock.monotonicMs() };
  }

  #bootStep({ revision, offsetMs }: Sample): ClockStep | null {
    const { recovered } = this.#options;
    if (recovered === null || offsetMs > MAX_ERROR_MS) return null;
    const after = Math.min(revision, Math.max(recovered.revision, recovered.lastChange));
    return { after, revision, wallMs: revisionToMs(revision) };
  }

  #add(last: Sample, sample: Sample): void {
    const { engine, logger } = this.#options;
    const step = stepBetween(Math.max(last.revision, engine.clockSteps.at(-1)?.revision ?? 0), last, sample);
    const boot = this.#boot !== null && isBehind(step) ? [this.#boot] : [];
    if (sample.offsetMs > offsetMsAt(engine.clockSteps, sample.revision) + MIN_STEP_MS) {
      const text =
        'the wall clock is behind the revisions, as after it was set back; times are converted until it catches up';
      logger.warn({ offsetMs: sample.offsetMs, revision: step.revision }, text);
    }
    this.#boot = null;
    this.#setUnrecorded([...boot, ...this.#unrecorded, step]);
  }

  #setUnrecorded(steps: ClockSteps): void {
    const all = appended(this.#recorded, steps);
    this.#unrecorded = steps.filter((step) => all.includes(step));
    this.#options.engine.clockSteps = all;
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

/** The revisions follow a jump ahead, so no offset shows it. It tells which times were skipped if it is undone later. */
function hasJumpedAhead(last: Sample, sample: Sample): boolean {
  return wallMsOf(sample) - wallMsOf(last) - (sample.monotonicMs - last.monotonicMs) > MIN_STEP_MS;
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
