// The reserve of a disk is only free space, so another program can take it. The node could then not flush its memtable,
// and would take no deletes (rule full-disks-can-be-emptied). So when free space gets low, the node holds a part of the
// reserve as a file, the *ballast*. It removes that file when its own writes find no space.

import { errorMessage } from '../../base/error-message.js';
import type { Logger } from '../../base/logger.js';
import { Semaphore } from '../../base/semaphore.js';
import type { Disk } from '../../ports/disk.js';
import { writeFully } from '../../ports/file-io.js';
import type { Random } from '../../ports/random.js';

/** Free space is low below this multiple of the ballast's size. A disk with more space gets no ballast. */
const LOW_SPACE_FACTOR = 32;
const AMPLE_SPACE_FACTOR = 2 * LOW_SPACE_FACTOR;
/** Each slice is synced, so that the write-ahead log never waits behind the whole file. */
const SLICE_BYTES = 1024 * 1024;

export type DiskShares = Readonly<Record<'ballastBytes' | 'reserveBytes', number>>;

export interface BallastOptions extends DiskShares {
  readonly disk: Disk;
  readonly dataDir: string;
  readonly random: Random;
  readonly logger: Logger;
}

export class Ballast {
  /** The space that `release` would free. */
  bytes = 0;
  readonly #options: BallastOptions;
  readonly #path: string;
  readonly #permit = new Semaphore(1);
  #isClosed = false;

  constructor(options: BallastOptions) {
    const { blocking } = options.disk;
    this.#options = options;
    // Operators keep files named `ballast` for the same purpose, and the node must not remove those.
    this.#path = `${options.dataDir}/cairn.ballast`;
    if (!blocking.exists(this.#path)) return;
    const file = blocking.open(this.#path, 'read');
    this.bytes = file.size();
    file.close();
  }

  /** Writes the ballast if space is low and the reserve stays free, and removes it if space is ample. Only logs errors. */
  async review(freeBytes: number): Promise<void> {
    const { ballastBytes, reserveBytes } = this.#options;
    if (this.bytes > 0 && freeBytes >= AMPLE_SPACE_FACTOR * ballastBytes) await this.release();
    const isDue = freeBytes >= ballastBytes + reserveBytes && freeBytes < LOW_SPACE_FACTOR * ballastBytes;
    if (!isDue || this.bytes >= ballastBytes || this.#isClosed || !this.#permit.tryAcquire()) return;
    await this.#write().catch((error: unknown) => this.#warn(error));
    this.#permit.release();
  }

  /** Resolves to whether any space was freed. Only logs an error. */
  release(): Promise<boolean> {
    return this.#permit.run(() => this.#remove()).catch((error: unknown) => this.#warn(error));
  }

  /** Resolves when nothing is written any more. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#permit.run(() => Promise.resolve());
  }

  async #write(): Promise<void> {
    const { disk, random, ballastBytes } = this.#options;
    await this.#remove();
    // A file system that compresses would store zeros in no space.
    const slice = new Uint8Array(Math.min(SLICE_BYTES, ballastBytes));
    random.fill(slice);
    const file = await disk.open(this.#path, 'create');
    try {
      while (this.bytes < ballastBytes && !this.#permit.hasWaiters) {
        await writeFully(file, slice, this.bytes);
        await file.sync();
        this.bytes += slice.length;
      }
    } finally {
      await file.close();
    }
  }

  async #remove(): Promise<boolean> {
    const { disk, dataDir } = this.#options;
    this.bytes = 0;
    if (!(await disk.exists(this.#path))) return false;
    await disk.remove(this.#path);
    await disk.syncDirectory(dataDir);
    return true;
  }

  #warn(error: unknown): false {
    this.#options.logger.warn({ reason: errorMessage(error) }, 'could not write or remove the ballast file');
    return false;
  }
}
