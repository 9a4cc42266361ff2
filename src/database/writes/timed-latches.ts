import type { CairnError } from '../../base/errors.ts';
import { KeyLatches, type LatchRequest, type WantedKeys } from '../../base/key-latches.ts';
import type { Clock } from '../../ports/clock.ts';
import type { QueueQuota } from '../../ports/queue-pool.ts';
import { workSpecOf, type Work } from './step.ts';

/** The latches of one write. */
export interface WriteLatches {
  readonly request: LatchRequest;
  /** Null if the write did not have to wait. Rejects when the write has waited for too long. */
  readonly acquired: Promise<void> | null;
}

/** Latches for which only a bounded number of writes wait, each for a bounded time. */
export class TimedLatches extends KeyLatches {
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #quota: QueueQuota;
  readonly #tooLate: (work: Work, waitedMs: number) => CairnError;

  constructor(
    clock: Pick<Clock, 'setTimer'>,
    quota: QueueQuota,
    tooLate: (work: Work, waitedMs: number) => CairnError,
  ) {
    super();
    this.#clock = clock;
    this.#quota = quota;
    this.#tooLate = tooLate;
  }

  acquireFor(work: Work, wanted: WantedKeys, maxWaitMs: number): WriteLatches {
    let onAcquired = (): void => undefined;
    const request = this.acquire(wanted, () => onAcquired());
    if (request.missingKeys === 0) return { request, acquired: null };
    const bytes = workSpecOf(work).bytes(work);
    const refusal = this.#quota.refusal(bytes);
    if (refusal !== null) return { request, acquired: Promise.reject(refusal) };
    this.#quota.add(bytes);
    const acquired = new Promise<void>((resolve, reject) => {
      const timer = this.#clock.setTimer(Math.max(0, maxWaitMs), () => {
        onAcquired = () => undefined;
        this.#quota.remove(bytes);
        reject(this.#tooLate(work, maxWaitMs));
      });
      onAcquired = () => {
        timer.cancel();
        this.#quota.remove(bytes);
        resolve();
      };
    });
    return { request, acquired };
  }
}
