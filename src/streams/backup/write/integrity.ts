// Operators, lifecycle rules and failing disks can delete or damage the files in a backup target. `backup status` must
// not report a point in time that `restore` would then reject. So the run checks the files periodically. After damage,
// it lowers the restorable time, and repairs the backup with a new full backup.
import { CairnError } from '../../../base/errors.ts';
import { sleep } from '../../../ports/backoff.ts';
import { listBackup, type FullBackupRevisions } from '../format/names.ts';
import { planRestore } from '../restore/restore-plan.ts';
import type { CopierOptions, ChangeCopier } from './change-copier.ts';
import { mergeChanges } from './merged-changes.ts';

/** Tracks the newest restorable revision, and checks that the files for that revision exist. */
export class BackupIntegrity {
  /** Writes the incremental files. Null until the run has read the target. */
  changes: ChangeCopier | null = null;
  /** The revision of the complete full backup that the incremental files continue, or null if there is none. */
  fullRevision: number | null = null;
  /** The newest restorable revision while `changes` has not reached `fullRevision`. Null if nothing can be restored. */
  earlierReach: number | null = null;
  readonly #options: CopierOptions & { readonly baseEveryMs: number };
  /** When a full backup was last started to replace a full backup with missing parts. */
  #replacedMs = -Infinity;

  constructor(options: CopierOptions & { readonly baseEveryMs: number }) {
    this.#options = options;
  }

  /**
   * Everything up to this revision can be restored; null for nothing. It is the end of the last
   * uploaded file, not the position of the watch, so that `status` agrees with `restore`.
   */
  get reach(): number | null {
    const checkpoint = this.changes?.checkpoint ?? -Infinity;
    return checkpoint >= (this.fullRevision ?? Infinity) ? checkpoint : this.earlierReach;
  }

  /**
   * Merges old incremental files, and looks for damage. Resolves with null if no full backup is
   * needed, and otherwise with the `since` of `FullBackupCopier.begin`. Rejects if files were
   * deleted: the run must then read the target again.
   */
  async check(last: FullBackupRevisions, mustEnd: () => boolean): Promise<number | null> {
    const since = (await this.#checkChanges(last, mustEnd)) ?? (await this.#checkParts());
    const { target, onError } = this.#options;
    const reach = this.reach ?? 0;
    const files = await listBackup(target).catch(onError);
    if (!files || (files.spans.at(-1)?.to ?? 0) >= reach) return since;
    throw new CairnError(
      'unavailable',
      `${target.address}: files of the backup were deleted, so its latest changes cannot be restored`,
    );
  }

  async #checkChanges(last: FullBackupRevisions, mustEnd: () => boolean): Promise<number | null> {
    const { onError } = this.#options;
    const damage = await mergeChanges(this.#options, this.changes!.seenUpTo, mustEnd).catch(onError);
    if (damage) onError(damage.error);
    if (!damage || damage.file.to <= last.begun) return null;
    [this.fullRevision, this.earlierReach] = [null, damage.file.from];
    return damage.file.to;
  }

  /** Checks whether a missing part of a full backup prevents a restore. Resolves with the same result as `check`. */
  async #checkParts(): Promise<number | null> {
    const { clock, tuning, baseEveryMs, onError } = this.#options;
    if ((await this.#missingPart()) === null) return null;
    await sleep(clock, tuning.recheckMs);
    const damage = await this.#missingPart();
    if (damage === null) return null;
    onError(damage);
    [this.fullRevision, this.earlierReach] = [null, null];
    // Replacements are rate-limited, or a target that keeps losing parts would fill up with full backups.
    if (clock.monotonicMs() - this.#replacedMs < baseEveryMs) return null;
    this.#replacedMs = clock.monotonicMs();
    return 0;
  }

  /** Resolves with the error for a missing part, or with null. An unreachable target does not count as damage. */
  async #missingPart(): Promise<CairnError | null> {
    try {
      if (this.reach !== null) await planRestore(this.#options.target, this.reach);
    } catch (error) {
      if (error instanceof CairnError && error.code === 'corruption') return error;
    }
    return null;
  }
}
