// A backup has no index that could get lost or stale. The names of its files say which revisions
// they cover, so one listing tells which points in time can be restored (FORMAT.md).
import { CHANGES_FOLDER, type BackupFile, type BackupTarget } from '../../../ports/backup-target.ts';

export const MARKER = 'cairn-backup.json';
/** This file names the process that holds the lease on the target. */
export const LEASE = 'lease.json';
export const FULL_BACKUPS = 'base/';
export const CHANGE_FILES: string = CHANGES_FOLDER;
export const SETTINGS_FILES = 'settings/';
const LINES = '.ndjson.gz';
const REVISION_DIGITS = 16;
const PART_DIGITS = 6;

/** An incremental file. It has the changes in (from, to]. */
export interface ChangesFile {
  readonly name: string;
  readonly from: number;
  readonly to: number;
  readonly bytes: number;
}

/** The read timestamps of the parts of a full backup. */
export interface FullBackupRevisions {
  /** The read timestamp of its first part. */
  readonly begun: number;
  /** The read timestamp of the last part. It is above `begun` if the full backup was interrupted and resumed. */
  readonly revision: number;
}

export interface FullBackup extends FullBackupRevisions {
  readonly isComplete: boolean;
  /** The parts are in the order of their names. */
  readonly parts: readonly BackupFile[];
  /** The names of the JSON files. The file that marks the full backup as complete comes first. */
  readonly lists: readonly string[];
}

function digits(value: number, count: number): string {
  return String(value).padStart(count, '0');
}

function fullBackupFile({ begun, revision }: FullBackupRevisions, name: string, ending: string): string {
  const suffix = revision === begun ? '' : `-${digits(revision, REVISION_DIGITS)}`;
  return `${FULL_BACKUPS}${digits(begun, REVISION_DIGITS)}/${name}${suffix}${ending}`;
}

export function partName(full: FullBackupRevisions, part: number): string {
  return fullBackupFile(full, digits(part, PART_DIGITS), LINES);
}

/** Returns the name of the file that lists the parts written before the full backup resumed at `revision`. */
export function earlierName(full: FullBackupRevisions): string {
  return fullBackupFile(full, 'earlier', '.json');
}

export function completeName(full: FullBackupRevisions): string {
  return fullBackupFile(full, 'whole', '.json');
}

export function changesName(from: number, to: number): string {
  return `${CHANGE_FILES}${digits(from, REVISION_DIGITS)}-${digits(to, REVISION_DIGITS)}${LINES}`;
}

export function settingsName(revision: number): string {
  return `${SETTINGS_FILES}${digits(revision, REVISION_DIGITS)}.json`;
}

/** The revision in the name of a file below `settings/`. */
export function settingsRevision(name: string): number {
  return Number(/(\d+)\.json$/.exec(name)?.[1] ?? Number.NaN);
}

/** Returns the full backups by revision, and ignores other files. An interrupted backup sorts by its last revision. */
export function fullBackupsOf(files: readonly BackupFile[]): FullBackup[] {
  const found = new Map<number, { whole: number[]; last: number; parts: BackupFile[]; earlier: string[] }>();
  for (const file of files) {
    const [, begun, kind, later = begun] =
      /^base\/(\d{16})\/(\d{6}|earlier|whole)(?:-(\d{16}))?\.(?:ndjson\.gz|json)$/.exec(file.name) ?? [];
    if (begun === undefined) continue;
    const full = found.getOrInsert(Number(begun), { whole: [], last: 0, parts: [], earlier: [] });
    full.last = Math.max(full.last, Number(later));
    if (kind === 'whole') full.whole.push(Number(later));
    else if (kind === 'earlier') full.earlier.push(file.name);
    else full.parts.push(file);
  }
  const fullBackups = Array.from(found, ([begun, { whole, last, parts, earlier }]): FullBackup => {
    const isComplete = whole.length > 0;
    // Two nodes may have resumed the same full backup.
    const revision = isComplete ? Math.min(...whole) : last;
    const lists = [...whole.map((each) => completeName({ begun, revision: each })), ...earlier];
    return { begun, revision, isComplete, parts, lists };
  });
  return fullBackups.sort((a, b) => a.revision - b.revision);
}

/** Returns the incremental files in the order in which they begin, and ignores other files. */
export function changesOf(files: readonly BackupFile[]): ChangesFile[] {
  return files.flatMap(({ name, bytes }) => {
    const [, from, to] = /^changes\/(\d{16})-(\d{16})\.ndjson\.gz$/.exec(name) ?? [];
    return from === undefined ? [] : [{ name, from: Number(from), to: Number(to), bytes }];
  });
}

/** Returns the revision up to which the incremental files continue from `revision` without a gap. */
export function reachOf(changes: readonly ChangesFile[], revision: number): number {
  let reach = revision;
  for (const { from, to } of changes) {
    if (from > reach) break;
    reach = Math.max(reach, to);
  }
  return reach;
}

/** Omits each file whose changes are all contained in another file, such as a merged file. */
export function withoutParts(changes: readonly ChangesFile[]): ChangesFile[] {
  const whole: ChangesFile[] = [];
  for (const file of changes) {
    const last = whole.at(-1);
    if (last !== undefined && last.from === file.from && last.to < file.to) whole.pop();
    else if (last !== undefined && file.to <= last.to) continue;
    whole.push(file);
  }
  return whole;
}

/** Every revision from `from` to `to` can be restored. */
export interface Restorable {
  readonly from: number;
  readonly to: number;
}

/** Returns the spans in order. A full backup without later changes is a single revision. */
export function restorable(fullBackups: readonly FullBackup[], changes: readonly ChangesFile[]): Restorable[] {
  const spans: { from: number; to: number }[] = [];
  for (const full of fullBackups) {
    if (!canBeRestored(full, changes)) continue;
    const { begun, revision } = full;
    const to = reachOf(changes, begun);
    const last = spans.at(-1);
    if (last !== undefined && revision <= last.to) last.to = Math.max(last.to, to);
    else spans.push({ from: revision, to });
  }
  return spans;
}

/** An interrupted full backup can be restored only together with all changes since it began. */
export function canBeRestored({ isComplete, begun, revision }: FullBackup, changes: readonly ChangesFile[]): boolean {
  return isComplete && (begun === revision || reachOf(changes, begun) >= revision);
}

/** Lists the full backups and incremental files of a target, and what they can restore. */
export async function listBackup(
  target: Pick<BackupTarget, 'list'>,
): Promise<{ fullBackups: FullBackup[]; changes: ChangesFile[]; spans: Restorable[] }> {
  const fullBackups = fullBackupsOf(await target.list(FULL_BACKUPS));
  const changes = changesOf(await target.list(CHANGE_FILES));
  return { fullBackups, changes, spans: restorable(fullBackups, changes) };
}

export function bytesIn(files: readonly BackupFile[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}

/** The revision up to which a file of a full backup or an incremental file has data. 0 for other files. */
export function highestRevisionIn(name: string): number {
  return name.startsWith(SETTINGS_FILES) ? 0 : Math.max(0, ...(name.match(/\d{16}/g) ?? []).map(Number));
}
