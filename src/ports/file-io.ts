import { CorruptionError } from '../base/errors.ts';
import { DiskError, type Disk, type DiskFile, type SyncDisk, type SyncFile } from './disk.ts';

/*
 * A single read or write call may move fewer bytes than asked (rule io-errors-are-errors). The
 * functions here repeat it until all bytes are moved; all other code uses them.
 */

/** Returns the bytes read: `target.length`, or fewer when the file ends first. */
export function readFullySync(file: SyncFile, target: Uint8Array, offset: number): number {
  let done = file.read(target, offset);
  while (done < target.length) {
    const count = file.read(target.subarray(done), offset + done);
    if (count === 0) return done;
    done += count;
  }
  return done;
}

/** Fills the whole target; a `CorruptionError` when the file ends first. */
export function readExactlySync(file: SyncFile, target: Uint8Array, offset: number): void {
  const count = readFullySync(file, target, offset);
  if (count !== target.length) throw endOfFile(file.path, target.length, offset, count);
}

export const SECTOR_BYTES = 4096;

export interface SectorsRead {
  readonly length: number;
  /** The last unreadable sector. */
  readonly failure: { readonly offset: number; readonly error: DiskError } | null;
}

/** Reads a file from its start, and fills the sectors that fail with EIO with zeros. */
export function readSectorsSync(file: SyncFile, target: Uint8Array): SectorsRead {
  try {
    return { length: readFullySync(file, target, 0), failure: null };
  } catch (error) {
    if (!isUnreadable(error)) throw error;
  }
  let failure: SectorsRead['failure'] = null;
  for (let offset = 0; offset < target.length; offset += SECTOR_BYTES) {
    const sector = target.subarray(offset, offset + SECTOR_BYTES);
    try {
      readFullySync(file, sector, offset);
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      sector.fill(0);
      failure = { offset, error };
    }
  }
  return { length: target.length, failure };
}

/** A missing key or permission is not damage: the operator can correct it and lose nothing. */
export function isDamage(error: unknown): error is Error {
  return error instanceof CorruptionError || (error instanceof DiskError && ['EIO', 'ENOENT'].includes(error.code));
}

function isUnreadable(error: unknown): error is DiskError {
  return error instanceof DiskError && error.code === 'EIO';
}

export function writeFullySync(file: SyncFile, source: Uint8Array, offset: number): void {
  let done = 0;
  while (done < source.length) {
    done += file.write(done === 0 ? source : source.subarray(done), offset + done);
  }
}

/** Returns the bytes read: `target.length`, or fewer when the file ends first. */
export async function readFully(file: DiskFile, target: Uint8Array, offset: number): Promise<number> {
  let done = await file.read(target, offset);
  while (done < target.length) {
    const count = await file.read(target.subarray(done), offset + done);
    if (count === 0) return done;
    done += count;
  }
  return done;
}

/** Fills the whole target; a `CorruptionError` when the file ends first. */
export async function readExactly(file: DiskFile, target: Uint8Array, offset: number): Promise<void> {
  const count = await readFully(file, target, offset);
  if (count !== target.length) throw endOfFile(file.path, target.length, offset, count);
}

export async function writeFully(file: DiskFile, source: Uint8Array, offset: number): Promise<void> {
  let done = 0;
  while (done < source.length) {
    done += await file.write(done === 0 ? source : source.subarray(done), offset + done);
  }
}

export async function fileSize(disk: Disk, path: string): Promise<number> {
  await using file = await disk.open(path, 'read');
  return await file.size();
}

export function fileSizeSync(disk: SyncDisk, path: string): number {
  using file = disk.open(path, 'read');
  return file.size();
}

/** The whole content of a file that nobody is writing. */
export function readFileSync(disk: SyncDisk, path: string): Uint8Array {
  using file = disk.open(path, 'read');
  const bytes = new Uint8Array(file.size());
  readExactlySync(file, bytes, 0);
  return bytes;
}

/** Does the same as `readFileSync` without blocking. */
export async function readFile(disk: Disk, path: string): Promise<Uint8Array> {
  await using file = await disk.open(path, 'read');
  const bytes = new Uint8Array(await file.size());
  await readExactly(file, bytes, 0);
  return bytes;
}

/**
 * Creates a file. It is durable, with its name, when the call returns (rule
 * sync-file-then-directory). EEXIST when the name is taken. A failure or a crash may leave a
 * partial file under the name. So readers must learn from elsewhere that the file is complete (from
 * a manifest), or the caller must rename the finished file.
 */
export function writeNewFileSync(disk: SyncDisk, path: string, bytes: Uint8Array): void {
  const file = disk.open(path, 'create');
  try {
    writeFullySync(file, bytes, 0);
    file.sync();
  } finally {
    file.close();
  }
  disk.syncDirectory(parentDirectory(path));
}

/** Does the same as `writeNewFileSync` without blocking. */
export async function writeNewFile(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  const file = await disk.open(path, 'create');
  try {
    await writeFully(file, bytes, 0);
    await file.sync();
  } finally {
    await file.close();
  }
  await disk.syncDirectory(parentDirectory(path));
}

/**
 * Replaces a file in one step: after a crash it has either the old content or the new one.
 * `temporaryPath` must be in the same directory and is overwritten.
 */
export function replaceFileSync(disk: SyncDisk, path: string, temporaryPath: string, bytes: Uint8Array): void {
  if (disk.exists(temporaryPath)) disk.remove(temporaryPath);
  writeNewFileSync(disk, temporaryPath, bytes);
  disk.rename(temporaryPath, path);
  disk.syncDirectory(parentDirectory(path));
}

/**
 * Makes the directory and its missing parents, and makes their names durable. It syncs the name of
 * the lowest existing level too, because the process that made that level may have been killed
 * before it did so. The levels above are durable: each is synced before the next is made.
 */
export function makeDirectoryDurablySync(disk: SyncDisk, directory: string): void {
  const missing: string[] = [];
  let level = directory;
  while (!disk.exists(level)) {
    missing.push(level);
    level = parentDirectory(level);
  }
  disk.syncDirectory(parentDirectory(level));
  for (const path of missing.reverse()) {
    disk.makeDirectory(path);
    disk.syncDirectory(parentDirectory(path));
  }
}

/** The directory that holds the name: `a` for `a/b` and for `a/b/`, `.` for `a`, `/` for `/a`. */
export function parentDirectory(path: string): string {
  let end = path.length;
  while (end > 1 && path[end - 1] === '/') end--;
  const slash = path.lastIndexOf('/', end - 1);
  if (slash < 0) return '.';
  return slash === 0 ? '/' : path.slice(0, slash);
}

function endOfFile(path: string, length: number, offset: number, count: number): CorruptionError {
  return new CorruptionError(path, `${length} bytes at offset ${offset}`, `${count} bytes before the end of the file`);
}
