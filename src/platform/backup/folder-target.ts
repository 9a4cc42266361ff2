// A backup target in a folder must behave like an object store: a file is complete or absent, and
// it is durable when the write resolves, also on NFS and after a crash. So each file is written
// under a temporary name, synced, and then renamed, or linked if it must be new. A mount that is
// missing looks like an empty folder, so a write also checks that the folder is still the same.
import { randomUUID } from 'node:crypto';
import { constants, type Dirent } from 'node:fs';
import fs from 'node:fs/promises';
import path from 'node:path';
import { CairnError } from '../../base/errors.ts';
import type { BackupFile, BackupTarget } from '../../ports/backup-target.ts';
import type { Clock } from '../../ports/clock.ts';
import { checkFileName, checkPrefix, isFileName } from './file-name.ts';
import { FolderCalls, folderError } from './folder-calls.ts';

/** The prefix of files that are being written. They lie in the top folder. */
const TEMPORARY = '.cairn-part-';
const OLD_MS = 24 * 3_600_000;
/** The umask decides about the group. Others may never read a backup. */
const FILE_MODE = 0o660;
export const FOLDER_MODE = 0o770;
const ATTEMPTS = 3;
/** A file is read in pieces of this size, and each one counts as progress. */
const PIECE_BYTES = 256 << 10;

/** How a target gets to its folder. A feed has its own way, which checks the allow list. */
export interface FolderAccess {
  readonly calls: FolderCalls;
  /** Resolves with the path without links. Each call on a file begins with it. */
  readonly realPath: () => Promise<string>;
}

/** A folder that all nodes mount. Works on a local disk and on NFS. */
export class FolderTarget implements BackupTarget {
  readonly address: string;
  readonly #calls: FolderCalls;
  readonly #realPath: () => Promise<string>;
  /** Which folder the last file was written to. */
  #folderId = '';

  /** `folder` is an absolute path. It must exist: a new one would hide that a mount is missing. */
  constructor(folder: string, clock: Clock, access?: FolderAccess) {
    this.address = folder;
    this.#calls = access?.calls ?? new FolderCalls(folder, clock);
    this.#realPath = access?.realPath ?? (() => fs.realpath(folder));
  }

  async list(prefix: string): Promise<readonly BackupFile[]> {
    checkPrefix(prefix);
    return await this.#run(async (progress) => {
      const files: BackupFile[] = [];
      await this.#collect('', prefix, files, progress);
      return files.sort((a, b) => (a.name < b.name ? -1 : 1));
    });
  }

  /** Goes down from the folder itself and follows no links. */
  async #collect(above: string, prefix: string, files: BackupFile[], progress: () => void): Promise<void> {
    for (const entry of await this.#entries(above)) {
      const name = above + entry.name;
      if (!isFileName(name)) continue;
      progress();
      if (entry.isDirectory()) {
        const inside = `${name}/`;
        if (inside.startsWith(prefix) || prefix.startsWith(inside))
          await this.#collect(inside, prefix, files, progress);
      } else if (entry.isFile() && name.startsWith(prefix)) {
        const found = await unlessMissing(fs.lstat(path.join(this.address, name)));
        if (found !== null) files.push({ name, bytes: found.size });
      }
    }
  }

  async #entries(above: string): Promise<Dirent[]> {
    const reading = fs.readdir(path.join(this.address, above), { withFileTypes: true });
    return above === '' ? await reading : ((await unlessMissing(reading)) ?? []);
  }

  async read(name: string): Promise<Uint8Array | null> {
    checkFileName(name);
    return await this.#run(async (progress) => {
      const file = await unlessMissing(this.#locate(await this.#realPath(), name));
      return file === null ? null : await unlessMissing(readWhole(file, progress));
    });
  }

  async write(name: string, bytes: Uint8Array): Promise<void> {
    checkFileName(name);
    await this.#run((progress) => this.#store(name, bytes, fs.rename, progress));
  }

  async create(name: string, bytes: Uint8Array): Promise<boolean> {
    checkFileName(name);
    return await this.#run(async (progress) => {
      const file = await unlessMissing(this.#locate(await this.#realPath(), name));
      if (file !== null && (await unlessMissing(fs.lstat(file))) !== null) return false;
      return await this.#store(name, bytes, linkNew, progress);
    });
  }

  async remove(name: string): Promise<void> {
    checkFileName(name);
    await this.#run(async () => {
      const root = await this.#realPath();
      const file = await unlessMissing(this.#locate(root, name));
      if (file === null) return;
      await unlessMissing(fs.unlink(file));
      await removeEmptyFolders(root, file);
    });
  }

  async #run<T>(call: (progress: () => void) => Promise<T>): Promise<T> {
    try {
      return await this.#calls.run(call);
    } catch (error) {
      throw folderError(this.address, error);
    }
  }

  /**
   * The path of a file. Rejects with ENOENT without its folder, and if a link would lead elsewhere.
   */
  async #locate(root: string, name: string): Promise<string> {
    const expected = path.join(root, path.dirname(name));
    const found = await fs.realpath(expected);
    if (found === expected) return path.join(root, name);
    const text =
      `folder ${this.address}: ${path.dirname(name)} is a link to ${found}; ` + 'replace the link with a real folder';
    throw new CairnError('unavailable', text);
  }

  /** Returns the path of a file, and makes its folder if there is none. */
  async #makeFolder(root: string, name: string): Promise<string> {
    const file = await unlessMissing(this.#locate(root, name));
    if (file !== null) return file;
    const folder = await this.#makeFolder(root, path.dirname(name));
    // With `recursive`, it is no error if another node has just made the folder.
    await fs.mkdir(folder, { recursive: true, mode: FOLDER_MODE });
    return await this.#locate(root, name);
  }

  /** Writes a temporary file, calls `give` to give the file its final name, and resolves with the result of `give`. */
  async #store<T>(
    name: string,
    bytes: Uint8Array,
    give: (from: string, to: string) => Promise<T>,
    progress: () => void,
  ): Promise<T> {
    const root = await this.#realPath();
    const temporary = path.join(root, `${TEMPORARY}${randomUUID()}`);
    try {
      const writtenMs = await writeWhole(temporary, bytes, progress);
      const folderId = await this.#checkMount(root, writtenMs);
      const result = await this.#give(root, name, (file) => give(temporary, file));
      await syncFolders(root, path.join(root, name));
      this.#folderId = folderId;
      return result;
    } finally {
      // If this fails, the file is removed when it is old.
      await fs.rm(temporary, { force: true }).catch(() => {});
    }
  }

  /** Another node may remove a folder that is empty at the moment. */
  async #give<T>(root: string, name: string, give: (file: string) => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await give(await this.#makeFolder(root, name));
      } catch (error) {
        if (!isMissing(error) || attempt === ATTEMPTS) throw error;
      }
    }
  }

  /**
   * Finds a missing mount, and removes old temporary files. `nowMs` is by the clock that gives
   * files their times, which may be that of a server. Resolves with the identity of the folder.
   */
  async #checkMount(root: string, nowMs: number): Promise<string> {
    const { dev, ino } = await fs.stat(root, { bigint: true });
    const folderId = `${dev}:${ino}`;
    const names = await fs.readdir(root);
    const temporary = names.filter((name) => name.startsWith(TEMPORARY));
    if (this.#folderId !== '' && this.#folderId !== folderId && temporary.length === names.length) {
      const text = `folder ${this.address} is empty, although files were written to it before; is it still mounted?`;
      throw new CairnError('unavailable', text);
    }
    for (const name of temporary) {
      const file = path.join(root, name);
      const found = await unlessMissing(fs.lstat(file));
      if (found !== null && nowMs - found.mtimeMs > OLD_MS) await fs.rm(file, { force: true });
    }
    return folderId;
  }
}

/** Whether there is no file with this name. There may be a folder. */
function isMissing(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'ENOENT' || code === 'ENOTDIR' || code === 'EISDIR';
}

export async function unlessMissing<T>(call: Promise<T>): Promise<T | null> {
  try {
    return await call;
  } catch (error) {
    if (isMissing(error)) return null;
    throw error;
  }
}

async function readWhole(file: string, progress: () => void): Promise<Uint8Array> {
  await using handle = await fs.open(file, constants.O_RDONLY | constants.O_NOFOLLOW);
  const pieces: Uint8Array[] = [];
  for (;;) {
    const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(PIECE_BYTES));
    if (bytesRead === 0) return Buffer.concat(pieces);
    pieces.push(buffer.subarray(0, bytesRead));
    progress();
  }
}

/** Resolves with the time of the file when it is on disk. */
async function writeWhole(file: string, bytes: Uint8Array, progress: () => void): Promise<number> {
  const handle = await fs.open(file, 'wx', FILE_MODE);
  try {
    // `writeFile` would write only 512 KiB in each turn of the event loop.
    for (let at = 0; at < bytes.length;) at += (await handle.write(bytes, at)).bytesWritten;
    progress();
    await handle.sync();
    progress();
    return (await handle.stat()).mtimeMs;
  } finally {
    await handle.close();
  }
}

/** False if the name is taken. */
async function linkNew(from: string, to: string): Promise<boolean> {
  try {
    await fs.link(from, to);
    return true;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'EEXIST') throw error;
    // An NFS client that gets no answer sends the call again, and then finds its own link: open(2),
    // O_EXCL.
    return (await fs.lstat(from)).nlink === 2;
  }
}

/**
 * Syncs all folders up to the root: another node may have made them and crashed before its sync.
 */
async function syncFolders(root: string, file: string): Promise<void> {
  for (let folder = path.dirname(file); ; folder = path.dirname(folder)) {
    await syncFolder(folder);
    if (folder === root) return;
  }
}

export async function syncFolder(folder: string): Promise<void> {
  const handle = await fs.open(folder, constants.O_RDONLY);
  try {
    await handle.sync();
  } catch (error) {
    // Some file systems can't sync a folder, such as SMB. PostgreSQL ignores the same errors.
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'EINVAL' && code !== 'EBADF') throw error;
  } finally {
    await handle.close();
  }
}

async function removeEmptyFolders(root: string, file: string): Promise<void> {
  for (let folder = path.dirname(file); folder !== root; folder = path.dirname(folder)) {
    try {
      await fs.rmdir(folder);
    } catch {
      return;
    }
  }
}
