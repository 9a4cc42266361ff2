import { CairnError } from '../../../base/errors.ts';
import { REVISIONS_PER_MS } from '../../../base/times.ts';
import { sleep } from '../../../ports/backoff.ts';
import { readBackupFile, unpack } from '../format/file-reader.ts';
import { CHANGE_FILES, changesName, changesOf, withoutParts, type ChangesFile } from '../format/names.ts';
import type { CopierOptions } from './change-copier.ts';
import type { BackupTuning } from './tuning.ts';

export interface MergeOptions extends Pick<CopierOptions, 'target' | 'compressor' | 'clock'> {
  readonly tuning: Pick<BackupTuning, 'mergeMs' | 'mergedBytes' | 'fileBytes' | 'recheckMs'>;
}

/** A merged file is this many times smaller than `fileBytes`, because the main thread copies it in one step. */
const COPIED_SHARE = 4;
/** Only this many recent hours are merged. An older hour is merged only if it has more than `MANY_FILES` files. */
const HOURS = 3;
const MANY_FILES = 100;

export interface Damage {
  readonly file: ChangesFile;
  readonly error: CairnError;
}

/**
 * Merges the incremental files of each hour, so that a restore reads fewer files. The original files stay for a while,
 * because a restore may be reading them (retention.ts). `now` is a revision. Resolves with the last damaged file that a
 * second read has confirmed, or null.
 */
export async function mergeChanges(options: MergeOptions, now: number, mustEnd: () => boolean): Promise<Damage | null> {
  const { target, clock, tuning } = options;
  const found: Damage[] = [];
  for (const group of mergeable(changesOf(await target.list(CHANGE_FILES)), now, tuning)) {
    const damage = await merge(options, group, mustEnd);
    if (damage !== null) found.push(damage);
    if (mustEnd()) return null;
  }
  if (found.length > 0) await sleep(clock, tuning.recheckMs);
  for (const { file } of found.reverse()) {
    const again = await read(file, options);
    if ('error' in again) return again;
  }
  return null;
}

async function read(file: ChangesFile, options: MergeOptions): Promise<Uint8Array | Damage> {
  try {
    return await unpack(file.name, await readBackupFile(file.name, options), options);
  } catch (error) {
    if (error instanceof CairnError && error.code === 'corruption') return { file, error };
    throw error;
  }
}

/** Merges one group of files. Stops at the first damaged file, and resolves with that damage. */
async function merge(
  options: MergeOptions,
  group: readonly ChangesFile[],
  mustEnd: () => boolean,
): Promise<Damage | null> {
  const { target, compressor, tuning } = options;
  let merged: ChangesFile[] = [];
  let lines: Uint8Array[] = [];
  let bytes = 0;
  const write = async (): Promise<void> => {
    if (merged.length > 1) {
      const name = changesName(merged[0]!.from, merged.at(-1)!.to);
      await target.write(name, await compressor.gzip(Buffer.concat(lines)));
    }
    [merged, lines, bytes] = [[], [], 0];
  };
  for (const file of group) {
    const unpacked = await read(file, options);
    if ('error' in unpacked) return unpacked;
    if (mustEnd()) return null;
    if (bytes + unpacked.length > tuning.fileBytes / COPIED_SHARE) await write();
    merged.push(file);
    lines.push(unpacked);
    bytes += unpacked.length;
  }
  await write();
  return null;
}

/** Returns groups of consecutive files. Each group lies within one hour that ended at least an hour ago. */
export function mergeable(
  changes: readonly ChangesFile[],
  now: number,
  { mergeMs, mergedBytes }: Pick<BackupTuning, 'mergeMs' | 'mergedBytes'>,
): ChangesFile[][] {
  const span = mergeMs * REVISIONS_PER_MS;
  const hourOf = ({ from }: ChangesFile): number => Math.floor(from / span);
  const groups: ChangesFile[][] = [];
  let bytes = 0;
  for (const file of withoutParts(changes)) {
    const age = Math.floor(now / span) - hourOf(file) - 1;
    if (age < 1) break;
    const last = groups.at(-1)?.at(-1);
    const follows = last !== undefined && last.to === file.from;
    if (!follows || hourOf(last) !== hourOf(file) || bytes + file.bytes > mergedBytes) {
      groups.push([]);
      bytes = 0;
    }
    groups.at(-1)!.push(file);
    bytes += file.bytes;
  }
  const lastOld = Math.floor(now / span) - 1 - HOURS;
  return groups.filter((group) => group.length > (hourOf(group[0]!) < lastOld ? MANY_FILES : 1));
}
