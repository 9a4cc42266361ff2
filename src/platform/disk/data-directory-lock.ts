import fs from 'node:fs';
import path from 'node:path';
import { CairnError } from '../../base/errors.ts';
import { requireNative } from '../../base/native-module.ts';
import { makeDirectoryDurablySync } from '../../ports/file-io.ts';
import { isOpenAt, NodeSyncDisk } from './node-disk.ts';

const { tryLock } = requireNative('fs-native-extensions') as typeof import('fs-native-extensions');
const LOCK_FILE = 'LOCK';
/** Operators take LOCK for a leftover, and remove it. The lock on this file still keeps a second process out. */
const OWNER_FILE = 'cairn.owner';
/** Enough for a process id and a newline. */
const HOLDER_BYTES = 32;

/**
 * An exclusive lock on a data directory. The kernel holds it on open files, so it ends with the
 * process, however that dies. The files have the holder's process id, for the error message.
 */
export class DataDirectoryLock {
  readonly #directory: string;
  /** The descriptors of the directory and its lock files, by path. */
  readonly #descriptors = new Map<string, number>();

  private constructor(directory: string) {
    this.#directory = directory;
  }

  /**
   * False if the path leads to another directory or LOCK than at the start, or if the lock is released. A copy with hard
   * links has the same LOCK, and a directory that was emptied and refilled is the same directory.
   */
  async isInPlace(): Promise<boolean> {
    for (const name of [this.#directory, path.join(this.#directory, LOCK_FILE)]) {
      const descriptor = this.#descriptors.get(name);
      if (descriptor === undefined || !(await isOpenAt(descriptor, name))) return false;
    }
    return true;
  }

  /** Makes a missing directory. A `configuration` error when another process holds the lock. */
  static acquire(directory: string): DataDirectoryLock {
    const lock = new DataDirectoryLock(directory);
    let isLocked = false;
    try {
      makeDirectoryDurablySync(new NodeSyncDisk(), directory);
      lock.#open(directory, fs.constants.O_RDONLY);
      lock.#take(LOCK_FILE);
      isLocked = true;
      lock.#take(OWNER_FILE);
      return lock;
    } catch (error) {
      // LOCK suffices if only the second file cannot be opened, for example on a full disk.
      if (isLocked && !(error instanceof CairnError)) return lock;
      lock.release();
      if (error instanceof CairnError) throw error;
      const { message } = error as Error;
      throw new CairnError('configuration', `data directory ${directory} can't be used: ${message}`, { cause: error });
    }
  }

  /**
   * Takes a shared lock, which keeps a node from starting. It writes nothing, so it works on a read-only mount. Returns
   * null for a directory without a lock file. Throws `configuration` if a node is running.
   */
  static acquireForReading(directory: string): DataDirectoryLock | null {
    const files = [LOCK_FILE, OWNER_FILE]
      .map((name) => path.join(directory, name))
      .filter((file) => fs.existsSync(file));
    const lock = new DataDirectoryLock(directory);
    let isLocked = false;
    try {
      for (const file of files) {
        const descriptor = lock.#open(file, fs.constants.O_RDONLY);
        if (!tryLock(descriptor, { shared: true })) {
          const problem = `data directory ${directory} is in use by ${holderOf(descriptor)}`;
          throw new CairnError('configuration', `${problem}; stop that node first`);
        }
        isLocked = true;
      }
      return files.length === 0 ? null : lock;
    } catch (error) {
      // The second file belongs to root if `sudo cairn auth reset` has created it.
      if (isLocked && (error as NodeJS.ErrnoException).code === 'EACCES') return lock;
      lock.release();
      throw error;
    }
  }

  /**
   * Releases the lock; a second call has no effect. The files stay: removing them would race with the
   * next holder.
   */
  release(): void {
    for (const descriptor of this.#descriptors.values()) fs.closeSync(descriptor);
    this.#descriptors.clear();
  }

  #open(file: string, flags: number): number {
    const descriptor = fs.openSync(file, flags, 0o640);
    this.#descriptors.set(file, descriptor);
    return descriptor;
  }

  #take(name: string): void {
    const file = path.join(this.#directory, name);
    const descriptor = this.#open(file, fs.constants.O_RDWR | fs.constants.O_CREAT);
    // Tools that deduplicate files would turn equal files into one file, which cannot be locked twice.
    const text = name === LOCK_FILE ? `${process.pid}\n` : `process ${process.pid}\n`;
    if (lockOrThrow(descriptor, file)) return writeHolder(descriptor, text);
    // Readers do not write their process id.
    const holder = tryLock(descriptor, { shared: true }) ? '`cairn salvage`' : holderOf(descriptor);
    throw new CairnError('configuration', `data directory ${this.#directory} is in use by ${holder}`);
  }
}

function lockOrThrow(descriptor: number, file: string): boolean {
  try {
    return tryLock(descriptor);
  } catch (error) {
    throw new CairnError('configuration', `${file} can't be locked: ${(error as Error).message}`, { cause: error });
  }
}

/** Overwrites before it truncates, because a full disk may not give the file's block back. */
function writeHolder(descriptor: number, text: string): void {
  try {
    fs.ftruncateSync(descriptor, fs.writeSync(descriptor, text, 0));
  } catch {
    // The process id only serves an error message, and must not keep a node on a full disk from starting.
  }
}

function holderOf(descriptor: number): string {
  const bytes = Buffer.alloc(HOLDER_BYTES);
  const text = bytes.toString('latin1', 0, fs.readSync(descriptor, bytes, 0, HOLDER_BYTES, 0));
  const match = /^(?:process )?(\d+)\n$/.exec(text);
  return match === null ? 'another process' : `process ${match[1]}`;
}
