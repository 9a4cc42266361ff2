import type { Logger } from '../../../base/logger.ts';
import type { BinaryClient } from '../../../client/client.ts';
import { backOffMs } from '../../../ports/backoff.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Random } from '../../../ports/random.ts';
import type { Definition } from './definition.ts';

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

export interface TriggerTimings {
  /** Another node takes over this long after the last renewal of the lock. */
  readonly lockTtlMs: number;
  /** The interval at which the checkpoint is saved while changes arrive, and checked while none arrive. */
  readonly checkpointMs: number;
  /** An idle trigger saves its checkpoint at this interval, so that the checkpoint stays inside the history window. */
  readonly idleCheckpointMs: number;
  /** The deadline of a save. A handler may block the thread for 10 seconds while the answer waits. */
  readonly saveMs: number;
  /** The state is read at one revision for this long. Then the changes since that revision come first. */
  readonly stateSliceMs: number;
  /** The pause after a failure doubles from the first value to the second. */
  readonly firstPauseMs: number;
  readonly lastPauseMs: number;
  /** The status reports a call of the handler that takes longer. */
  readonly slowCallMs: number;
  /** A call that takes longer counts as failed. */
  readonly maxCallMs: number;
  /** A stop waits this long for a call under way, and as long for the last checkpoint. */
  readonly stopMs: number;
}

export const TIMINGS: TriggerTimings = {
  lockTtlMs: 5000,
  checkpointMs: 1000,
  idleCheckpointMs: 10_000,
  saveMs: 15_000,
  stateSliceMs: 30_000,
  firstPauseMs: 100,
  lastPauseMs: 30_000,
  slowCallMs: 30_000,
  maxCallMs: 300_000,
  stopMs: 1000,
};
