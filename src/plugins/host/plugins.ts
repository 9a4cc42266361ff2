import type { PluginCalls } from '../../server/api/operations/data-calls.ts';
import type { PluginJson } from '../../base/plugin-json.ts';
import { NO_JOB_HOLD, type JobHold } from '../../replication/cluster/mirror-role.ts';
import type { QueueStats } from '../../ports/admission-queue.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import { CALL_OUTCOMES, type PluginDefinition, type PluginStatus } from '../../ports/plugins.ts';
import { Supervisor, type SupervisorOptions } from './supervisor.ts';

const READY_POLL_MS = 20;

/** All plugins of a node. */
export class Plugins implements PluginCalls, PluginStatus {
  readonly #supervisors: ReadonlyMap<string, Supervisor>;
  readonly #clock: Clock;
  #timer: Timer | null = null;

  constructor(plugins: readonly PluginDefinition[], options: SupervisorOptions) {
    this.#supervisors = new Map(plugins.map((plugin) => [plugin.name, new Supervisor(plugin, options)]));
    this.#clock = options.clock;
  }

  /** Starts the processes as soon as the node is ready, so that the setup of a plugin can use data. */
  start(clientPort: number, isReady: () => boolean, jobHold: JobHold = NO_JOB_HOLD): void {
    if (isReady()) for (const supervisor of this.#supervisors.values()) supervisor.start(clientPort, jobHold);
    else this.#timer = this.#clock.setTimer(READY_POLL_MS, () => this.start(clientPort, isReady, jobHold));
  }

  named(name: string): Supervisor | undefined {
    return this.#supervisors.get(name);
  }

  status(): readonly PluginJson[] {
    return Array.from(this.#supervisors.values(), (supervisor) => supervisor.status());
  }

  get queues(): readonly QueueStats[] {
    return Array.from(this.#supervisors.values(), ({ queue }) => queue);
  }

  calls(): ReturnType<PluginStatus['calls']> {
    return [...this.#supervisors].flatMap(([plugin, { counts }]) =>
      CALL_OUTCOMES.map((outcome) => ({ plugin, outcome, count: counts[outcome] })),
    );
  }

  /** Resolves when all processes have exited. Calls in flight get `timeoutMs` to finish. */
  async stop(timeoutMs: number): Promise<void> {
    this.#timer?.cancel();
    await Promise.all(Array.from(this.#supervisors.values(), (supervisor) => supervisor.stop(timeoutMs)));
  }

  close(): void {
    this.#timer?.cancel();
    for (const supervisor of this.#supervisors.values()) supervisor.close();
  }
}
