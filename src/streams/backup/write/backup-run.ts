// Point-in-time recovery needs a full backup and every change after it, without a gap. But the target, the node or a
// partition may fail at any moment. So a run stores no position of its own. Each *attempt* takes the lease on the
// target, lists the files there, and continues where they end.
//
// An attempt runs four tasks concurrently:
// - It copies changes into incremental files (change-copier.ts).
// - It renews the lease, and copies changed cluster settings (settings-copier.ts).
// - It deletes the files that retention no longer needs (retention.ts).
// - It takes a full backup when one is due, or when files are missing (full-backup-copier.ts, integrity.ts).
//
// When any task ends or fails, the other tasks are stopped, and the next attempt begins.

import { NO_STEPS, wallMsAt } from '../../../base/clock-steps.ts';
import { CairnError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import { revisionToMs, isoTime } from '../../../base/times.ts';
import { every } from '../../../replication/cluster/jobs.ts';
import { sleep } from '../../../ports/backoff.ts';
import { LEASE, listBackup, MARKER, type FullBackupRevisions } from '../format/names.ts';
import { checkOwner, claim, type Owner } from '../ownership.ts';
import { ChangeCopier, type CopierOptions } from './change-copier.ts';
import { FullBackupCopier } from './full-backup-copier.ts';
import { BackupIntegrity } from './integrity.ts';
import { continuationOf } from './interrupted-full-backup.ts';
import type { LeasedTarget } from './leased-target.ts';
import { prune, pruningMs, type Keep } from './retention.ts';
import { SettingsCopier, type Settings } from './settings-copier.ts';

export interface BackupRunOptions extends Omit<CopierOptions, 'onError'>, Owner {
  readonly keep: Keep;
  /** The time between two full backups. */
  readonly baseEveryMs: number;
  /** Returns the current cluster settings. */
  readonly settings: () => Settings;
  readonly logger: Logger;
  /** The lease on the target. The simulator passes null for a second writer that ignores the lease. */
  readonly lease: Pick<LeasedTarget, 'take' | 'keep' | 'isLost'> | null;
}

/** Nodes send this to each other, and the management API shows it. */
export interface BackupProgress {
  readonly state: 'starting' | 'copying' | 'following' | 'trouble';
  /** Everything up to this time can be restored; null until the first full backup is complete. */
  readonly restorableUntilMs: number | null;
  /** The number of keys that the running full backup has copied so far. */
  readonly copiedKeys: number;
  /** The last error, while the backup is failing. */
  readonly trouble: string | null;
}

const POLL_INTERVAL_MS = 1000;
const ERROR_SHOWN_MS = 10_000;

/** Keeps a backup up to date until it is stopped. */
export class BackupRun {
  readonly #options: BackupRunOptions & CopierOptions;
  readonly #settings: SettingsCopier;
  readonly #integrity: BackupIntegrity;
  readonly #startedMs: number;
  /** The full backup that is being copied. */
  #runningFull: FullBackupCopier | null = null;
  /** The nodes no longer have the changes after this revision. */
  #historyLostAfter = -1;
  #lastError: { readonly message: string; readonly atMs: number } | null = null;
  #isStopped = false;

  constructor(options: BackupRunOptions) {
    this.#options = { ...options, onError: (error) => this.#recordError(error) };
    this.#startedMs = options.clock.monotonicMs();
    this.#settings = new SettingsCopier(options.target, options.settings);
    this.#integrity = new BackupIntegrity(this.#options);
  }

  get progress(): BackupProgress {
    const trouble = this.#currentTrouble();
    const { changes, reach } = this.#integrity;
    const state = this.#runningFull !== null ? 'copying' : changes === null ? 'starting' : 'following';
    return {
      state: trouble === null ? state : 'trouble',
      restorableUntilMs: reach === null ? null : this.#wallMsAt(reach),
      copiedKeys: this.#runningFull?.count ?? 0,
      trouble,
    };
  }

  /** The backup needs no version that was replaced at or below this revision. Null until the target has been read. */
  get neededFrom(): number | null {
    const { changes } = this.#integrity;
    return changes === null ? null : Math.min(changes.checkpoint, this.#runningFull?.revisions.revision ?? Infinity);
  }

  /** Resolves after `stop`. Rejects with `backup_refused` if another cluster uses the target. */
  async run(): Promise<void> {
    const { clock, tuning } = this.#options;
    // A change of the settings is recorded with its revision even while the target does not respond.
    this.#settings.note();
    const settingsTimer = every(clock, POLL_INTERVAL_MS, () => this.#isStopped || this.#settings.note());
    try {
      while (!this.#isStopped) {
        await this.#attempt().catch((error: unknown) => {
          if (!(error instanceof Error) || (error as CairnError).code === 'backup_refused') throw error;
          this.#recordError(error);
          return sleep(clock, tuning.restartMs);
        });
      }
    } finally {
      settingsTimer.cancel();
    }
  }

  stop(): void {
    this.#isStopped = true;
    this.#integrity.changes?.loop.stop();
    this.#runningFull?.stop();
  }

  async #attempt(): Promise<void> {
    const { lease, clock, target, keep, tuning, onError } = this.#options;
    const { changes, dueFull, latest } = await this.#resume();
    let isOver = false;
    const mustEnd = (): boolean => isOver || this.#isStopped || lease?.isLost === true;
    // Retention is a task of its own, because a full backup may be waiting for room in the target.
    const removeOld = this.#atMostEvery(tuning.maintenanceMs, () =>
      prune(target, keep, pruningMs(revisionToMs(changes.seenUpTo), clock.wallMs()), mustEnd),
    );
    const rewriteDeleted = this.#atMostEvery(tuning.markerCheckMs, () => this.#rewriteDeleted(), clock.monotonicMs());
    const renewLeaseAndSettings = async (): Promise<void> => {
      await lease?.keep();
      await rewriteDeleted();
      await this.#settings.copy();
    };
    const tasks = [
      this.#followChanges(changes),
      this.#repeat(mustEnd, () => renewLeaseAndSettings().catch(onError)),
      this.#repeat(mustEnd, () => removeOld().catch(onError)),
      this.#copyFullBackups(changes, dueFull, latest, mustEnd),
    ];
    try {
      await Promise.race(tasks);
    } finally {
      isOver = true;
      changes.loop.stop();
      this.#runningFull?.stop();
      await Promise.allSettled(tasks);
    }
  }

  /**
   * Takes the lease, and finds where the files in the target end. `changes` continues from there. `dueFull` is the full
   * backup to copy now, or null if the changes continue a complete full backup. `latest` has the revisions of
   * whichever of these two full backups applies.
   */
  async #resume(): Promise<{ changes: ChangeCopier; dueFull: FullBackupCopier | null; latest: FullBackupRevisions }> {
    const { target, lease } = this.#options;
    const integrity = this.#integrity;
    const marker = await target.read(MARKER);
    // The target was emptied or is not mounted, so the status must not report a restorable time.
    if (marker === null) [integrity.changes, integrity.earlierReach] = [null, null];
    checkOwner(target, marker, this.#options);
    await lease?.take(() => this.#isStopped);
    const files = await listBackup(target);
    integrity.earlierReach = files.spans.at(-1)?.to ?? null;
    const resumed = continuationOf(files.fullBackups, files.changes, this.#historyLostAfter);
    // A gap in the changes needs a new full backup. The time before the gap can still be restored.
    // After a gap, `Infinity` prevents an interrupted full backup from being resumed.
    const dueFull = resumed?.whole
      ? null
      : await FullBackupCopier.begin(this.#options, resumed === null ? Infinity : 0);
    const latest = dueFull?.revisions ?? resumed!.whole!;
    integrity.fullRevision = dueFull === null ? latest.revision : null;
    integrity.changes = new ChangeCopier(this.#options, resumed === null ? latest.revision : resumed.from);
    return { changes: integrity.changes, dueFull, latest };
  }

  async #followChanges(changes: ChangeCopier): Promise<void> {
    try {
      await changes.loop.run();
    } catch (error) {
      if ((error as CairnError).code !== 'history_gone') throw error;
      this.#historyLostAfter = changes.checkpoint;
      const since = isoTime(this.#wallMsAt(changes.checkpoint));
      const text =
        `the backup is missing changes, because the nodes no longer have all changes since ${since}; ` +
        'a longer --history-window keeps changes for longer';
      throw new CairnError('history_gone', text, { cause: error });
    }
  }

  /** Copies `dueFull`, and then another full backup whenever one is due or the integrity check requests one. */
  async #copyFullBackups(
    changes: ChangeCopier,
    dueFull: FullBackupCopier | null,
    latest: FullBackupRevisions,
    mustEnd: () => boolean,
  ): Promise<void> {
    const { baseEveryMs, tuning } = this.#options;
    const check = this.#atMostEvery(tuning.maintenanceMs, async () => {
      const since = await this.#integrity.check(latest, mustEnd);
      if (since !== null) dueFull = await FullBackupCopier.begin(this.#options, since);
    });
    await this.#repeat(mustEnd, async () => {
      const isDue = revisionToMs(changes.seenUpTo) - revisionToMs(latest.revision) >= baseEveryMs;
      if (isDue) dueFull ??= await FullBackupCopier.begin(this.#options, 0);
      if (dueFull !== null && !mustEnd()) {
        latest = dueFull.revisions;
        await this.#copyFullBackup(dueFull);
        dueFull = null;
      }
      if (!mustEnd()) await check();
    }).finally(() => dueFull?.close());
  }

  async #copyFullBackup(full: FullBackupCopier): Promise<void> {
    const { logger, target, tuning, baseEveryMs } = this.#options;
    // The copy is not throttled if no usable full backup exists, because nothing new can be restored until it ends.
    const throttleMs = this.#integrity.fullRevision === null ? 0 : Math.min(tuning.throttleMs, baseEveryMs / 2);
    this.#runningFull = full;
    try {
      if (!(await full.run(throttleMs))) return;
      this.#integrity.fullRevision ??= full.revisions.revision;
      logger.info({ keys: full.count, place: target.address }, 'a new full backup is complete');
    } finally {
      this.#runningFull = null;
    }
  }

  /** A bucket's lifecycle rule may delete the marker and the settings file, which are otherwise written only once. */
  async #rewriteDeleted(): Promise<void> {
    // If the lease file is gone too, the mount may be missing, and a marker would land on the local disk.
    if ((await this.#options.target.read(LEASE)) === null) return;
    await claim(this.#options.target, this.#options);
    await this.#settings.keep();
  }

  async #repeat(mustEnd: () => boolean, work: () => Promise<void>): Promise<void> {
    while (!mustEnd()) {
      await work();
      await sleep(this.#options.clock, POLL_INTERVAL_MS);
    }
  }

  /** Returns a function that starts `work` at most once per interval. */
  #atMostEvery(intervalMs: number, work: () => Promise<unknown>, lastMs = -Infinity): () => Promise<void> {
    const { clock } = this.#options;
    return async () => {
      if (clock.monotonicMs() - lastMs < intervalMs) return;
      lastMs = clock.monotonicMs();
      await work();
    };
  }

  #wallMsAt(revision: number): number {
    return wallMsAt(this.#options.engine?.clockSteps ?? NO_STEPS, revision);
  }

  #recordError({ message }: Error): void {
    const { clock, logger, target } = this.#options;
    const isNew = message !== this.#lastError?.message;
    if (isNew) logger.warn({ reason: message, place: target.address }, 'the backup has failed, and will retry');
    this.#lastError = { message, atMs: clock.monotonicMs() };
  }

  /**
   * Returns a recent error, or else describes a stall. A stall needs its own report, because a hanging target rarely
   * causes an error, and a partition without a quorum never does.
   */
  #currentTrouble(): string | null {
    const { clock, tuning } = this.#options;
    const nowMs = clock.monotonicMs();
    if (this.#lastError !== null && nowMs - this.#lastError.atMs < ERROR_SHOWN_MS) return this.#lastError.message;
    const stalledMs = nowMs - (this.#integrity.changes?.advancedMs ?? this.#startedMs);
    if (stalledMs < tuning.stalledMs) return null;
    return `the backup has made no progress for ${Math.round(stalledMs / 1000)} s; its target or a partition is not responding`;
  }
}
