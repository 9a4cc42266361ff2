import { failpoint } from '../../../base/failpoints.js';
import type { BackupTarget, Compressor } from '../../../ports/backup-target.js';
import type { Clock } from '../../../ports/clock.js';
import type { Executor } from '../../../ports/executor.js';
import type { NodeService } from '../../../database/service/node-service.js';
import type { Consumer } from '../../../database/watch/consumer.js';
import type { ConsumerRun } from '../../../database/watch/consumer-run.js';
import type { BackupJobs } from './copy-job.js';
import { LineWriter } from '../format/line-writer.js';
import { changesName } from '../format/names.js';
import type { BackupTuning } from './tuning.js';

/** What a full backup reads from. */
export type CopiedService = Pick<NodeService, 'openScan' | 'openTables'>;

export interface CopierOptions {
  readonly target: BackupTarget;
  readonly compressor: Compressor;
  readonly service: CopiedService;
  readonly consumer: Pick<Consumer, 'follow' | 'hasRoom'>;
  readonly executor: Executor<BackupJobs>;
  readonly clock: Clock;
  readonly tuning: BackupTuning;
  /** A file could not be written. It is tried again. */
  readonly onError: (error: Error) => void;
}

/**
 * Size of the line buffer that is reused between files. A new one costs the main thread 1 ms per
 * MB.
 */
const KEPT_BYTES = 8 << 20;

/** The incremental backup: each batch of the changes above `checkpoint` becomes one file. */
export function copyChanges(
  { target, compressor, consumer, tuning, onError }: CopierOptions,
  checkpoint: number,
): ConsumerRun {
  const lines = new LineWriter(KEPT_BYTES);
  let packed: Uint8Array | null = null;
  return consumer.follow(checkpoint, {
    maxBatchBytes: tuning.fileBytes,
    maxBatchMs: tuning.fileMs,
    idleBatchMs: tuning.quietMs,
    retryMs: tuning.pauseMs,
    bytes: () => lines.bytes,
    add: (change) => lines.change(change),
    clear() {
      lines.reset();
      packed = null;
    },
    async commit(from, to) {
      if (packed === null) {
        packed = await compressor.gzip(lines.view());
        // The target may be down for hours, and only the compressed lines wait for it.
        lines.reset();
        failpoint('backup-changes-due');
      }
      await target.write(changesName(from, to), packed);
    },
    onError: onError,
  });
}
