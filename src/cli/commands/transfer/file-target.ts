import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createWriteStream, rmSync, type Stats } from 'node:fs';
import { open, rename, rm, stat, type FileHandle } from 'node:fs/promises';
import type { Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { UsageError } from '../../exit-code.js';

const OWNER_ONLY = 0o600;
/** Holds several pages, so that the next ones are received while one is written. */
const BUFFERED_BYTES = 2 << 20;

/**
 * A file that gets its name when it is whole, so that an export that fails leaves the last one.
 * Only the owner may read it, unless it replaces a file that others could read.
 */
export class FileTarget {
  readonly stream: Writable;
  /** Rejects when the file can't be written. */
  readonly failed: Promise<never>;
  readonly #file: string;
  /** The file itself if it is a pipe or a device. */
  readonly #part: string;

  private constructor(file: string, part: string) {
    this.#file = file;
    this.#part = part;
    this.stream = createWriteStream(part, { mode: OWNER_ONLY, highWaterMark: BUFFERED_BYTES });
    this.failed = new Promise((_, reject) => {
      this.stream.on('error', (error) => reject(cannotWrite(file, error)));
    });
    this.failed.catch(() => undefined);
  }

  static async open(file: string): Promise<FileTarget> {
    const found = await stat(file).catch(() => null);
    if (found?.isDirectory() === true) throw new UsageError(`can't write ${JSON.stringify(file)}: it is a directory`);
    // Another export may write the same file now.
    const part = `${file}.${randomBytes(4).toString('hex')}.part`;
    const target = new FileTarget(file, found === null || found.isFile() ? part : file);
    await Promise.race([once(target.stream, 'open'), target.failed]);
    return target;
  }

  async finish(): Promise<void> {
    this.stream.end();
    await Promise.race([finished(this.stream), this.failed]);
    if (this.#part === this.#file) return;
    const handle = await open(this.#part, 'r+');
    try {
      const replaced = await stat(this.#file).catch(() => null);
      if (replaced !== null) await copyAccess(replaced, handle);
      await handle.sync();
    } finally {
      await handle.close();
    }
    await rename(this.#part, this.#file);
  }

  async abandon(): Promise<void> {
    this.stream.destroy();
    if (this.#part !== this.#file) await rm(this.#part, { force: true });
  }

  /**
   * Removes the part when the process ends. No later export would replace it, as each has its own.
   */
  removeAtOnce(): void {
    if (this.#part !== this.#file) rmSync(this.#part, { force: true });
  }
}

/**
 * The mode means the same only with the same group. If either can't be set, the file stays its
 * owner's.
 */
async function copyAccess({ uid, gid, mode }: Stats, file: FileHandle): Promise<void> {
  try {
    await file.chown(process.geteuid?.() === 0 ? uid : -1, gid);
    await file.chmod(mode & 0o777);
  } catch {
    // The user is not in that group, or the file system has no owners.
  }
}

function cannotWrite(file: string, error: Error): UsageError {
  return new UsageError(`can't write ${JSON.stringify(file)}: ${error.message}`, { cause: error });
}
