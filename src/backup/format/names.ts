import type { BackupFile } from '../../ports/backup-target.js';

export const MARKER = 'cairn-backup.json';
/** Which process writes. */
export const LEASE = 'lease.json';
export const BASES = 'base/';
export const CHANGES = 'changes/';
export const SETTINGS = 'settings/';
const LINES = '.ndjson.gz';
const REVISION_DIGITS = 16;
const PART_DIGITS = 6;

/** The changes in (from, to]. */
export interface ChangesFile {
  readonly name: string;
  readonly from: number;
  readonly to: number;
  readonly bytes: number;
}

/** When the parts of a base were read. */
export interface FullBackupRevisions {
  /** Of its first part. */
  readonly begun: number;
  /** Above `begun` if the base was interrupted. Then each key is as it was at an instant between them. */
  readonly revision: number;
}

export interface FullBackup extends FullBackupRevisions {
  readonly isWhole: boolean;
  /** In the order of their names. */
  readonly parts: readonly BackupFile[];
  /** The other files. The one that makes the base whole is the first. */
  readonly lists: readonly string[];
}

function digits(value: number, count: number): string {
  return String(value).padStart(count, '0');
}

function baseFile({ begun, revision }: FullBackupRevisions, name: string, ending: string): string {
  const suffix = revision === begun ? '' : `-${digits(revision, REVISION_DIGITS)}`;
  return `${BASES}${digits(begun, REVISION_DIGITS)}/${name}${suffix}${ending}`;
}

export function partName(base: FullBackupRevisions, part: number): string {
  return baseFile(base, digits(part, PART_DIGITS), LINES);
}

/** Names the parts that an interrupted base had when it went on at `revision`. */
export function earlierName(base: FullBackupRevisions): string {
  return baseFile(base, 'earlier', '.json');
}

export function wholeName(base: FullBackupRevisions): string {
  return baseFile(base, 'whole', '.json');
}

export function changesName(from: number, to: number): string {
  return `${CHANGES}${digits(from, REVISION_DIGITS)}-${digits(to, REVISION_DIGITS)}${LINES}`;
}

export function settingsName(revision: number): string {
  return `${SETTINGS}${digits(revision, REVISION_DIGITS)}.json`;
}

/** The revision in the name of a file below `settings/`. */
export function settingsRevision(name: string): number {
  return Number(/(\d+)\.json$/.exec(name)?.[1] ?? Number.NaN);
}

/** By revision. Ignores files with other names. An interrupted base counts with its last instant. */
export function fullBackupsOf(files: readonly BackupFile[]): FullBackup[] {
  const found = new Map<number, { whole: number[]; last: number; parts: BackupFile[]; earlier: string[] }>();
  for (const file of files) {
    const [, begun, kind, later = begun] =
      /^base\/(\d{16})\/(\d{6}|earlier|whole)(?:-(\d{16}))?\.(?:ndjson\.gz|json)$/.exec(file.name) ?? [];
    if (begun === undefined) continue;
    let base = found.get(Number(begun));
    if (base === undefined) found.set(Number(begun), (base = { whole: [], last: 0, parts: [], earlier: [] }));
    base.last = Math.max(base.last, Number(later));
    if (kind === 'whole') base.whole.push(Number(later));
    else if (kind === 'earlier') base.earlier.push(file.name);
    else base.parts.push(file);
  }
  const bases = Array.from(found, ([begun, { whole, last, parts, earlier }]): FullBackup => {
    const isWhole = whole.length > 0;
    // Two nodes may have gone on with it.
    const revision = isWhole ? Math.min(...whole) : last;
    const lists = [...whole.map((each) => wholeName({ begun, revision: each })), ...earlier];
    return { begun, revision, isWhole, parts, lists };
  });
  return bases.sort((a, b) => a.revision - b.revision);
}

/** In the order in which they begin. Ignores files with other names. */
export function changesOf(files: readonly BackupFile[]): ChangesFile[] {
  return files.flatMap(({ name, bytes }) => {
    const [, from, to] = /^changes\/(\d{16})-(\d{16})\.ndjson\.gz$/.exec(name) ?? [];
    return from === undefined ? [] : [{ name, from: Number(from), to: Number(to), bytes }];
  });
}

/** Up to which revision there is no gap behind `revision`. */
export function reachOf(changes: readonly ChangesFile[], revision: number): number {
  let reach = revision;
  for (const { from, to } of changes) {
    if (from > reach) break;
    reach = Math.max(reach, to);
  }
  return reach;
}

/** Without files whose changes are all in another one. In the order in which they begin. */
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
