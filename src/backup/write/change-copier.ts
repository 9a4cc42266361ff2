import { CairnError } from '../../base/errors.js';
import { bugPlanted } from '../../base/mutations.js';
import { failpoint } from '../../base/failpoints.js';
import { revisionAtMs } from '../../base/times.js';
import type { BackupTarget, Compressor } from '../../ports/backup-target.js';
import { sleep } from '../../ports/backoff.js';
import type { Clock } from '../../ports/clock.js';
import type { Executor } from '../../ports/executor.js';
import type { NodeService } from '../../service/node-service.js';
import type { Service } from '../../service/service.js';
import type { Watch } from '../../watch/watch.js';
import type { BackupJobs } from './copy-job.js';
import { LineWriter } from '../format/line-writer.js';
import { changesName } from '../format/names.js';
import type { BackupTuning } from './tuning.js';

/** What a backup reads from. */
export type CopiedService = Pick<Service, 'openWatch' | 'openScan'> & Pick<NodeService, 'openTables'>;

export interface CopierOptions {
  readonly place: BackupTarget;
  readonly compressor: Compressor;
  readonly service: CopiedService;
  readonly executor: Executor<BackupJobs>;
  readonly clock: Clock;
  readonly tuning: BackupTuning;
  /** Whether this node can keep old versions for a base. */
  readonly hasRoom: () => boolean;
  /** A file could not be written. It is tried again. */
  readonly onTrouble: (error: Error) => void;
}

/** Behind a failure the first file comes so much sooner, as its changes have waited already. */
const WAITED_SHARE = 0.8;
/** Of lines. New memory for each file would cost the main thread a millisecond for each MB. */
const KEPT_BYTES = 8 << 20;
const EVERYTHING = [{ startKey: new Uint8Array(0), endKey: null }];

/** Copies what changes, in files of some seconds. */
export class ChangeCopier {
  /** All changes up to this revision are in the backup. */
  copiedUpTo: number;
  /** Everything up to here is, too: there was nothing to copy behind `copiedUpTo`. */
  seenUpTo: number;
  /** When it has last read further. */
  advancedMs: number;
  readonly #options: CopierOptions;
  readonly #lines = new LineWriter(KEPT_BYTES);
  #watch: Watch | null = null;
  #isStopped = false;

  constructor(options: CopierOptions, from: number) {
    this.#options = options;
    this.copiedUpTo = this.seenUpTo = from;
    this.advancedMs = options.clock.monotonicMs();
  }

  /** Copies until `stop`. Rejects with `history_gone` if changes are missing: a new base is needed. */
  async run(): Promise<void> {
    while (!this.#isStopped) {
      try {
        await this.#follow();
      } catch (error) {
        if (!(error instanceof CairnError) || error.code === 'history_gone') throw error;
        this.#options.onTrouble(error);
        await sleep(this.#options.clock, this.#options.tuning.pauseMs);
      } finally {
        this.#watch?.close();
        this.#watch = null;
      }
    }
  }

  async #follow(): Promise<void> {
    const { service, clock, tuning } = this.#options;
    const watch = await service.openWatch({
      ranges: EVERYTHING,
      since: bugPlanted('backup-watch-begins-late') ? 0 : this.copiedUpTo,
      withState: false,
      withPrevious: false,
      isBulk: true,
    });
    this.#watch = watch;
    this.#lines.reset();
    let fileMs = clock.monotonicMs() - WAITED_SHARE * tuning.fileMs;
    let last = 0;
    let told = this.seenUpTo;
    while (!this.#isStopped) {
      const news = await watch.next();
      if (news === null) return;
      if (watch.told > told) [told, this.advancedMs] = [watch.told, clock.monotonicMs()];
      if (news.kind === 'changes') {
        for (const change of news.changes) this.#lines.change(change);
        last = news.changes.at(-1)!.revision;
      }
      const ageMs = clock.monotonicMs() - fileMs;
      const isEmpty = this.#lines.lines === 0;
      if (isEmpty) this.seenUpTo = Math.max(this.seenUpTo, watch.told);
      const isDue = this.#lines.bytes >= tuning.fileBytes || ageMs >= (isEmpty ? tuning.quietMs : tuning.fileMs);
      // More lines of the last revision may follow.
      const isWhole = watch.told >= last || bugPlanted('backup-revision-torn');
      if (!isDue || !isWhole) continue;
      await this.#write(watch.told);
      fileMs = clock.monotonicMs();
    }
  }

  /** `to`: all lines up to this revision are there, and none above it. */
  async #write(to: number): Promise<void> {
    const { place, compressor, clock, tuning } = this.#options;
    if (bugPlanted('backup-end-by-clock')) to = Math.max(to, revisionAtMs(clock.wallMs()));
    if (to <= this.copiedUpTo) return;
    const packed = await compressor.gzip(this.#lines.view());
    this.#lines.reset();
    const from = bugPlanted('backup-gap-between-files') ? this.copiedUpTo + 1 : this.copiedUpTo;
    const name = changesName(from, to);
    failpoint('backup-changes-due');
    while (!this.#isStopped) {
      try {
        await place.write(name, packed);
        this.copiedUpTo = to;
        this.seenUpTo = Math.max(this.seenUpTo, to);
        return;
      } catch (error) {
        this.#options.onTrouble(error as Error);
        if (bugPlanted('backup-failed-write-forgotten')) {
          this.copiedUpTo = to;
          return;
        }
        await sleep(clock, tuning.pauseMs);
      }
    }
  }

  stop(): void {
    this.#isStopped = true;
    this.#watch?.close();
  }
}
