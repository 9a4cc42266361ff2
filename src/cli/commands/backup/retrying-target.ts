import { CairnError } from '../../../base/errors.ts';
import { Backoff } from '../../../ports/backoff.ts';
import type { BackupTarget } from '../../../ports/backup-target.ts';
import type { Clock } from '../../../ports/clock.ts';

/** A store can restart in this time. */
const TIMEOUT_MS = 120_000;
const [FIRST_PAUSE_MS, LAST_PAUSE_MS] = [500, 5000];

/** Whether the backup target may answer again soon. */
export function mayComeBack(error: unknown): error is CairnError {
  return error instanceof CairnError && error.extra?.['mayPass'] === true;
}

/** Returns calls that retry while the backup target is unavailable, so that a long command survives. */
export function retryingTarget(
  target: BackupTarget,
  clock: Clock,
  say: (text: string) => void,
): Pick<BackupTarget, 'read' | 'write'> {
  const retry = async <T>(call: () => Promise<T>): Promise<T> => {
    let attempts: Backoff | null = null;
    for (;;) {
      try {
        return await call();
      } catch (error) {
        if (!mayComeBack(error) || attempts?.areOver === true) throw error;
        if (attempts === null) say(`${error.message}; trying again for ${TIMEOUT_MS / 1000} s`);
        attempts ??= new Backoff(clock, TIMEOUT_MS, FIRST_PAUSE_MS, LAST_PAUSE_MS);
        await attempts.pause();
      }
    }
  };
  return {
    read: (name) => retry(() => target.read(name)),
    write: (name, bytes) => retry(() => target.write(name, bytes)),
  };
}
