// Retention deletes the files that `--keep` no longer needs. It must keep the full backup on which later changes
// depend, files that a restore may be reading, and a full backup that another node is still writing. A wrong clock must
// not delete anything either. `outdated` selects the files from the listing alone. `prune` deletes them in an order
// that leaves a valid backup after every step.
import { durationToMs, revisionToMs } from '../../../base/times.ts';
import type { Prunable } from '../../../ports/backup-target.ts';
import {
  bytesIn,
  canBeRestored,
  listBackup,
  withoutParts,
  type FullBackup,
  type ChangesFile,
} from '../format/names.ts';

const DAY_MS = 24 * 3_600_000;
/** Another node may still be copying an incomplete full backup for this long, and needs its parts. */
const LONGEST_COPY_MS = 2 * DAY_MS;
/** Outdated files are kept for this long, because a restore may still be reading them. */
const LONGEST_RESTORE_MS = DAY_MS;
const UNITS: Readonly<Record<string, number>> = { d: DAY_MS, w: 7 * DAY_MS, m: 30 * DAY_MS };

/** The retention policy: every point in time within `everythingMs`, and then one full backup for each step. */
export interface Keep {
  readonly everythingMs: number;
  /** For example, `4w` keeps one full backup per week for four weeks. */
  readonly steps: readonly { readonly everyMs: number; readonly count: number }[];
}

export const DEFAULT_KEEP = '7d,4w,12m';

/**
 * "7d,4w,12m": every second of 7 days, then a full backup for each of 4 weeks and 12 months. Null
 * for other text.
 */
export function parseKeep(text: string): Keep | null {
  const [first = '', ...rest] = text.split(',').map((part) => part.trim());
  const everythingMs = durationToMs(first);
  const steps = rest.map((part) => {
    const [, count, unit] = /^([1-9]\d{0,3})([dwm])$/.exec(part) ?? [];
    return count === undefined ? null : { everyMs: UNITS[unit!]!, count: Number(count) };
  });
  if (!(everythingMs >= 3_600_000) || steps.includes(null)) return null;
  return { everythingMs, steps: steps as Keep['steps'] };
}

/** Returns the full backups and incremental files that can be deleted. */
export function outdated(
  fullBackups: readonly FullBackup[],
  changes: readonly ChangesFile[],
  { everythingMs, steps }: Keep,
  nowMs: number,
): { readonly fullBackups: readonly FullBackup[]; readonly changes: readonly ChangesFile[] } {
  const whole = fullBackups.filter((full) => canBeRestored(full, changes));
  // A running restore may need files that have left the retention window since the restore began.
  const fromMs = nowMs - everythingMs - LONGEST_RESTORE_MS;
  // The changes in the retention window need the last full backup before that window.
  const first = whole.findLast(({ revision }) => revisionToMs(revision) <= fromMs) ?? whole[0];
  if (first === undefined) return { fullBackups: [], changes: [] };
  const kept = new Set(whole.filter(({ revision }) => revision >= first.revision));
  for (const { everyMs, count } of steps) {
    // Steps have fixed boundaries. If they moved with `nowMs`, a kept full backup could later share a step with an
    // older one, and be deleted.
    const begun = new Set<number>();
    for (const full of whole) {
      const ms = revisionToMs(full.revision);
      const step = Math.floor(ms / everyMs);
      if (!begun.has(step) && ms > fromMs - count * everyMs) kept.add(full);
      begun.add(step);
    }
  }
  const old = fullBackups.filter((full) => {
    const isYoung = revisionToMs(full.revision) > nowMs - LONGEST_COPY_MS;
    const mayBeCopied = !full.isComplete && isYoung;
    return !kept.has(full) && !mayBeCopied && full.revision < first.revision;
  });
  const interrupted = fullBackups.filter((full) => full.begun < full.revision && !old.includes(full));
  const isNeeded = ({ from, to }: ChangesFile): boolean =>
    interrupted.some(({ begun, revision, isComplete }) => to > begun && (from < revision || !isComplete));
  const merged = new Set(withoutParts(changes));
  const isOld = (file: ChangesFile): boolean =>
    (file.to <= first.revision && !isNeeded(file)) ||
    (!merged.has(file) && revisionToMs(file.to) <= nowMs - LONGEST_RESTORE_MS);
  return { fullBackups: old, changes: changes.filter(isOld) };
}

/**
 * Returns the time from which retention counts back: the earlier of the backup's newest time and the wall clock. So one
 * clock that is far ahead does not make needed files look outdated.
 */
export function pruningMs(newestMs: number, wallMs: number): number {
  return Math.min(newestMs, wallMs);
}

/**
 * Deletes outdated files, and stops early if `mustEnd` returns true. Resolves with the number and size of all outdated
 * files.
 */
export async function prune(
  target: Prunable,
  keep: Keep,
  nowMs: number,
  mustEnd: () => boolean,
): Promise<{ readonly files: number; readonly bytes: number }> {
  const { fullBackups, changes } = await listBackup(target);
  const old = outdated(fullBackups, changes, keep, nowMs);
  // The file that marks a full backup as complete is deleted before the parts.
  const full = old.fullBackups.flatMap(({ lists, parts }) => [...lists, ...parts.map(({ name }) => name)]);
  const names = [...full, ...old.changes.map(({ name }) => name)];
  for (const name of names) if (!mustEnd()) await target.remove(name);
  return { files: names.length, bytes: bytesIn([...old.fullBackups.flatMap(({ parts }) => parts), ...old.changes]) };
}
