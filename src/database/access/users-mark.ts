import type { Logger } from '../../base/logger.ts';
import { readCheckedJson, replaceCheckedJson } from '../../encoding/codec/checked-json.ts';
import type { SyncDisk } from '../../ports/disk.ts';

/**
 * A marker file in the data directory, which records that the cluster has users. If the table with the
 * users is damaged, a node with this file fails closed. A node without the file keeps serving.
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
      this.#logger.warn(
        { error: (error as Error).message },
        'could not write the marker file users.json, ' +
          'which keeps this node from admitting anonymous clients if its stored users are ever damaged; ' +
          'check the disk',
      );
    }
  }

  get #isThere(): boolean {
    try {
      return readCheckedJson(this.#disk, this.#path) !== null;
    } catch {
      // A damaged file exists too.
      return true;
    }
  }
}
