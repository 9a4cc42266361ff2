// Locks and elections describe programs that run now. If a restore or an import removed a lock, a second program could
// acquire it, and a lock that either of them wrote would have no holder to release it. So both leave such keys alone.
//
// A name only tells that a key may be a lock. An application may keep its own data under `lock:{door}` or
// `{etcd}/orders/7`, so the value or the lease decides.

/** The keys of client/locks/lock-keys.ts. */
const LOCK_KEY = /^lock:\{[^}]+\}$/;
const RENEWAL_OR_QUEUE_KEY = /^lock:\{[^}]+\}:renewed$|^lock-queue:\{[^}]+\}:\d{16}-/;
/** The locks of python-etcd3 and etcd3gw, and the leader key of Patroni. */
const NAMED_ETCD_LOCK = /^\{etcd\}(?:\/locks\/|.*\/leader$)/s;
/** The services Lock and Election, Go's `concurrency` and npm's elections end a key with the id of its lease. */
const ID_AT_END = /^\{etcd\}.*\/(-?[\da-f]{1,20})$/s;
export const LEASE_PREFIX = 'leases{etcd}';

/** Returns null for a key that no lock can have. */
export function lockKindOf(key: string): 'lock' | 'renewal-or-queue' | 'etcd' | null {
  if (LOCK_KEY.test(key)) return 'lock';
  if (RENEWAL_OR_QUEUE_KEY.test(key)) return 'renewal-or-queue';
  return isNamedEtcdLock(key) || ID_AT_END.test(key) ? 'etcd' : null;
}

export function isNamedEtcdLock(key: string): boolean {
  return NAMED_ETCD_LOCK.test(key);
}

/** Whether the value is a StoredHolder. */
export function namesHolder(value: string | Uint8Array | null | undefined): boolean {
  const text = typeof value === 'string' ? value : new TextDecoder().decode(value ?? undefined);
  return text.includes('"holder":') && text.includes('"ttlSeconds":');
}

/** `lease` is 0 for a key without a lease. */
export function isEtcdLock(key: string, lease: bigint): boolean {
  return lease !== 0n && (isNamedEtcdLock(key) || spellingsOf(lease).some((id) => key.endsWith(`/${id}`)));
}

function spellingsOf(lease: bigint): string[] {
  const id = BigInt.asIntN(64, lease);
  return [id.toString(16), id.toString()];
}

/** The leases of a keyspace, for a reader that cannot see which keys they are attached to. */
export class Leases {
  readonly #ids = new Set<string>();

  /** Ignores a key that is no lease. */
  add(leaseKey: string): void {
    const name = /^leases\{etcd\}([\da-f]{16})$/.exec(leaseKey)?.[1];
    if (name !== undefined) for (const id of spellingsOf(BigInt(`0x${name}`))) this.#ids.add(id);
  }

  /** Whether the key ends with the id of one of the leases. */
  areNamedBy(key: string): boolean {
    return this.#ids.has(ID_AT_END.exec(key)?.[1] ?? '');
  }

  /** False if the key cannot be a lock of any of the leases. */
  mayHold(key: string): boolean {
    return this.areNamedBy(key) || (this.#ids.size > 0 && isNamedEtcdLock(key));
  }
}

/** Recognizes the locks among the lines of a file. An export lists its leases before its etcd keys. */
export class FileLocks {
  readonly #leases = new Leases();

  /** Takes the lines in their order. `value` is null for a delete, and only backups and feeds record `lease`. */
  isLock(key: string, value: string | Uint8Array | null, lease?: bigint): boolean {
    this.#leases.add(key);
    const kind = lockKindOf(key);
    if (kind === 'etcd') return lease === undefined ? this.#leases.areNamedBy(key) : isEtcdLock(key, lease);
    return kind === 'lock' ? namesHolder(value) : kind !== null;
  }
}
