// Calls the handler of a trigger, which is a user's code: it may throw, change its argument, or
// never return.

import type { RawFilteredWatchEvent } from '../../../client/results.ts';
import { keyedResult } from '../../../client/keyed-result.ts';
import { parsedEvent } from '../../../client/watch.ts';
import type { Timer, Clock } from '../../../ports/clock.ts';
import type { Change, TriggerHandler } from '../types.ts';
import { pause, pauseAfter, type TriggerContext } from './context.ts';
import { nextTurn } from '../../../ports/slice.ts';
import { errorMessage } from '../../../base/error-message.ts';

/** A change with the stored bytes. */
export interface RawChange extends Omit<RawFilteredWatchEvent, 'type'> {
  readonly type: Change['type'];
}

const MAX_ERROR_CHARACTERS = 500;
/** After the thread was busy for this long, it is left to other work for `YIELD_MS`. */
const BUSY_MS = 1000;
const YIELD_MS = 50;
const HOLD_POLL_MS = 100;

export class HandlerCalls {
  /** Why the handler has not processed the current list yet, or null. */
  problem: string | null = null;
  readonly #context: TriggerContext;
  readonly #handler: TriggerHandler;
  readonly #hold: TriggerHold | undefined;
  #lastCallMs = 0;

  constructor(context: TriggerContext, handler: TriggerHandler, hold?: TriggerHold) {
    this.#hold = hold;
    this.#context = context;
    this.#handler = handler;
  }

  /**
   * Repeats the list until the handler has taken it. Rejects with the reason of the signal, but
   * only between calls, so that calls do not overlap.
   */
  async deliver(list: readonly RawChange[], signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#context;
    try {
      for (let failures = 1; ; failures++) {
        await this.#yieldThread(signal);
        const { problem } = this;
        while (this.#hold?.reason && !signal.aborted) {
          this.problem = this.#hold.reason;
          await pause(clock, HOLD_POLL_MS, signal);
        }
        this.problem = problem;
        signal.throwIfAborted();
        try {
          await this.#call(list);
          return;
        } catch (error) {
          signal.throwIfAborted();
          this.problem = `the handler failed: ${clippedMessage(error)}`;
          const fields = { err: error, failures, revision: list[0]!.revision, changes: list.length };
          log.warn(fields, 'the handler of a trigger failed, and gets the same changes again');
        }
        await pauseAfter(failures, this.#context, signal);
      }
    } finally {
      this.problem = null;
    }
  }

  /**
   * Calls of handlers that compute must not follow each other directly, whether they are of one
   * trigger or of several. Routes, the node's pings and the save of a checkpoint would starve.
   */
  async #yieldThread(signal: AbortSignal): Promise<void> {
    const { clock } = this.#context;
    let busyMs = this.#lastCallMs;
    do {
      const beganMs = clock.monotonicMs();
      if (busyMs >= BUSY_MS) await pause(clock, YIELD_MS, signal);
      else await nextTurn(clock);
      // The wait is long if another handler has computed meanwhile.
      busyMs = clock.monotonicMs() - beganMs;
    } while (busyMs >= BUSY_MS);
  }

  /** A handler cannot be interrupted. A call that times out is abandoned, and its result is ignored. */
  async #call(list: readonly RawChange[]): Promise<void> {
    const { clock, log, stop, timings } = this.#context;
    const beganMs = clock.monotonicMs();
    const timers: Timer[] = [];
    const { promise: givenUp, reject: giveUp } = Promise.withResolvers<never>();
    const onStop = (): void => void timers.push(clock.setTimer(timings.stopMs, () => giveUp(stop.reason)));
    const onLate = (): void => giveUp(new Error(`it did not return within ${timings.maxCallMs / 1000} s`));
    const onSlow = (): void => {
      this.problem ??= `the handler has not returned for more than ${timings.slowCallMs / 1000} s`;
      log.warn({ revision: list[0]!.revision, changes: list.length }, 'the handler of a trigger is slow');
      timers.push(clock.setTimer(timings.maxCallMs - timings.slowCallMs, onLate));
    };
    timers.push(clock.setTimer(timings.slowCallMs, onSlow));
    stop.addEventListener('abort', onStop);
    try {
      // The call has no `this`, which would show this object to the handler.
      await Promise.race([this.#handler.call(undefined, list.map(changeOf)), givenUp]);
    } finally {
      this.#lastCallMs = clock.monotonicMs() - beganMs;
      stop.removeEventListener('abort', onStop);
      for (const timer of timers) timer.cancel();
    }
  }
}

/** Shares nothing with `raw`, so a repeated list does not show what a failed call did to it. */
function changeOf(raw: RawChange): Change {
  const { value, expiresAt, ...change } = parsedEvent(raw as RawFilteredWatchEvent);
  return keyedResult({
    ...change,
    type: raw.type,
    keyBytes: new Uint8Array(raw.keyBytes),
    ...(value !== undefined && { value: value instanceof Uint8Array ? new Uint8Array(value) : value }),
    ...(expiresAt !== undefined && { expiresAt: new Date(expiresAt) }),
  });
}

/** A handler may throw anything, also a value that has no text. */
export function clippedMessage(error: unknown): string {
  try {
    const text = errorMessage(error);
    return text.length > MAX_ERROR_CHARACTERS ? `${text.slice(0, MAX_ERROR_CHARACTERS).toWellFormed()}...` : text;
  } catch {
    return 'a value that is not an Error';
  }
}

/** An older report may be from before a pause of the node. */
const MAX_REPORT_AGE_MS = 3000;

/**
 * A source that a standby may have replaced must not call the handlers of its triggers (rule
 * former-sources-hold-their-jobs). A node with standbys tells its plugins once a second whether
 * their triggers must wait.
 */
export class TriggerHold {
  readonly #clock: Clock;
  #report: { readonly reason: string | null; readonly wallMs: number; readonly monotonicMs: number } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Why no handler may be called now, or null. The wall clock also counts the suspension of a machine. */
  get reason(): string | null {
    if (this.#report === null) return null;
    const { wallMs, monotonicMs } = this.#report;
    return Math.max(this.#clock.wallMs() - wallMs, this.#clock.monotonicMs() - monotonicMs) > MAX_REPORT_AGE_MS
      ? 'the trigger is paused until the node has confirmed that no standby was promoted in place of this cluster; ' +
          'it then continues automatically'
      : this.#report.reason;
  }

  reported(reason: string | null): void {
    this.#report = { reason, wallMs: this.#clock.wallMs(), monotonicMs: this.#clock.monotonicMs() };
  }
}
