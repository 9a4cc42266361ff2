import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createWriteStream, rmSync, type Stats, type WriteStream } from 'node:fs';
import { open, rename, rm, stat, type FileHandle } from 'node:fs/promises';
import { dirname } from 'node:path';
import { finished } from 'node:stream/promises';
import { syncIfPossible } from '../../../platform/disk/user-files.ts';
import { UsageError } from '../../exit-code.ts';

const OWNER_ONLY = 0o600;
/** Holds several pages, so that the next ones are received while one is written. */
const BUFFERED_BYTES = 2 << 20;
/** A sync begins after so many further bytes, so that the disk works during the export, not after it. */
const SYNC_BYTES = 16 << 20;
const SYNC_CHECK_MS = 50;

/**
 * Writes a temporary file and renames it when it is complete, so that a failed export keeps the previous file. Only the
 * owner may read the file, unless it replaces a file that others could read.
 */
export class FileTarget {
  readonly stream: WriteStream;
  /** Rejects when the file can't be written. */
  readonly failed: Promise<never>;
  readonly #file: string;
  /** The path of the temporary file, or of the target itself if that is a pipe or a device. */
  readonly #part: string;
  #syncTimer: NodeJS.Timeout | undefined;
  /** The running sync. A failed sync is kept here, because a later sync would not report the failure. */
  #earlySync: Promise<void> | null = null;
  #syncedBytes = 0;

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
    if (target.#part !== file) target.#syncTimer = setInterval(() => target.#syncEarly(), SYNC_CHECK_MS).unref();
    return target;
  }

  async finish(): Promise<void> {
    clearInterval(this.#syncTimer);
    this.stream.end();
    await Promise.race([finished(this.stream), this.failed]);
    if (this.#part === this.#file) return;
    await this.#earlySync;
    const handle = await open(this.#part, 'r+');
    try {
      const replaced = await stat(this.#file).catch(() => null);
      if (replaced !== null) await copyAccess(replaced, handle);
      await handle.sync();
    } finally {
      await handle.close();
    }
    await rename(this.#part, this.#file);
    syncIfPossible(dirname(this.#file));
  }

  async abandon(): Promise<void> {
    clearInterval(this.#syncTimer);
    this.stream.destroy();
    if (this.#part !== this.#file) await rm(this.#part, { force: true });
  }

  /** Removes the temporary file when the process ends. Its name is unique, so no later export would replace it. */
  removeAtOnce(): void {
    if (this.#part !== this.#file) rmSync(this.#part, { force: true });
  }

  #syncEarly(): void {
    const { bytesWritten } = this.stream;
    if (this.#earlySync !== null || bytesWritten - this.#syncedBytes < SYNC_BYTES) return;
    this.#syncedBytes = bytesWritten;
    this.#earlySync = syncData(this.#part).then(() => void (this.#earlySync = null));
    // `finish` gets its error.
    this.#earlySync.catch(() => undefined);
  }
}

async function syncData(file: string): Promise<void> {
  const handle = await open(file, 'r+');
  try {
    await handle.datasync();
  } finally {
    await handle.close();
  }
}

/** Copies owner, group and mode. A mode is safe only with the same group, so on a failure the file stays private. */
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
