// An import skips each line whose key is a lock in the file, or in the cluster (rule imports-leave-locks).

import { FileLocks, LEASE_PREFIX, Leases, lockKindOf, namesHolder } from '../../encoding/import/lock-names.js';
import { readKey, readRange } from '../api/keys.js';
import { ApiError } from '../api/request.js';
import type { Entry } from './entry.js';
import type { Locks } from './import-plan.js';

export class ConsoleLocks implements Locks {
  readonly #file = new FileLocks();
  #leases: Leases | null = null;

  async skips(found: Entry, target: Entry | null): Promise<boolean> {
    const { key, value } = target ?? found;
    if (this.#file.isLock(key, value) || target === null) return true;
    const kind = lockKindOf(key);
    try {
      if (kind !== 'etcd') return kind === 'lock' && namesHolder((await readKey(key))?.text);
      // The HTTP API does not show the lease of a key, so an existing key stays if any lease may hold it.
      return (await this.#readLeases()).mayHold(key) && (await readKey(key)) !== null;
    } catch (error) {
      // An import needs only the right to write.
      if (error instanceof ApiError && error.code === 'forbidden') return false;
      throw error;
    }
  }

  async #readLeases(): Promise<Leases> {
    if (this.#leases !== null) return this.#leases;
    const leases = (this.#leases = new Leases());
    for (let cursor: string | undefined; ;) {
      const page = await readRange({ prefix: LEASE_PREFIX, keysOnly: true, cursor });
      for (const { key } of page.items) leases.add(key);
      if (page.cursor === null) return leases;
      cursor = page.cursor;
    }
  }
}
