import { CairnError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import { bugPlanted } from '../../base/mutations.js';
import { revisionToMs } from '../../base/times.js';
import type { BackupTarget } from '../../ports/backup-target.js';
import { sleep } from '../../ports/backoff.js';
import type { ConsumerRun } from '../../watch/consumer-run.js';
import { FullBackupCopier } from './full-backup-copier.js';
import { copyChanges, type CopierOptions } from './change-copier.js';
import { continuationOf } from './interrupted-full-backup.js';
import { outdated, restorable, type Keep } from './retention.js';
import type { LeasedTarget } from './leased-target.js';
import { mergeChanges } from './merged-changes.js';
import {
  BASES,
  fullBackupsOf,
  CHANGES,
  changesOf,
  LEASE,
  MARKER,
  type FullBackup,
  type FullBackupRevisions,
} from '../format/names.js';
import { ownerIn, planRestore } from '../restore/restore-plan.js';
import { SettingsCopier, type Settings } from './settings-copier.js';

/** Whose backup it is. */
interface Owner {
  readonly clusterId: string;
  /** As in BackupPlan. */
  readonly id: string;
}

export interface BackupRunOptions extends Omit<CopierOptions, 'onTrouble'>, Owner {
  readonly keep: Keep;
  /** The time between two bases. */
  readonly baseEveryMs: number;
  /** As they are now. */
  readonly settings: () => Settings;
  readonly logger: Logger;
  /** Of the place. Null for one that anybody may write to. */
  readonly lease: Pick<LeasedTarget, 'take' | 'keep' | 'isLost'> | null;
}

export interface BackupProgress {
  readonly state: 'starting' | 'copying' | 'following' | 'trouble';
  /** Everything up to this time can be restored; null before the first base is whole. */
  readonly restorableUntilMs: number | null;
  /** Keys of the base that is being copied. */
  readonly copiedKeys: number;
  /** Null while all goes well. */
  readonly trouble: string | null;
}

const POLL_INTERVAL_MS = 1000;
const TROUBLE_SHOWN_MS = 10_000;

/** Keeps a backup up to date until it is stopped. Another node may do the same at the same time. */
export class BackupRun {
  readonly #options: BackupRunOptions;
  readonly #settings: SettingsCopier;
  readonly #startedMs: number;
  #changes: ConsumerRun | null = null;
  #base: FullBackupCopier | null = null;
  /** The changes follow on a whole base. Otherwise a new one is on its way. */
  #hasBase = false;
  /** Of that base. With fewer changes it can't be restored, if it was interrupted. */
  #baseRevision = 0;
  /** When a base began because the one before lacked files. */
  #replacedMs = -Infinity;
  /** What could be restored before this run, as a revision; null for nothing. */
  #reachBefore: number | null = null;
  /** The nodes no longer have the changes behind this revision. */
  #lostAt = -1;
  #trouble: string | null = null;
  #troubleMs = -Infinity;
  #isStopped = false;

  constructor(options: BackupRunOptions) {
    this.#options = options;
    this.#startedMs = options.clock.monotonicMs();
    this.#settings = new SettingsCopier(options.place, options.settings);
  }

  get progress(): BackupProgress {
    const trouble = this.#shownTrouble();
    const [changes, reach] = [this.#changes, this.#reach];
    return {
      state:
        trouble !== null ? 'trouble' : this.#base !== null ? 'copying' : changes === null ? 'starting' : 'following',
      restorableUntilMs: reach === null ? null : revisionToMs(reach),
      copiedKeys: this.#base?.count ?? 0,
      trouble,
    };
  }

  /** A place that hangs gives an error only now and then, and a partition without a majority gives none. */
  #shownTrouble(): string | null {
    const { clock, tuning } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#troubleMs < TROUBLE_SHOWN_MS) return this.#trouble;
    const stalledMs = nowMs - (this.#changes?.advancedMs ?? this.#startedMs);
    if (stalledMs < tuning.stalledMs) return null;
    return `the backup has stood still for ${Math.round(stalledMs / 1000)} s; its place or a partition does not answer`;
  }

  /** Everything up to this revision can be restored; null for nothing. */
  get #reach(): number | null {
    const changes = this.#changes;
    // As the files say it, and so `restore`: behind it nothing may have changed.
    const isReached = changes !== null && this.#hasBase && changes.checkpoint >= this.#baseRevision;
    return isReached ? changes.checkpoint : this.#reachBefore;
  }

  /** The backup needs no versions that were replaced at or below this revision; null if that is not known. */
  get neededFrom(): number | null {
    return this.#changes === null ? null : Math.min(this.#changes.checkpoint, this.#base?.revision ?? Infinity);
  }

  /** To be called every second, also while the place does not answer. */
  noteSettings(): void {
    this.#settings.note();
  }

  /** Rejects with `backup_refused` if the place belongs to another cluster. */
  async run(): Promise<void> {
    while (!this.#isStopped) {
      try {
        await this.#keepUp();
      } catch (error) {
        if (!(error instanceof Error) || (error instanceof CairnError && error.code === 'backup_refused')) throw error;
        this.#onTrouble(error);
        await sleep(this.#options.clock, this.#options.tuning.againMs);
      }
    }
  }

  stop(): void {
    this.#isStopped = true;
    this.#changes?.stop();
    this.#base?.stop();
  }

  readonly #onTrouble = (error: Error): void => {
    this.#troubleMs = this.#options.clock.monotonicMs();
    if (this.#trouble === error.message) return;
    this.#trouble = error.message;
    this.#options.logger.warn({ reason: error.message, place: this.#options.place.address }, 'the backup has trouble');
  };

  /** Until it is stopped, or changes are missing. */
  async #keepUp(): Promise<void> {
    const { place, lease, clock, baseEveryMs, tuning } = this.#options;
    const marker = await place.read(MARKER);
    // The place was emptied or is not mounted, so nobody knows what can be restored.
    if (marker === null) [this.#changes, this.#reachBefore] = [null, null];
    checkOwner(place, marker, this.#options);
    await lease?.take(() => this.#isStopped);
    const [bases, files] = [fullBackupsOf(await place.list(BASES)), changesOf(await place.list(CHANGES))];
    this.#reachBefore = restorable(bases, files).at(-1)?.to ?? null;
    const rest = continuationOf(bases, files, this.#lostAt);
    const copier: CopierOptions = { ...this.#options, onTrouble: this.#onTrouble };
    // Behind a gap, what came before it can still be restored, and so can what comes behind a new base.
    let base =
      rest === null || rest.whole === null ? await FullBackupCopier.begin(copier, rest === null ? Infinity : 0) : null;
    this.#hasBase = base === null || (this.#reachBefore !== null && bugPlanted('backup-gap-unsaid'));
    let last: FullBackupRevisions = base?.instants ?? rest!.whole!;
    this.#baseRevision = last.revision;
    const ownPosition = bugPlanted('backup-leader-own-position') ? this.#options.settings().revision : null;
    const from = rest === null ? last.revision : (ownPosition ?? rest.from);
    const changes = (this.#changes = copyChanges(copier, from));
    const nowMs = (): number => revisionToMs(changes.seenUpTo);
    let failure: Error | null = null;
    const following = changes.run().catch((error: Error) => {
      failure = error;
      this.#base?.stop();
    });
    let isOver = false;
    const mustEnd = (): boolean => isOver || this.#isStopped || failure !== null || lease?.isLost === true;
    const settings = this.#followSettings(mustEnd);
    const removing = this.#removeOld(nowMs, mustEnd);
    let tidiedMs = -Infinity;
    try {
      while (!mustEnd()) {
        if (nowMs() - revisionToMs(last.revision) >= baseEveryMs) base ??= await FullBackupCopier.begin(copier, 0);
        if (mustEnd()) break;
        if (base !== null) {
          last = base.instants;
          await this.#copyBase(base);
          base = null;
        }
        if (clock.monotonicMs() - tidiedMs >= tuning.tidyMs) {
          tidiedMs = clock.monotonicMs();
          const damage = await mergeChanges(this.#options, changes.seenUpTo, mustEnd).catch(this.#onTrouble);
          if (damage) this.#onTrouble(damage.error);
          if (damage && damage.file.to > last.begun) {
            // Nothing behind it can be restored without a new base.
            [this.#hasBase, this.#reachBefore] = [false, damage.file.from];
            base = await FullBackupCopier.begin(copier, damage.file.to);
          }
          if (base === null && (await this.#lacksParts())) {
            [this.#hasBase, this.#reachBefore] = [false, null];
            // A place that loses the same file of each base must not be filled with them.
            if (clock.monotonicMs() - this.#replacedMs >= baseEveryMs) {
              base = await FullBackupCopier.begin(copier, 0);
              this.#replacedMs = clock.monotonicMs();
            }
          }
          if (await this.#lacksFiles()) {
            throw new CairnError('unavailable', `${place.address}: files of the backup were deleted`);
          }
        }
        await sleep(clock, POLL_INTERVAL_MS);
      }
    } finally {
      isOver = true;
      base?.close();
      changes.stop();
      await Promise.all([following, settings, removing]);
    }
    if (failure === null) return;
    if ((failure as CairnError).code !== 'history_gone') throw failure as Error;
    this.#lostAt = changes.checkpoint;
    const since = new Date(revisionToMs(changes.checkpoint)).toISOString();
    const text = `the nodes no longer have all changes since ${since}; see --history-window`;
    throw new CairnError('history_gone', text, { cause: failure });
  }

  async #copyBase(base: FullBackupCopier): Promise<void> {
    const { logger, place, tuning, baseEveryMs } = this.#options;
    // Without an earlier base nothing new can be restored, so then speed counts most.
    const gentleMs = this.#hasBase ? Math.min(tuning.gentleMs, baseEveryMs / 2) : 0;
    this.#base = base;
    try {
      if (!(await base.run(gentleMs))) return;
      // Otherwise the changes follow on an earlier base too.
      if (!this.#hasBase) this.#baseRevision = base.revision;
      this.#hasBase = true;
      logger.info({ keys: base.count, place: place.address }, 'a new base of the backup is whole');
    } finally {
      this.#base = null;
    }
  }

  /** Also while a base is copied: if the place is full, that waits until old files have gone. */
  async #removeOld(nowMs: () => number, mustEnd: () => boolean): Promise<void> {
    const { place, keep, clock, tuning } = this.#options;
    let lookedMs = -Infinity;
    while (!mustEnd()) {
      if (clock.monotonicMs() - lookedMs >= tuning.tidyMs) {
        lookedMs = clock.monotonicMs();
        // Some places let nobody delete files for a while.
        await prune(place, keep, pruningMs(nowMs(), clock.wallMs()), mustEnd).catch(this.#onTrouble);
      }
      await sleep(clock, POLL_INTERVAL_MS);
    }
  }

  /** Whether somebody has deleted files that are needed. The run must begin again, with a new base if need be. */
  async #lacksFiles(): Promise<boolean> {
    const { place } = this.#options;
    const reach = this.#reach ?? 0;
    try {
      const [bases, changes] = [fullBackupsOf(await place.list(BASES)), changesOf(await place.list(CHANGES))];
      return (restorable(bases, changes).at(-1)?.to ?? 0) < reach;
    } catch (error) {
      this.#onTrouble(error as Error);
      return false;
    }
  }

  /** Whether somebody has deleted a part of the last base, and an earlier one can't replace it. */
  async #lacksParts(): Promise<boolean> {
    const { clock, tuning } = this.#options;
    if ((await this.#damageOfBase()) === null) return false;
    await sleep(clock, tuning.doubtMs);
    const damage = await this.#damageOfBase();
    if (damage !== null) this.#onTrouble(damage);
    return damage !== null;
  }

  /** Null also if the place does not answer. */
  async #damageOfBase(): Promise<CairnError | null> {
    const reach = this.#reach;
    if (reach === null) return null;
    try {
      await planRestore(this.#options.place, reach);
    } catch (error) {
      if (error instanceof CairnError && error.code === 'corruption') return error;
    }
    return null;
  }

  async #followSettings(mustEnd: () => boolean): Promise<void> {
    const { place, lease, clock, tuning } = this.#options;
    let lookedMs = clock.monotonicMs();
    while (!mustEnd()) {
      try {
        await lease?.keep();
        if (clock.monotonicMs() - lookedMs >= tuning.onceMs) {
          lookedMs = clock.monotonicMs();
          // Without the lease it may be another folder, as a mount is missing.
          if ((await place.read(LEASE)) !== null) await this.#keepWrittenOnce();
        }
        await this.#settings.copy();
      } catch (error) {
        this.#onTrouble(error as Error);
      }
      await sleep(clock, POLL_INTERVAL_MS);
    }
    if (lease?.isLost === true) this.#base?.stop();
  }

  /** Writes again what is missing: a bucket may have a rule that deletes old files. */
  async #keepWrittenOnce(): Promise<void> {
    await claim(this.#options.place, this.#options);
    await this.#settings.keep();
  }
}

/** Begins a backup. Throws `backup_refused` if the place has that of another cluster. */
export async function claim(place: BackupTarget, { clusterId, id }: Owner): Promise<void> {
  const marker = Buffer.from(JSON.stringify({ version: 1, clusterId, id }));
  if (!(await place.create(MARKER, marker))) checkOwner(place, await place.read(MARKER), { clusterId, id });
}

/** Only one cluster writes to a place. */
function checkOwner(place: BackupTarget, marker: Uint8Array | null, { clusterId, id }: Owner): void {
  // Otherwise a node whose mount is missing would begin a backup on its own disk.
  if (marker === null) {
    const advice = 'mount the place again, or begin a new backup there with `cairn backup start`';
    throw new CairnError('unavailable', `${place.address}: expected ${MARKER}, found none; ${advice}`);
  }
  const owner = ownerIn(marker);
  if (owner.id === id && owner.clusterId === clusterId) return;
  const whose = owner.clusterId === clusterId ? 'another cluster with the same nodes' : `cluster ${owner.clusterId}`;
  const text = `${place.address} has the backup of ${whose}; choose another folder or prefix`;
  throw new CairnError('backup_refused', text);
}

/**
 * The time from which to count back what is kept: the earlier one of the newest time in the backup and that of the
 * clock here. If either is a day ahead, all that should be kept would be too old.
 */
export function pruningMs(newestMs: number, wallMs: number): number {
  return bugPlanted('backup-pruned-by-wall-clock') ? wallMs : Math.min(newestMs, wallMs);
}

/** Removes what is too old. Returns how many files. */
export async function prune(
  place: BackupTarget,
  keep: Keep,
  nowMs: number,
  mustEnd: () => boolean = () => false,
): Promise<number> {
  const { names } = await oldFiles(place, keep, nowMs);
  for (const name of names) {
    if (mustEnd()) break;
    await place.remove(name);
  }
  return names.length;
}

/** What `prune` removes, in its order. */
export async function oldFiles(
  place: BackupTarget,
  keep: Keep,
  nowMs: number,
): Promise<{ readonly names: readonly string[]; readonly bytes: number }> {
  const [bases, changes] = [fullBackupsOf(await place.list(BASES)), changesOf(await place.list(CHANGES))];
  const old = outdated(bases, changes, keep, nowMs);
  const files = [...old.bases.flatMap(({ parts }) => parts), ...old.changes];
  return {
    names: [...old.bases.flatMap(namesOf), ...old.changes.map(({ name }) => name)],
    bytes: files.reduce((sum, { bytes }) => sum + bytes, 0),
  };
}

/** The file that makes the base whole goes first. */
function namesOf({ parts, lists }: FullBackup): string[] {
  return [...lists, ...parts.map(({ name }) => name)];
}
