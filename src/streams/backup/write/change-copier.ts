import type { ClockSteps } from '../../../base/clock-steps.ts';
import { failpoint } from '../../../base/failpoints.ts';
import type { BackupTarget, Compressor } from '../../../ports/backup-target.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Executor } from '../../../ports/executor.ts';
import type { NodeService } from '../../../database/service/node-service.ts';
import type { Consumer } from '../../../database/watch/consumer.ts';
import { ConsumerRun, type BatchSource } from '../../../database/watch/consumer-run.ts';
import type { BackupJobs } from './copy-job.ts';
import { LineWriter } from '../format/line-writer.ts';
import { changesName } from '../format/names.ts';
import type { BackupTuning } from './tuning.ts';
import type { Watch } from '../../../database/watch/watch.ts';
import { errorOrThrow } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';

export interface CopierOptions {
  readonly target: BackupTarget;
  readonly compressor: Compressor;
  readonly service: Pick<NodeService, 'openScan' | 'openTables'>;
  readonly consumer: Pick<Consumer, 'watch' | 'hasRoom'>;
  readonly executor: Executor<BackupJobs>;
  /** The executor's threads for bulk jobs. Default: 1. */
  readonly workers?: number;
  readonly clock: Clock;
  readonly engine?: { readonly clockSteps: ClockSteps };
  readonly tuning: BackupTuning;
  /** Reports an error after which the backup retries. */
  readonly onError: (error: Error) => void;
}

/**
 * The size of the line buffer that is reused between files. Allocating a new buffer costs the main thread 1 ms per MB.
 */
const KEPT_BYTES = 8 << 20;

/** The first file of a watch starts at this share of its maximum age, because its changes have waited already. */
const WAITED_SHARE = 0.8;

/** An incremental file with all changes above `from` up to `to`. */
interface PendingFile {
  readonly from: Revision;
  readonly to: Revision;
  /** The compressed lines. Null until the first attempt to write the file. */
  packed: Uint8Array | null;
}

type ChangeCopierOptions = Omit<CopierOptions, 'service' | 'executor'>;

/** The incremental backup. It writes the changes above a checkpoint to files, and never splits a revision. */
export class ChangeCopier {
  /** The target has all changes up to this revision. */
  checkpoint: Revision;
  /** No key has changed between `checkpoint` and this revision. */
  seenUpTo: Revision;
  /** When the watch last advanced. */
  advancedMs: number;
  /** `loop.run` rejects with `history_gone` if no node has the next changes any more. */
  readonly loop: ConsumerRun<PendingFile>;
  readonly #options: ChangeCopierOptions;
  readonly #lines = new LineWriter(KEPT_BYTES);

  constructor(options: ChangeCopierOptions, checkpoint: Revision) {
    this.#options = options;
    this.checkpoint = this.seenUpTo = checkpoint;
    this.advancedMs = options.clock.monotonicMs();
    this.loop = new ConsumerRun(options.clock, {
      open: () => this.#open(),
      deliver: (file) => this.#write(file),
      onFailure(error, file) {
        if (file === null && errorOrThrow(error).code === 'history_gone') throw error;
        options.onError(error as Error);
        return options.tuning.pauseMs;
      },
    });
  }

  #open(): BatchSource<PendingFile> {
    const { consumer, tuning } = this.#options;
    let watch: Watch | null = null;
    this.#lines.reset();
    return {
      next: async () => {
        if (watch !== null) return this.#collect(watch, 0);
        watch = await consumer.watch(this.checkpoint);
        if (this.loop.isStopped) watch.close();
        return this.#collect(watch, WAITED_SHARE * tuning.fileMs);
      },
      close: () => watch?.close(),
    };
  }

  /** Collects lines until a file is due. Resolves with null if the watch is closed. */
  async #collect(watch: Watch, initialAgeMs: number): Promise<PendingFile | null> {
    const { clock, tuning } = this.#options;
    let beganMs = clock.monotonicMs() - initialAgeMs;
    let lastChange = 0;
    let delivered = this.seenUpTo;
    for (let event = await watch.next(); event !== null; event = await watch.next()) {
      const to = watch.deliveredRevision;
      if (to > delivered) [delivered, this.advancedMs] = [to, clock.monotonicMs()];
      if (event.kind === 'changes') {
        for (const change of event.changes) this.#lines.change(change);
        lastChange = event.changes.at(-1)!.revision;
      }
      const { bytes } = this.#lines;
      if (bytes === 0) this.seenUpTo = Math.max(this.seenUpTo, to);
      const maxAgeMs = bytes === 0 ? tuning.quietMs : tuning.fileMs;
      const isDue = bytes >= tuning.fileBytes || clock.monotonicMs() - beganMs >= maxAgeMs;
      // Until the watch has reached the revision of the last change, more changes of that revision may follow.
      if (!isDue || to < lastChange) continue;
      if (to > this.checkpoint) return { from: this.checkpoint, to, packed: null };
      beganMs = clock.monotonicMs();
    }
    return null;
  }

  async #write(file: PendingFile): Promise<void> {
    const { target, compressor } = this.#options;
    if (file.packed === null) {
      file.packed = await compressor.gzip(this.#lines.view());
      // The target may be down for hours, so only the compressed lines stay in memory.
      this.#lines.reset();
      failpoint('backup-changes-due');
    }
    await target.write(changesName(file.from, file.to), file.packed);
    this.checkpoint = file.to;
    this.seenUpTo = Math.max(this.seenUpTo, file.to);
  }
}
