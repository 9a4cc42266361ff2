// A plugin may throw, loop, exit or fill its heap, and the node must continue. So each plugin runs in a process of its
// own, and a supervisor keeps that process alive: it pings it, kills it when it is silent, and starts it again after
// pauses that grow while it keeps failing. Only a mistake in its options ends a plugin permanently, because the node
// reads the options once.

import type { ServedPlugin, CallDone, PluginCall } from '../../server/api/operations/data-calls.ts';
import { CairnError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { PluginJson, PluginState, TriggerJson } from '../../base/plugin-json.ts';
import type { FromPlugin } from '../../base/plugin-messages.ts';
import { NO_JOB_HOLD, type JobHold } from '../../replication/cluster/mirror-role.ts';
import type { QueueStats } from '../../ports/admission-queue.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import type { CallOutcome, PluginDefinition, PluginProcess, PluginProcesses } from '../../ports/plugins.ts';
import type { QueuePool } from '../../ports/queue-pool.ts';
import { CallsUnderWay } from './calls-under-way.ts';

const PING_MS = 1000;
/** The supervisor counts pings instead of time, so that a pause of the node itself does not kill its plugins. */
export const MAX_UNANSWERED_PINGS = 10;
const FIRST_PAUSE_MS = 100;
const LAST_PAUSE_MS = 30_000;
/** The restart backoff is reset after a process has run for this long. */
const STABLE_MS = 10_000;
const MAX_ERROR_LENGTH = 1000;

export interface SupervisorOptions {
  readonly processes: PluginProcesses;
  readonly requestTimeoutMs: number;
  readonly queuePool: QueuePool;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class Supervisor implements ServedPlugin {
  readonly #plugin: PluginDefinition;
  readonly #options: SupervisorOptions;
  readonly #calls: CallsUnderWay;
  #state: PluginState = 'starting';
  #process: PluginProcess | null = null;
  #clientPort = 0;
  #jobHold = NO_JOB_HOLD;
  /** Stays true when the last standby is removed, because a process stops its triggers if the reports end. */
  #reportsHold = false;
  /** The next ping while there is a process, else the next start. */
  #timer: Timer | null = null;
  #unansweredPings = 0;
  #runsSinceMs = Infinity;
  #pauseMs = FIRST_PAUSE_MS;
  #restarts = 0;
  /** Why the process is about to end. This cause is more specific than the exit status. */
  #cause: string | null = null;
  #error: string | null = null;
  #routes: readonly string[] = [];
  #triggers: readonly TriggerJson[] = [];
  #hasFailedPermanently = false;
  #isStopping = false;
  #onStopped: (() => void) | null = null;

  constructor(plugin: PluginDefinition, options: SupervisorOptions) {
    this.#plugin = plugin;
    this.#options = options;
    const { clock, requestTimeoutMs, queuePool } = options;
    const send: PluginProcess['send'] = (message) => this.#process?.send(message);
    this.#calls = new CallsUnderWay(plugin.name, clock, requestTimeoutMs, queuePool, send);
  }

  get counts(): Readonly<Record<CallOutcome, number>> {
    return this.#calls.counts;
  }

  get queue(): QueueStats {
    return this.#calls.queue;
  }

  status(): PluginJson {
    return {
      name: this.#plugin.name,
      state: this.#state,
      restarts: this.#restarts,
      ...(this.#error !== null && { error: this.#error }),
      routes: this.#routes,
      triggers: this.#triggers,
    };
  }

  start(clientPort: number, jobHold: JobHold): void {
    this.#jobHold = jobHold;
    this.#clientPort = clientPort;
    this.#state = 'starting';
    this.#unansweredPings = 0;
    this.#process = this.#options.processes.start(this.#plugin, clientPort, {
      onMessage: (message) => this.#receive(message),
      onExit: (reason) => this.#exited(reason),
    });
    this.#reportHold();
    this.#timer = this.#options.clock.setTimer(PING_MS, this.#ping);
  }

  refusal(bytes: number): CairnError | null {
    if (this.#state === 'running' && !this.#isStopping) return this.#calls.refusal(bytes);
    this.#calls.counts.unavailable++;
    // The cause may have paths and secrets, so only an admin gets it.
    const found = this.#isStopping
      ? 'is stopping with its node'
      : this.#state === 'starting'
        ? 'is starting'
        : 'has failed';
    const message = `plugin ${this.#plugin.name} ${found}, so nothing was executed; \`cairn plugin list\` says more`;
    return new CairnError('plugin_unavailable', message);
  }

  call(call: PluginCall, done: CallDone): number {
    const refusal = this.refusal(call.bytes);
    if (refusal !== null) throw refusal;
    return this.#calls.add(call, done);
  }

  cancel(id: number): void {
    this.#calls.cancel(id);
  }

  /** Takes no more calls. Resolves when the process has ended those under way, or was killed after `timeoutMs`. */
  async stop(timeoutMs: number): Promise<void> {
    this.#beginStop();
    if (this.#process === null) return;
    const { clock, logger } = this.#options;
    this.#process.send({ type: 'stop' });
    const timer = clock.setTimer(timeoutMs, () => {
      logger.warn({ plugin: this.#plugin.name, timeoutMs }, 'a plugin has not stopped in time, and is killed');
      this.#process?.kill();
    });
    await new Promise<void>((resolve) => (this.#onStopped = resolve));
    timer.cancel();
  }

  /** Ends the process at once, and permanently. */
  close(): void {
    this.#beginStop();
    this.#process?.kill();
  }

  #beginStop(): void {
    this.#isStopping = true;
    this.#calls.rejectQueued();
    this.#timer?.cancel();
  }

  #reportHold(): void {
    this.#reportsHold ||= this.#jobHold.isPossible;
    if (this.#reportsHold) this.#process?.send({ type: 'hold', reason: this.#jobHold.reason });
  }

  readonly #ping = (): void => {
    if (this.#unansweredPings++ < MAX_UNANSWERED_PINGS) {
      this.#reportHold();
      this.#process?.send({ type: 'ping' });
      this.#timer = this.#options.clock.setTimer(PING_MS, this.#ping);
      return;
    }
    const seconds = (MAX_UNANSWERED_PINGS * PING_MS) / 1000;
    this.#fail(`its process did not respond for ${seconds} s, as in an endless loop, and was killed`);
    this.#process?.kill();
  };

  #receive(message: FromPlugin): void {
    const { clock, logger } = this.#options;
    // A log line does not prove liveness, because an endless loop can log too.
    if (message.type !== 'log') this.#unansweredPings = 0;
    switch (message.type) {
      case 'answer':
        this.#calls.answer(message);
        break;
      case 'pong':
        this.#triggers = message.triggers;
        break;
      case 'log':
        logger[message.level]({ ...message.fields, plugin: this.#plugin.name }, message.message);
        break;
      case 'ready':
        if (this.#cause !== null) break;
        this.#state = 'running';
        this.#runsSinceMs = clock.monotonicMs();
        this.#routes = message.routes;
        this.#triggers = message.triggers;
        logger.info({ plugin: this.#plugin.name, routes: message.routes }, 'a plugin is running');
        break;
      case 'failed':
        this.#hasFailedPermanently = message.isPermanent === true;
        this.#fail(message.error);
    }
  }

  #fail(cause: string): void {
    this.#state = 'failed';
    this.#cause ??= cause.slice(0, MAX_ERROR_LENGTH);
    this.#error = this.#cause;
    this.#calls.rejectQueued();
  }

  #exited(reason: string): void {
    const { clock, logger } = this.#options;
    this.#timer?.cancel();
    this.#process = null;
    this.#fail(reason);
    this.#cause = null;
    // The lag of the triggers is unknown without the process.
    this.#triggers = this.#triggers.map(({ name, revision }) => ({ name, runsHere: false, revision }));
    this.#calls.loseAll();
    if (this.#isStopping) return this.#onStopped?.();
    if (this.#hasFailedPermanently) {
      this.#error = `${this.#error}. The plugin stays stopped: correct the option, and restart the node`;
      return logger.error(
        { plugin: this.#plugin.name, reason: this.#error },
        'a plugin stays stopped, because one of its options is invalid; correct the option, and restart the node',
      );
    }
    if (clock.monotonicMs() - this.#runsSinceMs >= STABLE_MS) this.#pauseMs = FIRST_PAUSE_MS;
    this.#runsSinceMs = Infinity;
    const pauseMs = this.#pauseMs;
    this.#pauseMs = Math.min(2 * pauseMs, LAST_PAUSE_MS);
    logger.error(
      { plugin: this.#plugin.name, reason: this.#error, pauseMs },
      'a plugin has failed, and is being restarted',
    );
    this.#timer = clock.setTimer(pauseMs, () => {
      this.#restarts++;
      this.start(this.#clientPort, this.#jobHold);
    });
  }
}
