import { NO_STEPS, readTimestampAtTime, wallMsAt, type ClockSteps } from '../../../base/clock-steps.ts';
import { CairnError, CorruptionError } from '../../../base/errors.ts';
import { isoTime, revisionAtMs, revisionToMs } from '../../../base/times.ts';
import type { BackupFile, BackupTarget } from '../../../ports/backup-target.ts';
import { jsonOf, missing, readBackupFile } from '../format/file-reader.ts';
import {
  earlierName,
  listBackup,
  partName,
  reachOf,
  completeName,
  type ChangesFile,
  type FullBackup,
  type FullBackupRevisions,
  type Restorable,
} from '../format/names.ts';

/** A revision or a time. A time includes all changes of its millisecond, because listings truncate times. */
export type RestoreTarget = number | 'newest' | { readonly timeMs: number };

/** The files that have the state at one revision. */
export interface RestorePlan {
  /** The state to restore is that after all changes up to this revision. */
  readonly revision: number;
  /** The full backup contains all changes up to this revision. */
  readonly fullRevision: number;
  /** The number of keys in the full backup, without those of the first `uncounted` parts. */
  readonly fullCount: number;
  readonly uncounted: number;
  readonly parts: readonly BackupFile[];
  /** These files contain every change in (fullRevision, revision]. They may overlap. */
  readonly changes: readonly ChangesFile[];
}

/**
 * Chooses the newest full backup at or below `when`, and the changes from there on. Throws
 * `history_gone` if the backup does not have the revision, or if its newest changes lie behind a gap.
 * Throws `corruption` for a missing file of the full backup.
 */
export async function planRestore(
  target: BackupTarget,
  when: RestoreTarget,
  clockSteps: ClockSteps = NO_STEPS,
): Promise<RestorePlan> {
  const { fullBackups, changes, spans } = await listUpTo(target, when, clockSteps);
  const revision = revisionOf(when, spans, clockSteps);
  if (revision === undefined || !spans.some(({ from, to }) => from <= revision && revision <= to)) {
    throw notCovered(revision, spans, clockSteps);
  }
  const possible = fullBackups.filter((full) => full.isComplete && full.revision <= revision).reverse();
  let problem: CairnError | null = null;
  for (const full of possible) {
    // A resumed full backup can end after another and begin before it, so the next one may be behind the gap.
    if (reachOf(changes, full.begun) < revision) continue;
    try {
      return await planFrom(target, full, changes, revision);
    } catch (error) {
      // An earlier full backup with the changes after it can restore the same state.
      if (!(error instanceof CairnError) || error.code !== 'corruption') throw error;
      problem ??= error;
    }
  }
  throw problem ?? notCovered(revision, spans, clockSteps);
}

/** Lists the backup. Throws `history_gone` if `when` lies behind a gap that no later full backup closes. */
async function listUpTo(
  target: BackupTarget,
  when: RestoreTarget,
  clockSteps: ClockSteps,
): ReturnType<typeof listBackup> {
  const first = await listBackup(target);
  const newest = first.changes.reduce((highest, { to }) => Math.max(highest, to), 0);
  const wanted = when === 'newest' ? newest : Math.min(newest, revisionOf(when, first.spans, clockSteps)!);
  const isReached = ({ spans }: typeof first): boolean => (spans.at(-1)?.to ?? Infinity) >= wanted;
  if (isReached(first)) return first;
  // A listing is not atomic, so it can miss a file that a running backup has just written, and show the next file.
  const second = await listBackup(target);
  if (isReached(second)) return second;
  const last = second.spans.at(-1)!.to;
  const [lastTime, newestTime] = [last, newest].map((at) => isoTime(wallMsAt(clockSteps, at)));
  throw new CairnError(
    'history_gone',
    `the backup has changes up to ${newestTime}, but some are missing, so the last time that can be restored is ` +
      `${lastTime}. Put the missing incremental files back, or wait for the next full backup if the cluster still ` +
      `runs. To do without the later changes, pass --to ${last}`,
  );
}

/** Returns undefined if nothing can be restored. */
function revisionOf(when: RestoreTarget, spans: readonly Restorable[], clockSteps: ClockSteps): number | undefined {
  if (when === 'newest') return spans.at(-1)?.to;
  if (typeof when === 'number') return when;
  const last = readTimestampAtTime(clockSteps, when.timeMs);
  const first = revisionAtMs(revisionToMs(last));
  const span = spans.findLast(({ from, to }) => from <= last && to >= first);
  return span === undefined ? first : Math.min(span.to, last);
}

async function planFrom(
  target: BackupTarget,
  full: FullBackup,
  changes: readonly ChangesFile[],
  revision: number,
): Promise<RestorePlan> {
  const whole = completeName(full);
  const { parts, count } = jsonOf(await readBackupFile(whole, { target }), whole);
  if (typeof parts !== 'number' || typeof count !== 'number') {
    throw new CorruptionError(whole, 'numbers in "parts" and "count"', `${String(parts)} and ${String(count)}`);
  }
  const earlier = full.begun === full.revision ? [] : await readEarlier(target, full);
  const own = Array.from({ length: parts - earlier.length }, (_, i) => partName(full, earlier.length + i + 1));
  return {
    revision,
    fullRevision: full.begun,
    fullCount: count,
    uncounted: earlier.length,
    parts: [...earlier, ...own].map((name) => full.parts.find((part) => part.name === name) ?? missing(name)),
    changes: covering(changes, full.begun, revision),
  };
}

/** The names of the parts that an interrupted full backup had when it resumed. Throws `corruption`. */
export async function readEarlier(
  target: Pick<BackupTarget, 'read'>,
  full: FullBackupRevisions,
): Promise<readonly string[]> {
  const name = earlierName(full);
  const { parts } = jsonOf(await readBackupFile(name, { target }), name);
  if (Array.isArray(parts) && parts.every((part) => typeof part === 'string')) return parts;
  throw new CorruptionError(name, 'names in "parts"', JSON.stringify(parts)?.slice(0, 100) ?? 'nothing');
}

function notCovered(revision: number | undefined, spans: readonly Restorable[], clockSteps: ClockSteps): CairnError {
  if (revision === undefined) {
    return new CairnError(
      'history_gone',
      'nothing can be restored yet: the backup has not completed a full copy of the data',
    );
  }
  const timeOf = (at: number): string => isoTime(wallMsAt(clockSteps, at));
  const known = spans.map(({ from, to }) => (from === to ? timeOf(from) : `${timeOf(from)} to ${timeOf(to)}`));
  const problem = `the backup can restore only these times (${known.join(', ') || 'it has none yet'})`;
  const isNew = revision > (spans.at(-1)?.to ?? Infinity);
  const advice = isNew ? '; that time is not backed up yet: try again in a minute, or name one of these times' : '';
  return new CairnError('history_gone', `${problem}, not ${timeOf(revision)}, revision ${revision}${advice}`);
}

/** Chooses the fewest files that cover (from, to]. Files overlap after a merge, or if there were two writers. */
function covering(changes: readonly ChangesFile[], from: number, to: number): ChangesFile[] {
  const chosen: ChangesFile[] = [];
  let reach = from;
  /** The file that reaches farthest among those that begin without a gap. */
  let next: ChangesFile | null = null;
  for (const file of changes) {
    if (file.from > reach && next !== null) {
      chosen.push(next);
      reach = next.to;
      next = null;
    }
    if (reach >= to) return chosen;
    if (file.to > (next?.to ?? reach)) next = file;
  }
  return next === null || reach >= to ? chosen : [...chosen, next];
}
