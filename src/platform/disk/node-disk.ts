// The storage layers reach files only through the disk port, so that the simulator can inject
// faults. This is the real disk. It turns system errors into `DiskError`, keeps files private to
// their owner, and waits when the process is out of descriptors.

import fs from 'node:fs';
import { promisify } from 'node:util';
import { isMainThread } from 'node:worker_threads';
import {
  DiskError,
  disposeDiskFile,
  disposeSyncFile,
  type Disk,
  type DiskFile,
  type OpenMode,
  type SyncDisk,
  type SyncFile,
} from '../../ports/disk.ts';
import { diskSpace, diskSpaceSync } from './disk-space.ts';
import { errorCodeOf } from './error-code.ts';
import { countFailedOpen } from './failed-opens.ts';

const { O_RDONLY, O_RDWR, O_CREAT, O_EXCL, O_DSYNC } = fs.constants;

/** The files have the keys that sign tokens, so nobody else may read them. */
const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;

function openFlags(mode: OpenMode, path: string): number {
  switch (mode) {
    case 'read':
      return O_RDONLY;
    case 'write':
      return O_RDWR;
    case 'dsync':
      // Absent on Windows. Without it an acknowledged write would not be durable.
      if (O_DSYNC === undefined) throw new DiskError('ENOTSUP', 'open with O_DSYNC', path);
      return O_RDWR | O_DSYNC;
    case 'create':
      return O_RDWR | O_CREAT | O_EXCL;
  }
}

/**
 * On macOS, a write with O_DSYNC ends in the drive's volatile cache. Only F_FULLFSYNC flushes that cache, and libuv
 * uses F_FULLFSYNC there for fsync and fdatasync.
 */
function needsSyncAfterWrite(mode: OpenMode): boolean {
  return mode === 'dsync' && process.platform === 'darwin';
}

/**
 * Turns a system error into a `DiskError` with its code. Any other error is a bug in the call and
 * stays as it is.
 */
function diskError(error: unknown, operation: string, path: string): unknown {
  if (!(error instanceof Error)) return error;
  const code = errorCodeOf(error);
  if (code === undefined || !('errno' in error)) return error;
  // A used-up quota acts as a full disk.
  return new DiskError(code === 'EDQUOT' ? 'ENOSPC' : code, operation, path, error);
}

/** Only these two say that the name is not there. EIO, EMFILE and EACCES say nothing about it. */
function meansAbsent(error: NodeJS.ErrnoException): boolean {
  return error.code === 'ENOENT' || error.code === 'ENOTDIR';
}

/**
 * Connections can take the last descriptor of the process for a moment, until `DescriptorReserve` frees some. Opening a
 * file is retried for this long, because a failure would end the node.
 */
const TIMEOUT_MS = 60_000;
const PAUSE_MS = 50;

function lacksDescriptors(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'EMFILE' || code === 'ENFILE';
}

/** Blocks the thread while there is no descriptor, but never the main thread. */
function openWhenPossible(path: string, flags: number): number {
  const untilMs = performance.now() + (isMainThread ? 0 : TIMEOUT_MS);
  for (;;) {
    try {
      return fs.openSync(path, flags, FILE_MODE);
    } catch (error) {
      if (!lacksDescriptors(error)) throw error;
      countFailedOpen();
      if (performance.now() >= untilMs) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, PAUSE_MS);
    }
  }
}

/** Works like `fs.open`, but tries again while the process has no free descriptor. */
function openLater(path: string, flags: number, settle: Settle<number>): void {
  const untilMs = performance.now() + TIMEOUT_MS;
  const attempt = (): void =>
    fs.open(path, flags, FILE_MODE, (error, descriptor) => {
      const isLacking = error !== null && lacksDescriptors(error);
      if (isLacking) countFailedOpen();
      if (isLacking && performance.now() < untilMs) setTimeout(attempt, PAUSE_MS);
      else settle(error, descriptor);
    });
  attempt();
}

function sortByBytes(names: string[]): string[] {
  return names
    .map((name) => Buffer.from(name))
    .sort(Buffer.compare)
    .map((name) => name.toString());
}

/** Blocking files over `node:fs`. It has no state, so each thread may make its own. */
export class NodeSyncDisk implements SyncDisk {
  open(path: string, mode: OpenMode): SyncFile {
    const flags = openFlags(mode, path);
    const descriptor = attempt('open', path, () => openWhenPossible(path, flags));
    return new NodeSyncFile(descriptor, path, mode);
  }

  rename(from: string, to: string): void {
    attempt('rename', from, () => fs.renameSync(from, to));
  }

  remove(path: string): void {
    attempt('remove', path, () => fs.unlinkSync(path));
  }

  list(directory: string): string[] {
    return sortByBytes(attempt('list', directory, () => fs.readdirSync(directory)));
  }

  makeDirectory(directory: string): void {
    // Without the option `recursive`: with it Node never returns on a file system that refuses
    // names with ENOENT, as /proc does.
    attempt('make directory', directory, () => {
      const exists = (): boolean => fs.statSync(directory, { throwIfNoEntry: false })?.isDirectory() === true;
      try {
        if (!exists()) fs.mkdirSync(directory, DIRECTORY_MODE);
      } catch (error) {
        // Nodes that start together may make the parent of their data directories at the same time.
        if (!exists()) throw error;
      }
    });
  }

  syncDirectory(directory: string): void {
    attempt('sync directory', directory, () => {
      const descriptor = openWhenPossible(directory, O_RDONLY);
      try {
        fs.fsyncSync(descriptor);
      } finally {
        fs.closeSync(descriptor);
      }
    });
  }

  exists(path: string): boolean {
    return attempt('stat', path, () => {
      try {
        fs.statSync(path);
        return true;
      } catch (error) {
        if (meansAbsent(error as NodeJS.ErrnoException)) return false;
        throw error;
      }
    });
  }

  hasOtherNames(path: string): boolean {
    return attempt('stat', path, () => fs.statSync(path)).nlink > 1;
  }

  freeBytes(path: string): number {
    return attempt('statfs', path, () => diskSpaceSync(path)).freeBytes;
  }
}

function attempt<T>(operation: string, path: string, call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw diskError(error, operation, path);
  }
}

/**
 * The descriptor of a closed file. The system reuses the numbers of descriptors, so a late call
 * must not use the old one.
 */
const CLOSED = -1;

function checkOpen(descriptor: number, operation: string, path: string): void {
  if (descriptor === CLOSED) throw new DiskError('EBADF', operation, path);
}

class NodeSyncFile implements SyncFile {
  readonly [Symbol.dispose] = disposeSyncFile;
  readonly path: string;
  readonly #syncsAfterWrite: boolean;
  #descriptor: number;

  constructor(descriptor: number, path: string, mode: OpenMode) {
    this.#syncsAfterWrite = needsSyncAfterWrite(mode);
    this.#descriptor = descriptor;
    this.path = path;
  }

  // `read` and `write` are hot paths, so they create no closures.
  read(target: Uint8Array, offset: number): number {
    checkOpen(this.#descriptor, 'read', this.path);
    try {
      return fs.readSync(this.#descriptor, target, 0, target.length, offset);
    } catch (error) {
      throw diskError(error, 'read', this.path);
    }
  }

  write(source: Uint8Array, offset: number): number {
    checkOpen(this.#descriptor, 'write', this.path);
    try {
      const count = fs.writeSync(this.#descriptor, source, 0, source.length, offset);
      if (this.#syncsAfterWrite) fs.fdatasyncSync(this.#descriptor);
      return count;
    } catch (error) {
      throw diskError(error, 'write', this.path);
    }
  }

  /** Calls fdatasync, which syncs the data and the size, but no time stamps. */
  sync(): void {
    checkOpen(this.#descriptor, 'sync', this.path);
    attempt('sync', this.path, () => fs.fdatasyncSync(this.#descriptor));
  }

  size(): number {
    checkOpen(this.#descriptor, 'stat', this.path);
    return attempt('stat', this.path, () => fs.fstatSync(this.#descriptor).size);
  }

  truncate(sizeBytes: number): void {
    checkOpen(this.#descriptor, 'truncate', this.path);
    attempt('truncate', this.path, () => fs.ftruncateSync(this.#descriptor, sizeBytes));
  }

  close(): void {
    const descriptor = this.#descriptor;
    checkOpen(descriptor, 'close', this.path);
    this.#descriptor = CLOSED;
    attempt('close', this.path, () => fs.closeSync(descriptor));
  }
}

type Settle<T> = (error: Error | null, value: T) => void;

/** Turns a call with a callback into a promise, and its error into a `DiskError`. */
function completion<T>(operation: string, path: string, start: (settle: Settle<T>) => void): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    start((error, value) => {
      if (error === null || error === undefined) resolve(value);
      else reject(diskError(error, operation, path));
    });
  });
}

/**
 * For threads that only speed up reads. They keep many files open, so they must not wait for a descriptor: they close
 * their files instead, because the log and flushes need descriptors more urgently.
 */
export class ReaderThreadDisk extends NodeSyncDisk {
  override open(path: string, mode: OpenMode): SyncFile {
    const descriptor = attempt('open', path, () => fs.openSync(path, openFlags(mode, path), FILE_MODE));
    return new NodeSyncFile(descriptor, path, mode);
  }
}

/** A file system may discard freed blocks at once, and other requests to the device wait for that. */
const SHRINK_STEP_BYTES = 2 * 1024 * 1024;

async function shrinkUnlinked(file: fs.promises.FileHandle, pause: () => Promise<void>): Promise<void> {
  const { nlink, size } = await file.stat();
  // The file has another name, for example in an operator's copy of the data directory.
  if (nlink > 0) return;
  for (let left = size - SHRINK_STEP_BYTES; left > 0; left -= SHRINK_STEP_BYTES) {
    await file.truncate(left);
    await pause();
  }
}

/** Non-blocking files over `node:fs`. Each call runs on a thread of libuv's pool. */
export class NodeDisk implements Disk {
  readonly blocking: SyncDisk = new NodeSyncDisk();

  async open(path: string, mode: OpenMode): Promise<DiskFile> {
    const flags = openFlags(mode, path);
    const descriptor = await completion<number>('open', path, (settle) => openLater(path, flags, settle));
    return new NodeDiskFile(descriptor, path, mode);
  }

  rename(from: string, to: string): Promise<void> {
    return completion<void>('rename', from, (settle) => fs.rename(from, to, settle));
  }

  async remove(path: string, pause?: () => Promise<void>): Promise<void> {
    const unlink = (): Promise<void> => completion<void>('remove', path, (settle) => fs.unlink(path, settle));
    if (pause === undefined) return await unlink();
    // If the file cannot be opened or shrunk, the system frees its space at once.
    const file = await fs.promises.open(path, O_RDWR).catch(() => null);
    try {
      await unlink();
      if (file !== null) await shrinkUnlinked(file, pause).catch(() => undefined);
    } finally {
      await file?.close().catch(() => undefined);
    }
  }

  async list(directory: string): Promise<string[]> {
    return sortByBytes(await completion<string[]>('list', directory, (settle) => fs.readdir(directory, settle)));
  }

  async makeDirectory(directory: string): Promise<void> {
    await completion<void>('make directory', directory, (settle) =>
      fs.mkdir(directory, DIRECTORY_MODE, (error) => {
        if (error?.code !== 'EEXIST') settle(error);
        else fs.stat(directory, (_, found) => settle(found?.isDirectory() === true ? null : error));
      }),
    );
  }

  async syncDirectory(directory: string): Promise<void> {
    const operation = 'sync directory';
    const descriptor = await completion<number>(operation, directory, (settle) =>
      openLater(directory, O_RDONLY, settle),
    );
    try {
      await completion<void>(operation, directory, (settle) => fs.fsync(descriptor, settle));
    } finally {
      await completion<void>(operation, directory, (settle) => fs.close(descriptor, settle));
    }
  }

  exists(path: string): Promise<boolean> {
    return completion<boolean>('stat', path, (settle) =>
      fs.stat(path, (error) => {
        if (error === null) settle(null, true);
        else if (meansAbsent(error)) settle(null, false);
        else settle(error, false);
      }),
    );
  }

  async hasOtherNames(path: string): Promise<boolean> {
    return (await completion<fs.Stats>('stat', path, (settle) => fs.stat(path, settle))).nlink > 1;
  }

  async freeBytes(path: string): Promise<number> {
    try {
      return (await diskSpace(path)).freeBytes;
    } catch (error) {
      throw diskError(error, 'statfs', path);
    }
  }
}

/** Both inode numbers are read now, because overlayfs and FUSE keep the number of a file only while it is open. */
export async function isOpenAt(descriptor: number, path: string): Promise<boolean> {
  const open = await promisify(fs.fstat)(descriptor, { bigint: true });
  try {
    const named = await fs.promises.stat(path, { bigint: true });
    return named.dev === open.dev && named.ino === open.ino;
  } catch (error) {
    if (meansAbsent(error as NodeJS.ErrnoException)) return false;
    throw error;
  }
}

class NodeDiskFile implements DiskFile {
  readonly [Symbol.asyncDispose] = disposeDiskFile;
  readonly path: string;
  readonly #syncsAfterWrite: boolean;
  #descriptor: number;

  constructor(descriptor: number, path: string, mode: OpenMode) {
    this.#syncsAfterWrite = needsSyncAfterWrite(mode);
    this.#descriptor = descriptor;
    this.path = path;
  }

  read(target: Uint8Array, offset: number): Promise<number> {
    return this.#completion<number>('read', (descriptor, settle) =>
      fs.read(descriptor, target, 0, target.length, offset, settle),
    );
  }

  async write(source: Uint8Array, offset: number): Promise<number> {
    const count = await this.#completion<number>('write', (descriptor, settle) =>
      fs.write(descriptor, source, 0, source.length, offset, settle),
    );
    if (this.#syncsAfterWrite) await this.sync();
    return count;
  }

  sync(): Promise<void> {
    return this.#completion<void>('sync', (descriptor, settle) => fs.fdatasync(descriptor, settle));
  }

  async size(): Promise<number> {
    const stats = await this.#completion<fs.Stats>('stat', (descriptor, settle) => fs.fstat(descriptor, settle));
    return stats.size;
  }

  isInPlace(): Promise<boolean> {
    return this.#completion<boolean>('stat', (descriptor, settle) => {
      isOpenAt(descriptor, this.path).then(
        (isSame) => settle(null, isSame),
        (error: NodeJS.ErrnoException) => settle(error, false),
      );
    });
  }

  truncate(sizeBytes: number): Promise<void> {
    return this.#completion<void>('truncate', (descriptor, settle) =>
      fs.ftruncate(descriptor, sizeBytes, settle as fs.NoParamCallback),
    );
  }

  close(): Promise<void> {
    return this.#completion<void>('close', (descriptor, settle) => {
      this.#descriptor = CLOSED;
      fs.close(descriptor, settle);
    });
  }

  #completion<T>(operation: string, start: (descriptor: number, settle: Settle<T>) => void): Promise<T> {
    return completion(operation, this.path, (settle) => {
      checkOpen(this.#descriptor, operation, this.path);
      start(this.#descriptor, settle);
    });
  }
}
