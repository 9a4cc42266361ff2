import { CairnError } from '../../../base/errors.ts';
import { REVISIONS_PER_MS } from '../../../base/times.ts';
import { readLastKey, type ReaderOptions } from '../format/file-reader.ts';
import {
  FULL_BACKUPS,
  earlierName,
  fullBackupsOf,
  partName,
  reachOf,
  type ChangesFile,
  type FullBackup,
} from '../format/names.ts';
import { readEarlier } from '../restore/restore-plan.ts';
import type { BackupTarget } from '../../../ports/backup-target.ts';

/** An older interrupted full backup is not resumed, because retention may delete its parts. */
const MAX_RESUME_AGE = 24 * 3_600_000 * REVISIONS_PER_MS;

/** Where an interrupted full backup resumes. */
export interface Interruption {
  /** The read timestamp of its first part. */
  readonly begun: number;
  /** The names of the parts that were already written. */
  readonly parts: readonly string[];
  readonly lastKey: Uint8Array;
}

/** Returns the newest incomplete full backup, if it began after the last complete full backup. */
export function interruptedOf(fullBackups: readonly FullBackup[]): FullBackup | null {
  const whole = fullBackups.findLast(({ isComplete }) => isComplete);
  const last = fullBackups.findLast(({ isComplete, parts }) => !isComplete && parts.length > 0);
  return last !== undefined && last.begun > (whole?.begun ?? 0) ? last : null;
}

/**
 * Returns where to resume, or null if a new full backup must begin. All changes after `since` must reach the target.
 */
export async function findInterruption(
  options: ReaderOptions & { readonly target: Pick<BackupTarget, 'list'> },
  now: number,
  since: number,
): Promise<Interruption | null> {
  const { target } = options;
  const full = interruptedOf(fullBackupsOf(await target.list(FULL_BACKUPS)));
  if (full === null || full.begun < since) return null;
  // A node whose read timestamp is older than the existing parts cannot resume the full backup.
  if (now <= full.revision || now - full.revision > MAX_RESUME_AGE) return null;
  try {
    const parts = await partsOf(full, options);
    const last = parts.at(-1);
    return last === undefined ? null : { begun: full.begun, parts, lastKey: await readLastKey(last, options) };
  } catch (error) {
    if (error instanceof CairnError && error.code === 'corruption') return null;
    throw error;
  }
}

/** Leaves out the parts of another node that has resumed the same full backup. */
async function partsOf(full: FullBackup, { target }: ReaderOptions): Promise<readonly string[]> {
  const parts = full.lists.includes(earlierName(full)) ? [...(await readEarlier(target, full))] : [];
  const written = new Set(full.parts.map(({ name }) => name));
  for (;;) {
    const next = partName(full, parts.length + 1);
    if (!written.has(next)) return parts;
    parts.push(next);
  }
}

/**
 * Returns the revision from which to copy changes, so that they continue a complete full backup, or else an interrupted
 * one. Returns null if a new full backup must begin. `lostAt` is a revision from which the nodes can no longer supply
 * changes.
 */
export function continuationOf(
  fullBackups: readonly FullBackup[],
  changes: readonly ChangesFile[],
  lostAt: number,
): { readonly from: number; readonly whole: FullBackup | null } | null {
  const whole = fullBackups.findLast(({ isComplete }) => isComplete) ?? null;
  if (whole !== null) {
    // The changes may not have reached the last full backup yet. The nodes keep them for a day.
    const before = fullBackups.findLast(({ isComplete, begun }) => isComplete && begun < whole.begun);
    const reach = before === undefined ? 0 : reachOf(changes, before.begun);
    const isKept = reach < whole.begun && reach > lostAt && whole.begun - reach < MAX_RESUME_AGE;
    const from = isKept ? reach : reachOf(changes, whole.begun);
    if (from > lostAt) return { from, whole };
  }
  const interrupted = interruptedOf(fullBackups);
  const from = interrupted === null ? -1 : reachOf(changes, interrupted.begun);
  return from > lostAt ? { from, whole: null } : null;
}
