// Locks and elections describe programs that run now. A restore that deleted a lock would let a second program acquire
// it, and a lock that came back would have no holder to release it. So a restore into a running cluster skips each key
// that is a lock now, or was one at the restored time (rule restores-leave-locks).
//
// In etcd, a lock is only a key with a lease. Other keys have leases too, so a lock is recognized by its name.

import { etcdKindOf } from '../../../base/etcd-keys.js';
import { ClientError } from '../../../client/errors.js';
import type { CairnClient } from '../../../client/index.js';
import { lockKeyKind } from '../../../client/locks/lock-keys.js';
import { etcdKeyOf, NO_LEASE } from '../../../database/commands/etcd/layout.js';
import type { LeaseId } from '../../../encoding/codec/etcd-messages.js';
import type { Difference } from '../../../streams/backup/restore/differences.js';
import { keyspaceState, readEtcd, throwUnless, type KeyspaceState } from '../etcd/keyspace-calls.js';
import { KeyCount } from './conditional-writes.js';

/** The locks of python-etcd3 and etcd3gw, and the leader key of Patroni. */
const NAMED_LOCK = /^\{etcd\}(?:\/locks\/|.*\/leader$)/s;
/** The services Lock and Election, Go's `concurrency` and npm's elections end a key with the id of its lease. */
const ID_AT_END = /\/(-?[\da-f]{1,20})$/;
/** A random lease id nearly always has this many digits. */
const MIN_RANDOM_ID_DIGITS = 14;

export class LockFilter {
  /** The keys of locks that differ from the restored state. */
  readonly skipped = new KeyCount();
  /** The leases that the skipped keys had in the backup. */
  readonly pastLeases = new Set<LeaseId>();
  readonly #client: CairnClient;
  readonly #historyAt: number | null;
  #keyspaceState: Promise<KeyspaceState> | null = null;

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

  async isLock(difference: Difference): Promise<boolean> {
    const { key, value } = difference.past;
    if (!mayBeLock(key)) return false;
    const kind = lockKeyKind(key.toString('latin1'));
    if (kind === null) return this.#isEtcdLock(difference);
    // An application may keep its own data under a key such as lock:{door}.
    return kind !== 'lock' || namesHolder(value) || namesHolder(await this.#client.getRaw(key));
  }

  async #isEtcdLock({ past: { key, value }, nowRevision }: Difference): Promise<boolean> {
    const name = key.toString('latin1');
    if (isEtcdLock(name, value?.etcd?.lease ?? NO_LEASE)) return true;
    if ((await (this.#keyspaceState ??= keyspaceState(this.#client))) !== 'open') return false;
    if (nowRevision !== 0 && isEtcdLock(name, await this.#leaseOf(key, 0))) return true;
    if (value === null || this.#historyAt === null) return false;
    try {
      return isEtcdLock(name, await this.#leaseOf(key, this.#historyAt));
    } catch (error) {
      if (!(error instanceof ClientError) || error.extra['etcd'] !== 'future_revision') throwUnless('compacted', error);
      // The keyspace cannot be read at that revision, so the name alone decides. A lock that came back without its
      // lease would never end.
      return nowRevision === 0 && (NAMED_LOCK.test(name) || ID_AT_END.exec(name)![1]!.length >= MIN_RANDOM_ID_DIGITS);
    }
  }

  /** The revision 0 means now. */
  async #leaseOf(key: Buffer, revision: number): Promise<LeaseId> {
    const requestRange = { key: etcdKeyOf(key), revision, keysOnly: true };
    const { txn } = await readEtcd(this.#client, { success: [{ requestRange }] });
    return txn!.responses[0]!.responseRange!.kvs[0]?.lease ?? NO_LEASE;
  }
}

function mayBeLock(key: Buffer): boolean {
  const name = key.toString('latin1');
  return etcdKindOf(key) === 'key' ? NAMED_LOCK.test(name) || ID_AT_END.test(name) : lockKeyKind(name) !== null;
}

/** Whether the value is a StoredHolder. */
function namesHolder(value: { readonly bytes: Uint8Array } | null): boolean {
  const text = Buffer.from(value?.bytes ?? []);
  return text.includes('"holder":') && text.includes('"ttlSeconds":');
}

function isEtcdLock(name: string, lease: LeaseId): boolean {
  const id = BigInt.asIntN(64, lease);
  return (
    lease !== NO_LEASE && (NAMED_LOCK.test(name) || name.endsWith(`/${id.toString(16)}`) || name.endsWith(`/${id}`))
  );
}
