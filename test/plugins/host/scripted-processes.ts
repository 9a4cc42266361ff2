import { Prng } from '../../../sim/prng.ts';
import type { CallMessage, FromPlugin, ToPlugin } from '../../../src/base/plugin-messages.ts';
import { parsePlugins } from '../../../src/server/config/plugins.ts';
import { Plugins } from '../../../src/plugins/host/plugins.ts';
import type { PluginEvents, PluginProcess } from '../../../src/ports/plugins.ts';
import { QueuePool } from '../../../src/ports/queue-pool.ts';
import { LogLines } from '../../server/api/log-lines.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';

export const REQUEST_TIMEOUT_MS = 3000;

/** A process that does what its test says. By default it answers pings, and no calls. */
export class ScriptedProcess implements PluginProcess {
  readonly received: ToPlugin[] = [];
  readonly #events: PluginEvents;
  isSilent = false;
  hasEnded = false;
  onCall: (call: CallMessage) => void = () => undefined;

  constructor(events: PluginEvents) {
    this.#events = events;
  }

  get calls(): CallMessage[] {
    return this.received.filter((message) => message.type === 'call');
  }

  send(message: ToPlugin): void {
    const copy = structuredClone(message);
    this.received.push(copy);
    queueMicrotask(() => {
      if (this.isSilent || this.hasEnded) return;
      if (copy.type === 'ping') this.say({ type: 'pong', triggers: [] });
      if (copy.type === 'call') this.onCall(copy);
    });
  }

  say(message: FromPlugin): void {
    this.#events.onMessage(message);
  }

  ready(): this {
    this.say({ type: 'ready', routes: ['POST /transfer'], triggers: [] });
    return this;
  }

  kill(): void {
    queueMicrotask(() => this.exit('its process got SIGKILL'));
  }

  exit(reason: string): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    this.#events.onExit(reason);
  }
}

export interface PluginWorld {
  readonly scheduler: Scheduler;
  readonly plugins: Plugins;
  /** All that were started, in order. */
  readonly processes: ScriptedProcess[];
  readonly log: LogLines;
  /** The outcomes that have happened. */
  counts(): Record<string, number>;
}

/** The plugin `bank` on a simulated clock. */
export function pluginWorld(isReady: () => boolean = () => true, queuePool: QueuePool = new QueuePool()): PluginWorld {
  const scheduler = new Scheduler(new Prng(1));
  const processes: ScriptedProcess[] = [];
  const log = new LogLines();
  const plugins = new Plugins(parsePlugins('bank=./bank.mjs'), {
    processes: { start: (_plugin, _port, events) => processes[processes.push(new ScriptedProcess(events)) - 1]! },
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
    queuePool,
    clock: new SimClock(scheduler),
    logger: log,
  });
  plugins.start(1, isReady);
  const counts = (): Record<string, number> =>
    Object.fromEntries(plugins.calls().flatMap(({ outcome, count }) => (count > 0 ? [[outcome, count]] : [])));
  return { scheduler, plugins, processes, log, counts };
}
