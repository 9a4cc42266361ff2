import { bugPlanted } from '../../base/mutations.js';
import { durationToMs, revisionToMs } from '../../base/times.js';
import { reachOf, withoutParts, type FullBackup, type ChangesFile } from '../format/names.js';

const DAY_MS = 24 * 3_600_000;
/** Another node may still copy a base that is not whole. Without its first parts it would be damaged when it is. */
const LONGEST_COPY_MS = 2 * DAY_MS;
/** Somebody may still read files that are no longer needed. */
const LONGEST_RESTORE_MS = DAY_MS;
const UNITS: Readonly<Record<string, number>> = { d: DAY_MS, w: 7 * DAY_MS, m: 30 * DAY_MS };

/** What of a backup is kept: every second for `everythingMs`, then one base for each step. */
export interface Keep {
  readonly everythingMs: number;
  /** For example one a week, four of them. */
  readonly steps: readonly { readonly everyMs: number; readonly count: number }[];
}

export const DEFAULT_KEEP = '7d,4w,12m';

/** "7d,4w,12m": every second of 7 days, then a base for each of 4 weeks and 12 months. Null for other text. */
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

/** A span of revisions of which each can be restored. */
export interface Restorable {
  readonly from: number;
  readonly to: number;
}

/** In their order. A base without changes behind it is a single revision. */
export function restorable(bases: readonly FullBackup[], changes: readonly ChangesFile[]): Restorable[] {
  const spans: { from: number; to: number }[] = [];
  for (const base of bases) {
    if (!canBeRestored(base, changes)) continue;
    const { begun, revision } = base;
    const to = reachOf(changes, begun);
    const last = spans.at(-1);
    if (last !== undefined && revision <= last.to) last.to = Math.max(last.to, to);
    else spans.push({ from: revision, to });
  }
  return spans;
}

/** Behind an interruption, a base is worth nothing without all changes since it was begun. */
function canBeRestored({ isWhole, begun, revision }: FullBackup, changes: readonly ChangesFile[]): boolean {
  return isWhole && (begun === revision || reachOf(changes, begun) >= revision);
}

/** The bases and files of changes that can go. */
export function outdated(
  bases: readonly FullBackup[],
  changes: readonly ChangesFile[],
  { everythingMs, steps }: Keep,
  nowMs: number,
): { readonly bases: readonly FullBackup[]; readonly changes: readonly ChangesFile[] } {
  const whole = bases.filter((base) => canBeRestored(base, changes));
  // A restore may have begun when the time to keep was still an earlier one.
  const fromMs = nowMs - everythingMs - LONGEST_RESTORE_MS;
  // The last base before the time of which everything is kept, as the changes need it.
  const first = whole.findLast(({ revision }) => revisionToMs(revision) <= fromMs) ?? whole[0];
  if (first === undefined) return { bases: [], changes: [] };
  const kept = new Set(whole.filter(({ revision }) => revision >= first.revision));
  for (const { everyMs, count } of steps) {
    // Steps begin at fixed times. If they moved with `nowMs`, a base could get into a step that has an older one.
    const begun = new Set<number>();
    for (const base of whole) {
      const ms = revisionToMs(base.revision);
      const step = Math.floor(ms / everyMs);
      if (!begun.has(step) && ms > fromMs - count * everyMs) kept.add(base);
      begun.add(step);
    }
  }
  const old = bases.filter((base) => {
    const isYoung = revisionToMs(base.revision) > nowMs - LONGEST_COPY_MS;
    const mayBeCopied = !base.isWhole && isYoung && !bugPlanted('backup-unfinished-removed');
    return !kept.has(base) && !mayBeCopied && base.revision < first.revision;
  });
  const interrupted = bases.filter((base) => base.begun < base.revision && !old.includes(base));
  const isNeeded = ({ from, to }: ChangesFile): boolean =>
    interrupted.some(({ begun, revision, isWhole }) => to > begun && (from < revision || !isWhole));
  const merged = new Set(withoutParts(changes));
  const isOld = (file: ChangesFile): boolean =>
    (file.to <= first.revision && !isNeeded(file)) ||
    (!merged.has(file) && revisionToMs(file.to) <= nowMs - LONGEST_RESTORE_MS);
  return { bases: old, changes: changes.filter(isOld) };
}
