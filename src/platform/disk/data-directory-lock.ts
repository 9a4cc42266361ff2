import fs from 'node:fs';
import path from 'node:path';
import { CairnError } from '../../base/errors.js';
import { requireNative } from '../../base/native-module.js';
import { makeDirectoryDurablySync } from '../../ports/file-io.js';
import { NodeSyncDisk } from './node-disk.js';

const { tryLock } = requireNative('fs-native-extensions') as typeof import('fs-native-extensions');
const LOCK_FILE = 'LOCK';
/** Enough for a process id and a newline. */
const HOLDER_BYTES = 32;

/**
 * An exclusive lock on a data directory. The kernel holds it on an open file, so it ends with the
 * process, however that dies. The file has the holder's process id, for the error message.
 */
export class DataDirectoryLock {
  #descriptor: number;
  readonly #directory: string;
  readonly #inodes: string;

  private constructor(descriptor: number, directory: string) {
    this.#descriptor = descriptor;
    this.#directory = directory;
    this.#inodes = inodesOf(directory);
  }

  /** False if the path leads to another directory or lock file than at the start, or if the lock is released. */
  get isInPlace(): boolean {
    return this.#descriptor >= 0 && inodesOf(this.#directory) === this.#inodes;
  }

  /** Makes a missing directory. A `configuration` error when another process holds the lock. */
  static acquire(directory: string): DataDirectoryLock {
    const file = path.join(directory, LOCK_FILE);
    let descriptor: number;
    try {
      makeDirectoryDurablySync(new NodeSyncDisk(), directory);
      descriptor = fs.openSync(file, fs.constants.O_RDWR | fs.constants.O_CREAT, 0o640);
    } catch (error) {
      const { message } = error as Error;
      throw new CairnError('configuration', `data directory ${directory} can't be used: ${message}`, { cause: error });
    }
    try {
      if (!tryLock(descriptor)) {
        // Readers do not write their process id.
        const holder = tryLock(descriptor, { shared: true }) ? '`cairn salvage`' : holderOf(descriptor);
        throw new CairnError('configuration', `data directory ${directory} is in use by ${holder}`);
      }
      writeHolder(descriptor);
      return new DataDirectoryLock(descriptor, directory);
    } catch (error) {
      fs.closeSync(descriptor);
      if (error instanceof CairnError) throw error;
      const { message } = error as Error;
      throw new CairnError('configuration', `${file} can't be locked: ${message}`, { cause: error });
    }
  }

  /**
   * Takes a shared lock, which keeps a node from starting. It writes nothing, so it works on a read-only mount. Returns
   * null for a directory without a lock file. Throws `configuration` if a node is running.
   */
  static acquireForReading(directory: string): DataDirectoryLock | null {
    const file = path.join(directory, LOCK_FILE);
    if (!fs.existsSync(file)) return null;
    const lock = new DataDirectoryLock(fs.openSync(file, 'r'), directory);
    try {
      if (tryLock(lock.#descriptor, { shared: true })) return lock;
      const problem = `data directory ${directory} is in use by ${holderOf(lock.#descriptor)}`;
      throw new CairnError('configuration', `${problem}; stop that node first`);
    } catch (error) {
      lock.release();
      throw error;
    }
  }

  /**
   * Releases the lock; a second call has no effect. The file stays: removing it would race with the
   * next holder.
   */
  release(): void {
    if (this.#descriptor < 0) return;
    fs.closeSync(this.#descriptor);
    this.#descriptor = -1;
  }
}

/** A copy with hard links has the same lock file, and a directory that was emptied and refilled has the same inode. */
function inodesOf(directory: string): string {
  return [directory, path.join(directory, LOCK_FILE)]
    .map((name) => fs.statSync(name, { bigint: true, throwIfNoEntry: false }))
    .map((stats) => `${stats?.dev}:${stats?.ino}`)
    .join();
}

/** Overwrites before it truncates, because a full disk may not give the file's block back. */
function writeHolder(descriptor: number): void {
  try {
    fs.ftruncateSync(descriptor, fs.writeSync(descriptor, `${process.pid}\n`, 0));
  } catch {
    // The process id only serves an error message, and must not keep a node on a full disk from starting.
  }
}

function holderOf(descriptor: number): string {
  const bytes = Buffer.alloc(HOLDER_BYTES);
  const text = bytes.toString('latin1', 0, fs.readSync(descriptor, bytes, 0, HOLDER_BYTES, 0));
  const match = /^(\d+)\n$/.exec(text);
  return match === null ? 'another process' : `process ${match[1]}`;
}
