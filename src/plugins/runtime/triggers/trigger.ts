// Every node has the same triggers, and each must run on one node at a time. So each node waits for
// the trigger's lock, and the one that has it delivers the changes behind the checkpoint. The
// others read the checkpoint for their status. README.md has the whole design.

import { MIN_STEP_MS } from '../../../base/clock-steps.ts';
import type { LogFields, Logger } from '../../../base/logger.ts';
import type { TriggerJson } from '../../../base/plugin-json.ts';
import { revisionToMs } from '../../../base/times.ts';
import { AuthError } from '../../../client/errors.ts';
import { found } from '../../../client/found.ts';
import type { LockOptions } from '../../../client/options.ts';
import type { HeldLock } from '../../../client/results.ts';
import type { TriggerHandler, TriggerOptions } from '../types.ts';
import { parseCheckpoint, type Position } from './checkpoint.ts';
import { pause, pauseAfter, type TriggerContext, TIMINGS, type TriggerTimings } from './context.ts';
import { Definition } from './definition.ts';
import { HandlerCalls, clippedMessage, type TriggerHold } from './handler-calls.ts';
import { LeaseHolder } from './lease-holder.ts';

/** The part of a client that a trigger needs for its lock. */
export interface TriggerLocks {
  lock(name: string, options: LockOptions, work: (lock: HeldLock) => Promise<void>): Promise<void>;
}

export interface TriggerSetup extends Pick<TriggerContext, 'cairn' | 'clock' | 'random' | 'log'> {
  /** The name of the plugin. */
  readonly plugin: string;
  readonly name: string;
  readonly options: TriggerOptions;
  readonly handler: TriggerHandler;
  /** Acquires and renews the lock. The default is `cairn`. */
  readonly locks?: TriggerLocks;
  readonly hold?: TriggerHold;
  /** Stops the trigger. */
  readonly signal: AbortSignal;
  /** Names this process in the lock. By default that is its id and its host. */
  readonly holder?: string;
  /** Tests shorten them. */
  readonly timings?: Partial<TriggerTimings>;
}

export class Trigger {
  readonly #name: string;
  readonly #holder: string | undefined;
  readonly #locks: TriggerLocks;
  readonly #context: TriggerContext;
  readonly #calls: HandlerCalls;
  /** The lock, from its grant until the handler has returned for the last time. */
  #lock: HeldLock | null = null;
  /** This node is in the queue of the lock. */
  #isQueued = false;
  #position: Position | null = null;
  #hasSeenCheckpoint = false;
  /** Why the lock, the checkpoint or the watch failed last. Progress clears it. */
  #problem: string | null = null;
  #failures = 0;
  /** How far the position's revision is ahead of its time, after the cluster's clock was set back. */
  #offsetMs = 0;

  /** Throws a TypeError for a bad name, bad options or a handler that is no function. */
  constructor(setup: TriggerSetup) {
    const { plugin, name, options, handler, cairn, clock, random, log, signal, timings } = setup;
    const definition = new Definition(plugin, name, options);
    if (typeof handler !== 'function') {
      throw new TypeError(`trigger ${name}: handler: expected a function, found ${found(handler)}`);
    }
    this.#name = name;
    this.#holder = setup.holder;
    this.#locks = setup.locks ?? cairn;
    this.#context = {
      definition,
      cairn,
      clock,
      random,
      log: withFields(log, { trigger: name }),
      timings: { ...TIMINGS, ...timings },
      // Node warns of a leak when a signal has more than 10 listeners, and all triggers share this one.
      stop: AbortSignal.any([signal]),
    };
    this.#calls = new HandlerCalls(this.#context, handler, setup.hold);
  }

  /** Never rejects. Resolves when the signal has aborted and the lock is released. */
  async run(): Promise<void> {
    await Promise.all([this.#contend(), this.#observe()]);
  }

  status(): TriggerJson {
    const position = this.#position;
    const error = this.#calls.problem ?? this.#problem;
    return {
      name: this.#name,
      runsHere: this.#runsHere,
      // Until the state is complete, there is no revision up to which the handler has processed everything.
      revision: position === null || position.state !== undefined ? 0 : position.revision,
      ...(position !== null && { lagSeconds: this.#ageSeconds(position.state?.began ?? position.revision) }),
      ...(error !== null && { error }),
    };
  }

  get #runsHere(): boolean {
    return this.#lock?.signal.aborted === false;
  }

  #ageSeconds(revision: number): number {
    return Math.max(0, this.#context.clock.wallMs() - revisionToMs(revision) + this.#offsetMs) / 1000;
  }

  /** Sends no request while the revisions match the wall clock. */
  async #updateOffset(): Promise<void> {
    const { cairn, clock, stop } = this.#context;
    const revision = this.#position?.revision ?? 0;
    if (this.#offsetMs === 0 && revisionToMs(revision) - clock.wallMs() < MIN_STEP_MS) return;
    this.#offsetMs = revisionToMs(revision) - (await cairn.timeOf(revision, { signal: stop })).getTime();
  }

  /** A failure releases the lock, as another node may be able to continue. */
  async #contend(): Promise<void> {
    const { definition, log, stop, timings } = this.#context;
    const options: LockOptions = {
      ttlSeconds: timings.lockTtlMs / 1000,
      signal: stop,
      onWait: () => (this.#isQueued = true),
      ...(this.#holder !== undefined && { holder: this.#holder }),
    };
    while (!stop.aborted) {
      try {
        await this.#locks.lock(definition.key, options, (lock) => this.#hold(lock));
      } catch (error) {
        if (stop.aborted) return;
        this.#isQueued = false;
        this.#problem = clippedMessage(error) + (error instanceof AuthError ? `. ${definition.neededRights}` : '');
        log.warn({ reason: this.#problem, failures: ++this.#failures }, 'a trigger was interrupted, and tries again');
        await pauseAfter(this.#failures, this.#context, stop);
      }
    }
  }

  async #hold(lock: HeldLock): Promise<void> {
    this.#lock = lock;
    this.#isQueued = false;
    const holder = new LeaseHolder(this.#context, this.#calls, lock, {
      hasSeenCheckpoint: () => this.#hasSeenCheckpoint,
      began: (position) => {
        this.#hasSeenCheckpoint = true;
        this.#position = position;
        this.#context.log.info({ revision: position.revision }, 'a trigger runs on this node');
      },
      advanced: (position) => {
        this.#position = position;
        this.#recovered();
      },
    });
    try {
      await holder.run();
    } finally {
      this.#lock = null;
    }
  }

  #recovered(): void {
    this.#problem = null;
    this.#failures = 0;
  }

  /** Polls the checkpoint while the trigger runs elsewhere. A client has few watches to spare. */
  async #observe(): Promise<void> {
    const { cairn, clock, definition, stop, timings } = this.#context;
    while (!stop.aborted) {
      try {
        if (!this.#runsHere) this.#observed(await cairn.get(definition.key, { signal: stop }));
        await this.#updateOffset();
      } catch {
        // The status keeps the last position, whose lag grows. `#contend` reports the cause.
      }
      await pause(clock, timings.checkpointMs, stop);
    }
  }

  #observed(entry: { readonly value: unknown } | null): void {
    if (this.#runsHere) return;
    const { key, selection } = this.#context.definition;
    const stored = parseCheckpoint(key, entry);
    this.#hasSeenCheckpoint ||= stored !== null;
    const hasAdvanced = stored !== null && stored.revision > (this.#position?.revision ?? 0);
    if (hasAdvanced && this.#isQueued) this.#recovered();
    this.#position = stored?.selection === selection ? stored : null;
  }
}

function withFields(log: Logger, common: LogFields): Logger {
  const at = (level: keyof Logger) => (fields: LogFields, message: string) =>
    log[level]({ ...common, ...fields }, message);
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}
