import type { Scheduler } from '../../ports/scheduler.ts';
import type { PlannedFault } from '../fault-plan.ts';
import type { Reached } from '../reached.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { Workload } from '../workload.ts';
import { Availability } from './availability.ts';
import { DeferredEntries } from './deferred-entries.ts';
import { Health } from './health.ts';
import { LaggingMembers } from './lagging-members.ts';
import { LeaderChanges } from './leader-changes.ts';
import { NodeBounds } from './node-bounds.ts';

const POLL_INTERVAL_MS = 100;
/** A report omits the faults that ended more than this long before the violation. */
const RECENT_FAULT_MS = 5_000;

/** The violation of a guarantee that must hold at all times, even during faults. */
export class StandingViolation extends Error {
  override readonly name = 'StandingViolation';
}

export interface StandingChecksOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly workload: Workload;
  readonly plan: readonly PlannedFault[];
  readonly reached: Reached;
  /** Gets every call that the checks make. */
  readonly onProbe: (probe: Promise<void>) => void;
}

/**
 * Checks a running cluster ten times a second, and ends the run if it violates a guarantee that must hold during
 * faults.
 */
export class StandingChecks {
  readonly #options: StandingChecksOptions;
  readonly #health: Health;
  readonly #checks: readonly (() => string | null)[];
  #isOver = false;

  constructor(options: StandingChecksOptions) {
    this.#options = options;
    const { cluster, scheduler } = options;
    const nowMs = (): number => scheduler.nowMs;
    const health = new Health(cluster, nowMs);
    const availability = new Availability({ ...options, health, nowMs });
    const members = new LaggingMembers(cluster, health, nowMs);
    const bounds = new NodeBounds(cluster, health, nowMs);
    const deferred = new DeferredEntries(cluster, health, nowMs);
    this.#health = health;
    this.#checks = [() => availability.look(), () => members.look(), () => bounds.look(), () => deferred.look()];
    const changes = new LeaderChanges(health, nowMs);
    cluster.watchElections((election) => {
      // A leader may be killed, restart and be replaced between two checks.
      health.look();
      if (!this.#isOver) this.#failOn(changes.elected(election));
    });
    this.#scheduleChecks();
  }

  stop(): void {
    this.#isOver = true;
  }

  #scheduleChecks(): void {
    this.#options.scheduler.schedule(POLL_INTERVAL_MS, () => {
      if (this.#isOver) return;
      this.#health.look();
      for (const check of this.#checks) this.#failOn(check());
      this.#scheduleChecks();
    });
  }

  #failOn(violation: string | null): void {
    if (violation === null) return;
    const { scheduler, plan } = this.#options;
    const { nowMs } = scheduler;
    const recentFaults = plan
      .filter(({ atMs, durationMs }) => atMs < nowMs && atMs + durationMs > nowMs - RECENT_FAULT_MS)
      .map(
        ({ number, fault, atMs, durationMs }) =>
          `${number} ${fault} ${atMs.toFixed(0)} to ${(atMs + durationMs).toFixed(0)} ms`,
      );
    scheduler.fail(
      new StandingViolation(`${violation}; faults: ${recentFaults.length === 0 ? 'none' : recentFaults.join(', ')}`),
    );
  }
}
