import { CairnError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import { bugPlanted } from '../../base/mutations.js';
import { REVISIONS_PER_MS } from '../../base/times.js';
import type { Engine } from '../../engine/engine.js';
import type { GroupHost } from '../../groups/group-host.js';
import type { Revision } from '../../lsm/row-key.js';
import type { Clock, Timer } from '../../ports/clock.js';
import type { Disk } from '../../ports/disk.js';
import type { BackupTuning } from './tuning.js';

export interface RetentionHoldOptions {
  readonly engine: Pick<Engine, 'keepFrom'>;
  readonly host: Pick<GroupHost, 'now'>;
  readonly disk: Pick<Disk, 'freeBytes'>;
  readonly dataDir: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tuning: BackupTuning;
  /** Whether there is a backup. */
  readonly isOn: () => boolean;
  /** As `BackupRun.neededFrom`, from the node that keeps the backup. */
  readonly copiedUpTo: () => Promise<Revision | null>;
}

/**
 * Keeps old versions on this node until they are in the backup. So nothing is lost when the place is away for
 * longer than the history window. The node must have kept everything since its start.
 */
export class RetentionHold {
  /** The disk has room for old versions. */
  hasRoom = true;
  readonly #options: RetentionHoldOptions;
  #copiedUpTo: Revision = 0;
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(options: RetentionHoldOptions) {
    this.#options = options;
  }

  start(): void {
    const { clock, tuning } = this.#options;
    void this.#look().then(() => {
      if (!this.#isClosed) this.#timer = clock.setTimer(tuning.historyLookMs, () => this.start());
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  /** To be called often: a backup that has just begun needs old versions before the next look. */
  keep(): void {
    const { engine, host, tuning, isOn } = this.#options;
    if (!isOn()) this.#copiedUpTo = 0;
    const isKept = isOn() && this.hasRoom && !bugPlanted('backup-history-let-go');
    engine.keepFrom(isKept ? Math.max(this.#copiedUpTo, host.now() - tuning.historyMs * REVISIONS_PER_MS) : Infinity);
  }

  async #look(): Promise<void> {
    const { disk, dataDir, logger, tuning, isOn, copiedUpTo } = this.#options;
    if (!isOn()) return;
    try {
      this.#copiedUpTo = (await copiedUpTo()) ?? this.#copiedUpTo;
    } catch (error) {
      // What was known before still holds.
      if (!(error instanceof CairnError)) throw error;
    }
    const freeBytes = await disk.freeBytes(dataDir).catch(() => Infinity);
    const hasRoom = freeBytes >= tuning.leastFreeBytes;
    if (!hasRoom && this.hasRoom) {
      logger.warn({ freeBytes }, 'old versions go before they are in the backup, because the disk is nearly full');
    }
    this.hasRoom = hasRoom;
    this.keep();
  }
}
