// The life of a plugin in its process: load the module, let it add routes and triggers, serve the
// node's messages, and stop. A process runs one plugin once. After a failure the node starts a new
// process, so nothing here recovers or repeats.

import { setMaxListeners } from 'node:events';
import type { Logger } from '../../base/logger.ts';
import type { FailedMessage, FromPlugin, StartMessage, ToPlugin } from '../../base/plugin-messages.ts';
import { found } from '../../client/found.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Random } from '../../ports/random.ts';
import { CallerClients, type SharedClient } from './caller-clients.ts';
import { OptionsError } from './options-error.ts';
import { RouteCalls } from './route-calls.ts';
import { checkedRouteError } from './route-error.ts';
import { TriggerHold } from './triggers/handler-calls.ts';
import { Trigger, type TriggerLocks } from './triggers/trigger.ts';
import type { Plugin, PluginLogger, PluginSetup, TriggerHandler, TriggerOptions } from './types.ts';
import { errorMessage } from '../../base/error-message.ts';

export const MAX_SETUP_MS = 60_000;
/** Each trigger takes one of the 64 streams of `plugin.cairn`. */
const MAX_TRIGGERS = 32;
const MAX_REASON_LENGTH = 1000;

export interface RuntimePorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger & PluginLogger;
  /** This becomes `plugin.cairn`. */
  readonly ownClient: SharedClient;
  readonly locks: TriggerLocks;
  readonly newClient: (token: string) => SharedClient;
  readonly importModule: (url: string) => Promise<{ readonly default?: unknown }>;
  readonly send: (message: FromPlugin) => void;
  /** Ends the process, after the node has got all that was sent. */
  readonly exit: (code: number) => void;
}

export class PluginRuntime {
  readonly #start: StartMessage;
  readonly #ports: RuntimePorts;
  readonly #clients: CallerClients;
  readonly #calls: RouteCalls;
  readonly #triggers = new Map<string, Trigger>();
  readonly #hold: TriggerHold;
  readonly #shutdown = new AbortController();
  #triggerRuns: readonly Promise<void>[] = [];
  #state: 'setup' | 'running' | 'stopping' | 'ended' = 'setup';

  constructor(start: StartMessage, ports: RuntimePorts) {
    this.#start = start;
    this.#ports = ports;
    this.#clients = new CallerClients(ports.newClient);
    this.#calls = new RouteCalls(this.#clients, ports.log, ports.send, start.memoryMb);
    this.#hold = new TriggerHold(ports.clock);
    setMaxListeners(0, this.#shutdown.signal);
  }

  /** Sends `ready` or `failed`. Never rejects. */
  async start(): Promise<void> {
    const limit = this.#ports.clock.setTimer(MAX_SETUP_MS, () =>
      this.#end(`the plugin's setup did not finish within ${MAX_SETUP_MS / 1000} s`),
    );
    const setup = await this.#load();
    try {
      await setup?.(this.#plugin());
    } catch (error) {
      if (error instanceof OptionsError) this.#end(error.message, { isPermanent: true });
      else this.fail("the plugin's setup has failed", error);
    }
    limit.cancel();
    if (this.#state !== 'setup') return;
    this.#state = 'running';
    this.#ports.send({ type: 'ready', routes: this.#calls.router.names, triggers: this.#triggerStatus() });
    this.#triggerRuns = Array.from(this.#triggers.values(), (trigger) => trigger.run());
  }

  receive(message: Exclude<ToPlugin, StartMessage>): void {
    switch (message.type) {
      case 'call':
        return void this.#calls.run(message);
      case 'cancel':
        return this.#calls.cancel(message.id);
      case 'hold':
        return this.#hold.reported(message.reason);
      case 'ping':
        return this.#ports.send({ type: 'pong', triggers: this.#triggerStatus() });
      case 'stop':
        return void this.#stop();
    }
  }

  /** Ends the process. The status of the plugin gets the text of the error, and the log its stack. */
  fail(what: string, error: unknown): void {
    if (this.#state === 'ended') return;
    this.#ports.log.error({ error }, what);
    this.#end(`${what}: ${error instanceof Error ? `${error.name}: ${errorMessage(error)}` : found(error)}`);
  }

  /** Returns null after a failure. */
  async #load(): Promise<PluginSetup | null> {
    const { module } = this.#start;
    try {
      const { default: setup } = await this.#ports.importModule(module);
      if (typeof setup === 'function') return setup as PluginSetup;
      const what = setup === undefined ? 'no default export' : found(setup);
      this.#end(`${module}: expected \`export default function (plugin) { ... }\`, found ${what}`);
    } catch (error) {
      // Node.js tells the line of a syntax error only when that error ends a process.
      const hint = error instanceof SyntaxError ? ' (`node --check FILE` shows the line of a syntax error)' : '';
      this.fail(`${module} can't be loaded${hint}`, error);
    }
    return null;
  }

  /** Its functions need no `this`, so a plugin may destructure it. */
  #plugin(): Plugin {
    return {
      name: this.#start.name,
      options: this.#start.options,
      cairn: this.#ports.ownClient,
      log: this.#ports.log,
      signal: this.#shutdown.signal,
      route: (method, path, handler) => {
        this.#requireSetup('plugin.route');
        this.#calls.router.add(method, path, handler);
      },
      trigger: (name, options, handler) => {
        this.#requireSetup('plugin.trigger');
        this.#addTrigger(name, options, handler);
      },
      error: checkedRouteError,
    };
  }

  /** The node learns of routes and triggers once, from `ready`. */
  #requireSetup(where: string): void {
    if (this.#state === 'setup') return;
    const remedy = 'make the default export async, and register all routes and triggers before it returns';
    throw new Error(`${where} was called after the plugin's setup had ended; ${remedy}`);
  }

  #addTrigger(name: string, options: TriggerOptions, handler: TriggerHandler): void {
    if (this.#triggers.has(name)) {
      throw new TypeError(`plugin.trigger: the name ${found(name)} is used twice`);
    }
    if (this.#triggers.size === MAX_TRIGGERS) {
      throw new TypeError(
        `plugin.trigger: cannot add ${found(name)}, because a plugin can have at most ${MAX_TRIGGERS} triggers`,
      );
    }
    const { ownClient: cairn, locks, clock, random, log } = this.#ports;
    const { signal } = this.#shutdown;
    const plugin = this.#start.name;
    const ports = { cairn, locks, hold: this.#hold, clock, random, log };
    this.#triggers.set(name, new Trigger({ plugin, name, options, handler, signal, ...ports }));
  }

  #triggerStatus(): ReturnType<Trigger['status']>[] {
    return Array.from(this.#triggers.values(), (trigger) => trigger.status());
  }

  /** The node kills a process that takes too long for this. */
  async #stop(): Promise<void> {
    if (this.#state === 'stopping' || this.#state === 'ended') return;
    this.#state = 'stopping';
    this.#shutdown.abort();
    await Promise.all([this.#calls.idle(), ...this.#triggerRuns]);
    await Promise.all([this.#clients.close(), this.#ports.ownClient.disconnect()]);
    this.#end(null);
  }

  #end(failure: string | null, kind: Pick<FailedMessage, 'isPermanent'> = {}): void {
    if (this.#state === 'ended') return;
    this.#state = 'ended';
    if (failure !== null) this.#ports.send({ type: 'failed', error: failure.slice(0, MAX_REASON_LENGTH), ...kind });
    this.#ports.exit(failure === null ? 0 : 1);
  }
}
