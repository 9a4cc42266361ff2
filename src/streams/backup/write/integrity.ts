// Files in a backup target get deleted or damaged, by people, by rules of a bucket and by disks.
// `backup status` must not promise a point in time that `restore` would then refuse. So the run
// checks the files now and then, takes the promise back, and repairs the backup with a new full
// backup.
import { CairnError } from '../../../base/errors.js';
import { sleep } from '../../../ports/backoff.js';
import { listBackup, type FullBackupRevisions } from '../format/names.js';
import { planRestore } from '../restore/restore-plan.js';
import type { CopierOptions, ChangeCopier } from './change-copier.js';
import { mergeChanges } from './merged-changes.js';

/** Knows up to which revision the backup can be restored, and checks the files against that. */
export class Integrity {
  /** Writes the incremental files. Null until the run has read the target. */
  changes: ChangeCopier | null = null;
  /** The revision of the complete full backup that `changes` follows. Null while none does. */
  fullRevision: number | null = null;
  /** What can be restored until `changes` has reached `fullRevision`. Null for nothing. */
  earlierReach: number | null = null;
  readonly #options: CopierOptions & { readonly baseEveryMs: number };
  /** When a full backup last began because the one before lacked parts. */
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
    throw new CairnError('unavailable', `${target.address}: files of the backup were deleted`);
  }

  async #checkChanges(last: FullBackupRevisions, mustEnd: () => boolean): Promise<number | null> {
    const { onError } = this.#options;
    const damage = await mergeChanges(this.#options, this.changes!.seenUpTo, mustEnd).catch(onError);
    if (damage) onError(damage.error);
    if (!damage || damage.file.to <= last.begun) return null;
    [this.fullRevision, this.earlierReach] = [null, damage.file.from];
    return damage.file.to;
  }

  /** Looks for a missing part of the last full backup that no earlier one can replace. */
  async #checkParts(): Promise<number | null> {
    const { clock, tuning, baseEveryMs, onError } = this.#options;
    if ((await this.#missingPart()) === null) return null;
    await sleep(clock, tuning.recheckMs);
    const damage = await this.#missingPart();
    if (damage === null) return null;
    onError(damage);
    [this.fullRevision, this.earlierReach] = [null, null];
    // A target that loses the same part of each full backup must not be filled with them.
    if (clock.monotonicMs() - this.#replacedMs < baseEveryMs) return null;
    this.#replacedMs = clock.monotonicMs();
    return 0;
  }

  /** Resolves with null even if the target does not respond. */
  async #missingPart(): Promise<CairnError | null> {
    try {
      if (this.reach !== null) await planRestore(this.#options.target, this.reach);
    } catch (error) {
      if (error instanceof CairnError && error.code === 'corruption') return error;
    }
    return null;
  }
}
