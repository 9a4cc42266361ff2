// An import skips each line whose key is a lock in the file, or in the cluster (rule imports-leave-locks).

import type { EtcdLeaseKeysJson } from '../../base/etcd-json.ts';
import { listEtcdLeaseKeys } from '../../client/management/calls.ts';
import {
  FileLocks,
  isClientLock,
  isNamedEtcdLock,
  LEASE_PREFIX,
  Leases,
  lockKindOf,
  type Verdict,
} from '../../encoding/import/lock-names.ts';
import { readKey, readRange } from '../api/keys.ts';
import { ApiError, send } from '../api/request.ts';
import type { Entry } from './entry.ts';
import type { Locks } from './import-plan.ts';

/** Any lease may hold a key such as `/locks/a`, and each lease costs a request. */
const MAX_LISTED_LEASES = 16;

export class ConsoleLocks implements Locks {
  readonly #file = new FileLocks();
  readonly #keysOfLeases = new Map<bigint, EtcdLeaseKeysJson | null>();
  #leases: Leases | null = null;

  async verdictOf(found: Entry, target: Entry | null): Promise<Verdict> {
    const { key, value } = target ?? found;
    const verdict = this.#file.verdictOf(key, value);
    if (verdict === 'lock' || target === null) return verdict;
    try {
      return (await this.#isHeld(key)) ? 'lock' : verdict;
    } catch (error) {
      // An import needs only the right to write.
      if (error instanceof ApiError && error.code === 'forbidden') return verdict;
      throw error;
    }
  }

  async #isHeld(key: string): Promise<boolean> {
    const kind = lockKindOf(key);
    if (kind !== 'etcd') return kind !== null && isClientLock(key, (await readKey(key))?.text);
    const leases = await this.#readLeases();
    const ids = leases.possibleHolders(key);
    if (ids.length === 0 || (await readKey(key)) === null) return false;
    // The HTTP API does not show the lease of a key, but it lists the keys of a lease. Without these lists, an
    // existing key that looks like a lock stays, because writing it would take a live lock from its lease.
    if (ids.length > MAX_LISTED_LEASES) return true;
    const looksLikeLock = isNamedEtcdLock(key) || leases.verdictOf(key, null) === 'lock';
    for (const id of ids) {
      if (!this.#keysOfLeases.has(id))
        this.#keysOfLeases.set(id, await send(listEtcdLeaseKeys(id.toString(16))).catch(nullIfRefused));
      const keys = this.#keysOfLeases.get(id);
      if (keys?.items.some((item) => item.key === key) === true) return true;
      if ((!keys || keys.items.length < keys.count) && looksLikeLock) return true;
    }
    return false;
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

/** The keyspace is not enabled, the user may not list keys, or the lease has ended or has too many keys. */
function nullIfRefused(error: unknown): null {
  if (error instanceof ApiError && [400, 403, 404, 413].includes(error.status)) return null;
  throw error;
}
