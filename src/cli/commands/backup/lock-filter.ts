// A restore into a running cluster skips each key that is a lock now, or was one at the restored time (rule
// restores-leave-locks). encoding/import/lock-names.ts says why, and which keys are locks.

import { ClientError } from '../../../client/errors.js';
import type { CairnClient } from '../../../client/index.js';
import { etcdKeyOf, NO_LEASE } from '../../../database/commands/etcd/layout.js';
import type { LeaseId } from '../../../encoding/codec/etcd-messages.js';
import { isEtcdLock, LEASE_PREFIX, Leases, lockKindOf, namesHolder } from '../../../encoding/import/lock-names.js';
import type { Difference } from '../../../streams/backup/restore/differences.js';
import { keyspaceState, readEtcd, throwUnless, type KeyspaceState } from '../etcd/keyspace-calls.js';
import { KeyCount } from './conditional-writes.js';

export class LockFilter {
  /** The keys of locks that differ from the restored state. */
  readonly skipped = new KeyCount();
  /** The leases that the skipped keys had in the backup. */
  readonly pastLeases = new Set<LeaseId>();
  readonly #client: CairnClient;
  readonly #historyAt: number | null;
  #keyspaceState: Promise<KeyspaceState> | null = null;
  #leasesInHistory: Promise<Leases> | null = null;

  /** Values from the history lack their leases, so the filter reads those at the revision `historyAt`. */
  constructor(client: CairnClient, historyAt: number | null = null) {
    this.#client = client;
    this.#historyAt = historyAt;
  }

  async withoutLocks(page: readonly Difference[]): Promise<readonly Difference[]> {
    const candidates = page.filter(({ past, nowRevision }) => past.revision !== nowRevision && mayBeLock(past.key));
    const verdicts = await Promise.all(candidates.map((difference) => this.isLock(difference)));
    const locks = new Set(candidates.filter((_, i) => verdicts[i]));
    for (const { past } of locks) {
      this.skipped.add(past.key);
      if (past.value?.etcd !== undefined) this.pastLeases.add(past.value.etcd.lease);
    }
    return locks.size === 0 ? page : page.filter((difference) => !locks.has(difference));
  }

  async isLock({ past: { key, value }, nowRevision }: Difference): Promise<boolean> {
    const name = key.toString('latin1');
    const kind = lockKindOf(name);
    if (kind === null || kind === 'renewal-or-queue') return kind !== null;
    if (kind === 'lock' ? namesHolder(value?.bytes) : isEtcdLock(name, value?.etcd?.lease ?? NO_LEASE)) return true;
    if ((kind === 'lock' || nowRevision !== 0) && (await this.isHeld(key))) return true;
    if (kind === 'lock' || value === null || this.#historyAt === null) return false;
    try {
      return isEtcdLock(name, await this.#leaseOf(key, this.#historyAt));
    } catch (error) {
      // The keyspace has not changed since that revision, so the key was what it is now.
      if (error instanceof ClientError && error.extra['etcd'] === 'future_revision') return false;
      throwUnless('compacted', error);
      // Below a compaction, a leader up to release 0.7.0 shows only which leases existed.
      const leases = await (this.#leasesInHistory ??= readLeases(this.#client, this.#historyAt));
      return nowRevision === 0 && leases.mayHold(name);
    }
  }

  /** Whether the key is a lock now. Its name must be of the kind `lock` or `etcd`. */
  async isHeld(key: Buffer): Promise<boolean> {
    const name = key.toString('latin1');
    if (lockKindOf(name) === 'etcd') return isEtcdLock(name, await this.#leaseOf(key, 0));
    return namesHolder((await this.#client.getRaw(key))?.bytes);
  }

  /** The revision 0 means now. */
  async #leaseOf(key: Buffer, revision: number): Promise<LeaseId> {
    if ((await (this.#keyspaceState ??= keyspaceState(this.#client))) !== 'open') return NO_LEASE;
    const requestRange = { key: etcdKeyOf(key), revision, keysOnly: true };
    const { txn } = await readEtcd(this.#client, { success: [{ requestRange }] });
    return txn!.responses[0]!.responseRange!.kvs[0]?.lease ?? NO_LEASE;
  }
}

export async function readLeases(client: CairnClient, at?: number): Promise<Leases> {
  const leases = new Leases();
  for await (const { key } of client.rangeKeys({ prefix: LEASE_PREFIX, ...(at !== undefined && { at }) }))
    leases.add(key);
  return leases;
}

function mayBeLock(key: Buffer): boolean {
  return lockKindOf(key.toString('latin1')) !== null;
}
