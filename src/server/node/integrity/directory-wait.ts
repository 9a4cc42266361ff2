// The storage layers reach their files by path, and end the process if a path fails. But an operator who has moved the
// data directory by mistake can move it back. So the log and the engine get a disk and an executor whose calls wait for
// the directory (rule lost-files-stop-writes). `FileCheck` meanwhile stops the writes, and tells the operator.

import { CairnError } from '../../../base/errors.ts';
import { sleep } from '../../../ports/backoff.ts';
import type { Clock } from '../../../ports/clock.ts';
import { DiskError, type Disk } from '../../../ports/disk.ts';
import type { Executor, JobMap } from '../../../ports/executor.ts';
import { isCorruption } from '../../../storage/engine/damage/read-errors.ts';
import { TABLES_DIRECTORY } from '../../../storage/engine/open-tree.ts';
import { logDirectory } from '../format-1/prepare.ts';

const CHECK_INTERVAL_MS = 250;

interface DirectoryWaitOptions<Jobs extends JobMap> {
  readonly dataDir: string;
  readonly disk: Disk;
  readonly executor: Executor<Jobs>;
  readonly clock: Clock;
  readonly isDirectoryInPlace?: () => Promise<boolean>;
}

export class DirectoryWait<Jobs extends JobMap> {
  /** A node waits neither at its start, when it creates the folders, nor when it stops. */
  isEnabled = false;
  readonly disk: Disk;
  readonly executor: Executor<Jobs>;
  readonly #options: DirectoryWaitOptions<Jobs>;

  constructor(options: DirectoryWaitOptions<Jobs>) {
    const { disk, executor } = options;
    this.#options = options;
    this.disk = {
      blocking: disk.blocking,
      open: (path, mode) => this.#call(() => disk.open(path, mode)),
      rename: (from, to) => this.#call(() => disk.rename(from, to)),
      remove: (path, pause) => this.#call(() => disk.remove(path, pause)),
      list: (path) => this.#call(() => disk.list(path)),
      makeDirectory: (path) => this.#call(() => disk.makeDirectory(path)),
      syncDirectory: (path) => this.#call(() => disk.syncDirectory(path)),
      hasOtherNames: (path) => this.#call(() => disk.hasOtherNames(path)),
      exists: (path) => disk.exists(path),
      freeBytes: (path) => disk.freeBytes(path),
    };
    this.executor = {
      run: (name, input, priority) =>
        executor.run(name, input, priority).catch((error: unknown) => this.#failJob(error)),
      close: () => executor.close(),
    };
  }

  async #call<T>(call: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await call();
      } catch (error) {
        if (!isAbsent(error) || !(await this.#waitIfMoved())) throw error;
      }
    }
  }

  /** A job may have written a part of its table. After `unavailable`, the engine removes that part and starts again. */
  async #failJob(cause: unknown): Promise<never> {
    // A worker reports an absent input as corruption.
    if (!(isAbsent(cause) || isCorruption(cause)) || !(await this.#waitIfMoved())) throw cause;
    throw new CairnError('unavailable', 'the data directory was moved during this job', { cause });
  }

  /** Resolves to true if the directory was absent and is back. Another directory at the same path does not count. */
  async #waitIfMoved(): Promise<boolean> {
    const { clock, isDirectoryInPlace } = this.#options;
    if (!this.isEnabled || (await this.#hasFolders())) return false;
    while (this.isEnabled) {
      await sleep(clock, CHECK_INTERVAL_MS);
      if ((await this.#hasFolders()) && (await isDirectoryInPlace?.()) !== false) return true;
    }
    return false;
  }

  async #hasFolders(): Promise<boolean> {
    const { disk, dataDir } = this.#options;
    return (await disk.exists(logDirectory(dataDir))) && disk.exists(`${dataDir}/${TABLES_DIRECTORY}`);
  }
}

function isAbsent(error: unknown): boolean {
  return error instanceof DiskError && error.code === 'ENOENT';
}
