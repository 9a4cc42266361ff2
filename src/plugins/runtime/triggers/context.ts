import type { Logger } from '../../../base/logger.js';
import type { BinaryClient } from '../../../client/client.js';
import { backOffMs } from '../../../ports/backoff.js';
import type { Clock } from '../../../ports/clock.js';
import type { Random } from '../../../ports/random.js';
import type { Definition } from './definition.js';
import type { TriggerTimings } from './timings.js';

/** What all parts of one trigger share. */
export interface TriggerContext {
  readonly definition: Definition;
  readonly cairn: BinaryClient;
  readonly clock: Clock;
  readonly random: Random;
  /** Adds the name of the trigger to each line. */
  readonly log: Logger;
  readonly timings: TriggerTimings;
  /** Aborts when the process stops. */
  readonly stop: AbortSignal;
}

/** Resolves after the delay, or as soon as the signal aborts. */
export function pause(clock: Clock, delayMs: number, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel();
      signal.removeEventListener('abort', end);
      resolve();
    };
    const timer = clock.setTimer(delayMs, end);
    signal.addEventListener('abort', end);
  });
}

export function pauseAfter(failures: number, context: TriggerContext, signal: AbortSignal): Promise<void> {
  const { clock, random, timings } = context;
  return pause(clock, backOffMs(random, timings.firstPauseMs, timings.lastPauseMs, failures), signal);
}
