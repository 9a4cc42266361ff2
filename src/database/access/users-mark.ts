import type { Logger } from '../../base/logger.js';
import { readCheckedJson, replaceCheckedJson } from '../../encoding/codec/checked-json.js';
import type { SyncDisk } from '../../ports/disk.js';

/**
 * A file in the data directory that says that the cluster has users. If their table is damaged, a
 * node must not take authentication for off; without users it should go on.
 */
export class UsersMark {
  readonly #disk: SyncDisk;
  readonly #path: string;
  readonly #logger: Logger;
  isSet: boolean;

  constructor(disk: SyncDisk, dataDir: string, logger: Logger) {
    this.#disk = disk;
    this.#path = `${dataDir}/users.json`;
    this.#logger = logger;
    this.isSet = this.#isThere;
  }

  /** Durable when this returns. If the disk fails, the next call tries again. */
  set(): void {
    if (this.isSet) return;
    try {
      replaceCheckedJson(this.#disk, this.#path, { hasUsers: true });
      this.isSet = true;
    } catch (error) {
      this.#logger.warn({ error: (error as Error).message }, 'could not write down that the cluster has users');
    }
  }

  get #isThere(): boolean {
    try {
      return readCheckedJson(this.#disk, this.#path) !== null;
    } catch {
      // It is damaged, so it is there.
      return true;
    }
  }
}
