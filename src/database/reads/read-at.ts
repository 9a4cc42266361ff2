import { CairnError } from '../../base/errors.js';
import type { Revision } from '../../base/times.js';
import type { Clock } from '../../ports/clock.js';
import type { PartReads } from './parts/part-reads.js';
import type { TimestampPins } from './timestamp-pins.js';
import type { PinnedTimestamp } from './timestamps/read-timestamps.js';

export interface ReadAtOptions {
  readonly clock: Clock;
  readonly timestamps: TimestampPins;
  readonly parts: Pick<PartReads, 'deadlineMs'>;
}

/**
 * Pins `at`, or a read timestamp during this call if that is 0. `read` releases the timestamp,
 * unless it fails. If the history at a read timestamp that was chosen here is gone on another node,
 * this tries again with a new read timestamp.
 */
export async function readAt<T>(
  { clock, timestamps, parts }: ReadAtOptions,
  at: Revision,
  partitions: readonly number[],
  read: (timestamp: PinnedTimestamp) => Promise<T>,
): Promise<T> {
  const deadlineMs = parts.deadlineMs();
  for (;;) {
    const timestamp = await timestamps.pin(at, partitions);
    try {
      return await read(timestamp);
    } catch (error) {
      timestamp.release();
      if (at !== 0 || !(error instanceof CairnError) || error.code !== 'history_gone') throw error;
      if (clock.monotonicMs() >= deadlineMs) throw new CairnError('unavailable', error.message, { cause: error });
    }
  }
}
