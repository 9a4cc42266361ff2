import { CairnError } from '../../../base/errors.ts';
import type { Clock, Timer } from '../../../ports/clock.ts';
import type { Group } from '../group.ts';
import type { TurnLoop } from './turn-loop.ts';

const CHECK_MS = 500;

/** Fails requests that exceed the request timeout. A timed-out write stays in the log, so its outcome is unknown. */
export function enforceDeadlines(groups: readonly Group[], clock: Clock, loop: TurnLoop, timeoutMs: number): Timer {
  let timer = clock.setTimer(CHECK_MS, function check() {
    failLateRequests(groups, loop, clock.monotonicMs() - timeoutMs, timeoutMs);
    timer = clock.setTimer(CHECK_MS, check);
  });
  return { cancel: () => timer.cancel() };
}

function failLateRequests(groups: readonly Group[], loop: TurnLoop, latestMs: number, timeoutMs: number): void {
  const { bounds, applying, reads } = loop;
  const message = `the disk did not sync the log within ${timeoutMs} ms; retry`;
  bounds.failBefore(latestMs, () => new CairnError('unavailable', message));
  for (const group of groups) {
    failLateWrites(group, latestMs, timeoutMs);
    const text = `${group.name} got no answer from a quorum within ${timeoutMs} ms; retry`;
    const late = (): CairnError => new CairnError('unavailable', text);
    applying.failBefore(group, latestMs, late);
    reads.failBefore(group, latestMs, late);
  }
}

function failLateWrites(group: Group, latestMs: number, timeoutMs: number): void {
  for (let i = 0; i < group.pendingCount; i++) {
    const pending = group.pendingAt(i);
    if (pending.appendedAtMs > latestMs) break;
    const { done } = pending;
    pending.done = null;
    const message = `the write did not reach a quorum of disks within ${timeoutMs} ms; the outcome is unknown`;
    done?.(new CairnError('deadline_exceeded', message, { extra: { outcome: 'unknown' } }));
  }
}
