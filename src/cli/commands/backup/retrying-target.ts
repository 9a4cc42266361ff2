import { CairnError } from '../../../base/errors.js';
import { Backoff } from '../../../ports/backoff.js';
import type { BackupTarget } from '../../../ports/backup-target.js';
import type { Clock } from '../../../ports/clock.js';

/** A store can restart in this time. */
const TIMEOUT_MS = 120_000;
const [FIRST_PAUSE_MS, LAST_PAUSE_MS] = [500, 5000];

/** Whether the place of a backup may answer again soon. */
export function mayComeBack(error: unknown): error is CairnError {
  return error instanceof CairnError && error.extra?.['mayPass'] === true;
}

/** The same place, whose reads wait while it is away. For long work that has begun. */
export function retryingTarget(place: BackupTarget, clock: Clock, say: (text: string) => void): BackupTarget {
  const patiently = async <T>(call: () => Promise<T>): Promise<T> => {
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
    address: place.address,
    list: (prefix) => patiently(() => place.list(prefix)),
    read: (name) => patiently(() => place.read(name)),
    write: (name, bytes) => place.write(name, bytes),
    create: (name, bytes) => place.create(name, bytes),
    remove: (name) => place.remove(name),
  };
}
