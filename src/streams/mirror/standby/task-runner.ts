// Runs the task that the setting `mirror` currently requires, on the leader of the meta group. The task is repeated
// until the setting requires another task. Without a task, no timer runs.

import { errorOrThrow } from '../../../base/errors.ts';
import type { ClusterContext } from '../../../replication/cluster/context.ts';
import { every } from '../../../replication/cluster/jobs.ts';
import type { Timer } from '../../../ports/clock.ts';

export interface Task {
  /** Identifies the task: tasks with the same name do the same work. */
  readonly name: string;
  /** The minimum time between two starts of the task. */
  readonly intervalMs: number;
  readonly run: () => Promise<void>;
}

type TaskRunnerOptions = Pick<ClusterContext, 'host' | 'clock' | 'logger'>;

const TICK_MS = 100;

export class TaskRunner {
  readonly #options: TaskRunnerOptions;
  readonly #wanted: () => Task | null;
  #timer: Timer | null = null;
  /**
   * The last task that was started. It does not delay a different task, because it may be waiting for a dead source.
   */
  #last: { readonly name: string; readonly againMs: number; isBusy: boolean; failure: string | null } | null = null;

  constructor(options: TaskRunnerOptions, wanted: () => Task | null) {
    this.#options = options;
    this.#wanted = wanted;
  }

  /** The error of the task's last run on this node, or null. */
  get failure(): string | null {
    return this.#last?.failure ?? null;
  }

  reconcile(isRunning: boolean): void {
    const { host, clock, logger } = this.#options;
    const task = isRunning ? this.#wanted() : null;
    if (task === null) {
      this.#timer?.cancel();
      this.#timer = this.#last = null;
      return;
    }
    this.#timer ??= every(clock, TICK_MS, () => this.reconcile(true));
    const before = this.#last?.name === task.name ? this.#last : null;
    const nowMs = clock.monotonicMs();
    if (!host.meta.isServing || (before !== null && (before.isBusy || nowMs < before.againMs))) return;
    const last = { name: task.name, againMs: nowMs + task.intervalMs, isBusy: true, failure: before?.failure ?? null };
    this.#last = last;
    const failed = (error: unknown): string => {
      const reason = errorOrThrow(error).message;
      if (reason !== last.failure && last === this.#last)
        logger.warn(
          { reason },
          "a step of a standby's promotion or an edge's prefix change has failed, and will be retried",
        );
      return reason;
    };
    // The task is deferred, because this method may run while a log entry is applied, when proposals are not allowed.
    void Promise.resolve()
      .then(task.run)
      .then(() => null, failed)
      .then((failure) => Object.assign(last, { failure, isBusy: false }));
  }
}
