import { CairnError } from '../../base/errors.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import { errorCodeOf } from '../disk/error-code.ts';

const AT_ONCE = 2;
const LIMIT_MS = 60_000;
const MISSING_FOLDER: Readonly<Record<string, string>> = {
  ENOENT: 'check the path, or create or mount the folder',
  ENOTDIR: 'a part of its path is a file',
};

/**
 * Limits the file system calls on a mounted folder. A call may hang while the folder's server is down, and then blocks
 * a thread of libuv's pool. So only a few calls run at a time, and a call times out after a minute without progress.
 * Progress of a running call also restarts the timeouts of the waiting calls.
 */
export class FolderCalls {
  readonly #folder: string;
  readonly #clock: Clock;
  readonly #permits: Semaphore;
  /** For each waiting call, the function that restarts its timeout. */
  readonly #waiting = new Set<() => void>();

  constructor(folder: string, clock: Clock, atOnce = AT_ONCE) {
    this.#permits = new Semaphore(atOnce);
    this.#folder = folder;
    this.#clock = clock;
  }

  /**
   * `call` reports progress with its argument. A call that has waited too long for its turn never
   * starts.
   */
  run<T>(call: (progress: () => void) => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      let timer: Timer | null = null;
      const setLimit = (): void => {
        timer?.cancel();
        timer = this.#clock.setTimer(LIMIT_MS, () => {
          this.#waiting.delete(setLimit);
          this.#permits.cancel(request);
          const found = `no answer for ${LIMIT_MS / 1000} s; if it is mounted, its server may be down`;
          reject(new CairnError('unavailable', `folder ${this.#folder}: ${found}`));
        });
      };
      const progress = (): void => {
        setLimit();
        for (const setOther of this.#waiting) setOther();
      };
      const start = (): void => {
        this.#waiting.delete(setLimit);
        setLimit();
        const end = (): void => {
          progress();
          timer?.cancel();
          this.#permits.release();
        };
        void call(progress).then(resolve, reject).finally(end);
      };
      setLimit();
      this.#waiting.add(setLimit);
      const request = this.#permits.request(start);
    });
  }
}

/** Converts a file system error to `disk_full` or `unavailable`. A CairnError is returned unchanged. */
export function folderError(folder: string, error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  const { message, path } = error as NodeJS.ErrnoException;
  const code = errorCodeOf(error as NodeJS.ErrnoException);
  const isFull = code === 'ENOSPC' || code === 'EDQUOT';
  const found = (path === folder ? MISSING_FOLDER[code ?? ''] : undefined) ?? message;
  const text = `folder ${folder}: ${problemOf(code, path === folder)} (${found})`;
  return new CairnError(isFull ? 'disk_full' : 'unavailable', text, { cause: error });
}

function problemOf(code: string | undefined, isFolderItself: boolean): string {
  switch (code) {
    case 'ENOENT':
    case 'ENOTDIR':
      return isFolderItself ? 'it does not exist on this node' : 'a file was moved or deleted while it was in use';
    case 'EACCES':
    case 'EPERM':
      return `user ${process.geteuid?.() ?? ''} of this process lacks the permission to read or write there`;
    case 'EROFS':
      return 'the file system is read-only; under systemd, ReadWritePaths= must name the folder';
    case 'ENOSPC':
    case 'EDQUOT':
      return 'the disk is full, or its quota is used up';
    default:
      return 'a file operation has failed';
  }
}
