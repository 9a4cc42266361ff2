// A restore into a running cluster skips each key that is a lock now, or was one at the restored time (rule
// restores-leave-locks). encoding/import/lock-names.ts says why, and which keys are locks.

import { ClientError } from '../../../client/errors.ts';
import type { CairnClient, RawEntry } from '../../../client/index.ts';
import { etcdKeyOf, NO_LEASE } from '../../../database/commands/etcd/layout.ts';
import type { LeaseId } from '../../../encoding/codec/etcd-messages.ts';
import { isClientLock, isEtcdLock, LEASE_PREFIX, Leases, lockKindOf } from '../../../encoding/import/lock-names.ts';
import type { Difference } from '../../../streams/backup/restore/differences.ts';
import { keyspaceState, readEtcd, type KeyspaceState } from '../etcd/keyspace-calls.ts';
import { KeyCount } from './conditional-writes.ts';

/** A rate limit charges this many keys as one request, and an etcd Txn takes at most 128. */
export const KEYS_PER_READ = 100;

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
    const locks = new Set<Difference>();
    for (let at = 0; at < candidates.length; at += KEYS_PER_READ)
      for (const lock of await this.locksAmong(candidates.slice(at, at + KEYS_PER_READ))) locks.add(lock);
    for (const { past } of locks) {
      this.skipped.add(past.key);
      if (past.value?.etcd !== undefined) this.pastLeases.add(past.value.etcd.lease);
    }
    return locks.size === 0 ? page : page.filter((difference) => !locks.has(difference));
  }

  /** Takes at most KEYS_PER_READ keys. */
  async locksAmong(differences: readonly Difference[]): Promise<Difference[]> {
    const held = await this.heldAmong(differences.map(({ past }) => past.key).filter(mayBeLock));
    const others = differences.filter(({ past }) => !held.includes(past.key) && !wasLock(past));
    const unknown = others.filter(({ past }) => past.value !== null && isEtcdName(past.key));
    const inHistory = await this.#locksInHistory(unknown);
    return differences.filter((difference) => !others.includes(difference) || inHistory.includes(difference));
  }

  /** The keys that are locks now. Takes at most KEYS_PER_READ keys, whose names must be those of locks. */
  async heldAmong(keys: readonly Buffer[]): Promise<Buffer[]> {
    const clientKeys = keys.filter((key) => !isEtcdName(key));
    const entries = clientKeys.length === 0 ? [] : await entriesOf(this.#client, clientKeys);
    const held = clientKeys.filter((key, i) => isClientLock(key.toString('latin1'), entries[i]?.bytes));
    return [...held, ...(await this.#etcdLocksAt(keys.filter(isEtcdName), 0))];
  }

  async #locksInHistory(differences: readonly Difference[]): Promise<Difference[]> {
    if (this.#historyAt === null) return [];
    try {
      const locks = await this.#etcdLocksAt(
        differences.map(({ past }) => past.key),
        this.#historyAt,
      );
      return differences.filter(({ past }) => locks.includes(past.key));
    } catch (error) {
      // The keyspace has not changed since that revision, so the keys were what they are now.
      if (error instanceof ClientError && error.extra['etcd'] === 'future_revision') return [];
      throw error;
    }
  }

  /** The revision 0 means now. */
  async #etcdLocksAt(keys: readonly Buffer[], revision: number): Promise<Buffer[]> {
    if (keys.length === 0 || (await (this.#keyspaceState ??= keyspaceState(this.#client))) !== 'open') return [];
    const success = keys.map((key) => ({ requestRange: { key: etcdKeyOf(key), revision, keysOnly: true } }));
    const { responses } = (await readEtcd(this.#client, { success })).txn!;
    return keys.filter((key, i) =>
      isEtcdLock(key.toString('latin1'), responses[i]!.responseRange!.kvs[0]?.lease ?? NO_LEASE),
    );
  }
}

/** Reads the keys in one request, or one by one if their values are too large for that. */
export async function entriesOf(client: CairnClient, keys: readonly Buffer[]): Promise<(RawEntry | null)[]> {
  return client.getManyRaw(keys).catch((error: unknown) => {
    if (!(error instanceof ClientError) || error.code !== 'too_large') throw error;
    return Promise.all(keys.map((key) => client.getRaw(key)));
  });
}

export async function readLeases(client: CairnClient): Promise<Leases> {
  const leases = new Leases();
  for await (const { key } of client.rangeKeys({ prefix: LEASE_PREFIX })) leases.add(key);
  return leases;
}

function wasLock({ key, value }: Difference['past']): boolean {
  const name = key.toString('latin1');
  return isClientLock(name, value?.bytes) || isEtcdLock(name, value?.etcd?.lease ?? NO_LEASE);
}

function isEtcdName(key: Buffer): boolean {
  return lockKindOf(key.toString('latin1')) === 'etcd';
}

function mayBeLock(key: Buffer): boolean {
  return lockKindOf(key.toString('latin1')) !== null;
}
