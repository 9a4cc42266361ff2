// A node cannot start without some small files, such as identity.json, but a running node has no reason to read them.
// So the process keeps the last content of each such file, from which it can write a damaged file again.
//
// The owner of a file replaces it synchronously, and may do so at any moment of a rewrite in the background. The rewrite
// must then not put the older content back. It renames its copy only if the content is unchanged, and the owner removes
// the copy if that rename is under way. So the rename either precedes the owner's write, or fails.

import { Semaphore } from '../../base/semaphore.ts';
import { DiskError, type Disk, type SyncDisk } from '../../ports/disk.ts';
import { isDamage, parentDirectory, readFile, writeNewFile } from '../../ports/file-io.ts';
import { decodeCheckedJson, encodeCheckedJson, readCheckedJson, replaceCheckedJson } from './checked-json.ts';

const COPY_SUFFIX = '.copy';

interface KeptFile {
  value: unknown;
  readonly rewritePermit: Semaphore;
  isRenaming: boolean;
}

/** The files by path. They belong to a disk, because the simulator runs many nodes in one process. */
const keptFiles = new WeakMap<SyncDisk, Map<string, KeptFile>>();

/** Reads like `readCheckedJson`, and keeps the content. */
export function readKeptJson(disk: SyncDisk, path: string): unknown {
  const value = readCheckedJson(disk, path);
  keepJson(disk, path, value);
  return value;
}

/** Reads like `readCheckedJson`, but returns the kept content if the file is damaged or missing. */
export function readKeptOrRecall(disk: SyncDisk, path: string): unknown {
  const kept = filesOf(disk).get(path)?.value ?? null;
  try {
    return readCheckedJson(disk, path) ?? kept;
  } catch (error) {
    if (kept === null || !isDamage(error)) throw error;
    return kept;
  }
}

export function replaceKeptJson(disk: SyncDisk, path: string, value: unknown): void {
  try {
    if (filesOf(disk).get(path)?.isRenaming === true) disk.remove(path + COPY_SUFFIX);
  } catch (error) {
    if (!(error instanceof DiskError) || error.code !== 'ENOENT') throw error;
  }
  replaceCheckedJson(disk, path, value);
  keepJson(disk, path, value);
}

/** Durably writes the kept content to a new file, without blocking. */
export function rewriteKeptJson(disk: Disk, path: string): Promise<void> {
  const kept = filesOf(disk.blocking).get(path);
  return kept?.rewritePermit.run(() => rewrite(disk, path, kept)) ?? Promise.resolve();
}

async function rewrite(disk: Disk, path: string, kept: KeptFile): Promise<void> {
  const { value } = kept;
  const copyPath = path + COPY_SUFFIX;
  if (await disk.exists(copyPath)) await disk.remove(copyPath);
  await writeNewFile(disk, copyPath, encodeCheckedJson(value));
  if (kept.value !== value) return disk.remove(copyPath);
  kept.isRenaming = true;
  try {
    await disk.rename(copyPath, path);
  } catch (error) {
    if (kept.value === value) throw error;
  } finally {
    kept.isRenaming = false;
  }
  await disk.syncDirectory(parentDirectory(path));
}

/** Records the content that the file should have. Null means that there is no file. */
export function keepJson(disk: SyncDisk, path: string, value: unknown): void {
  const files = filesOf(disk);
  const kept = files.get(path);
  if (value === null) files.delete(path);
  else if (kept !== undefined) kept.value = value;
  else files.set(path, { value, rewritePermit: new Semaphore(1), isRenaming: false });
}

export function keptPaths(disk: SyncDisk): string[] {
  return [...filesOf(disk).keys()];
}

function filesOf(disk: SyncDisk): Map<string, KeptFile> {
  if (!keptFiles.has(disk)) keptFiles.set(disk, new Map());
  return keptFiles.get(disk)!;
}

/** Resolves with null if the file exists and has the right checksum. */
export async function findJsonDamage(disk: Disk, path: string): Promise<Error | null> {
  try {
    decodeCheckedJson(await readFile(disk, path), path);
    return null;
  } catch (error) {
    if (!isDamage(error)) throw error;
    return error;
  }
}
