import { CairnError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import type { GroupHost } from '../groups/group-host.js';
import type { Clock, Timer } from '../ports/clock.js';

/** Calls `work` on this node once per interval, until the timer is cancelled. */
export function every(clock: Clock, intervalMs: number, work: () => void): Timer {
  let timer = clock.setTimer(intervalMs, function next() {
    timer = clock.setTimer(intervalMs, next);
    work();
  });
  return { cancel: () => timer.cancel() };
}

/**
 * Calls `work` once per interval while this node leads the meta group. Calls never overlap. One
 * that rejects with a CairnError is logged, and the next one is its retry.
 */
export function everyOnMetaLeader(
  { host, clock, logger }: { readonly host: Pick<GroupHost, 'meta'>; readonly clock: Clock; readonly logger: Logger },
  intervalMs: number,
  work: () => Promise<unknown>,
): Timer {
  let isBusy = false;
  const failed = (error: unknown): void => {
    if (!(error instanceof CairnError)) throw error;
    logger.debug({ reason: error.message }, 'a periodic task of the meta leader has failed and will be repeated');
  };
  return every(clock, intervalMs, () => {
    if (isBusy || !host.meta.isServing) return;
    isBusy = true;
    void work()
      .catch(failed)
      .finally(() => (isBusy = false));
  });
}
