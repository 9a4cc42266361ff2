// Locks and elections describe programs that run now. If a restore or an import removed a lock, a second program could
// acquire it, and a lock that either of them wrote would have no holder to release it. So both leave such keys alone.
//
// A name only tells that a key may be a lock. An application may keep its own data under `lock:{door}` or
// `{etcd}/orders/7`, so the value or the lease decides.

/** The keys of client/locks/lock-keys.ts. */
const LOCK_OR_RENEWAL_KEY = /^lock:\{[^}]+\}(?::renewed)?$/;
const QUEUE_KEY = /^lock-queue:\{[^}]+\}:\d{16}-[\da-f]{16}$/;
/** The locks of python-etcd3 and etcd3gw, and the leader key of Patroni. */
const NAMED_ETCD_LOCK = /^\{etcd\}(?:\/locks\/|.*\/leader$)/s;
/** The services Lock and Election, Go's `concurrency` and npm's elections end a key with the id of its lease. */
const ID_AT_END = /^\{etcd\}.*\/(-?[\da-f]{1,20})$/s;
/** etcd and Cairn draw ids of 63 bits. A shorter id, such as 1000 or a date, may equal the end of a key by chance. */
const MIN_DRAWN_ID = 1n << 48n;
export const LEASE_PREFIX = 'leases{etcd}';

type Value = string | Uint8Array | null | undefined;
/** A doubtful key is written, and reported. */
export type Verdict = 'lock' | 'doubtful' | 'data';

/** Returns null for a key that no lock can have. */
export function lockKindOf(key: string): 'client' | 'etcd' | null {
  if (LOCK_OR_RENEWAL_KEY.test(key) || QUEUE_KEY.test(key)) return 'client';
  return NAMED_ETCD_LOCK.test(key) || ID_AT_END.test(key) ? 'etcd' : null;
}

export function isNamedEtcdLock(key: string): boolean {
  return NAMED_ETCD_LOCK.test(key);
}

/** A lock of Cairn's client has a StoredHolder. Its renewal has the id of the holder, or the empty string. */
export function isClientLock(key: string, value: Value): boolean {
  if (!LOCK_OR_RENEWAL_KEY.test(key)) return QUEUE_KEY.test(key);
  const text = typeof value === 'string' ? value : new TextDecoder().decode(value ?? undefined);
  if (key.endsWith(':renewed')) return /^"(?:[\da-f]{16})?"$/.test(text);
  return text.includes('"holder":') && text.includes('"ttlSeconds":');
}

/** `lease` is 0 for a key without a lease. */
export function isEtcdLock(key: string, lease: bigint): boolean {
  return lease !== 0n && (NAMED_ETCD_LOCK.test(key) || spellingsOf(lease).some((id) => key.endsWith(`/${id}`)));
}

function spellingsOf(lease: bigint): string[] {
  const id = BigInt.asIntN(64, lease);
  return [id.toString(16), id.toString()];
}

/** The leases of a keyspace, for a reader that cannot see which keys they are attached to. */
export class Leases {
  readonly #ids: bigint[] = [];
  readonly #bySpelling = new Map<string, bigint[]>();

  /** Ignores a key that is no lease. */
  add(leaseKey: string): void {
    const name = /^leases\{etcd\}([\da-f]{16})$/.exec(leaseKey)?.[1];
    if (name === undefined) return;
    const id = BigInt(`0x${name}`);
    this.#ids.push(id);
    for (const text of spellingsOf(id)) this.#bySpelling.set(text, [...(this.#bySpelling.get(text) ?? []), id]);
  }

  /** The leases of which the key may be a lock. */
  possibleHolders(key: string): readonly bigint[] {
    return NAMED_ETCD_LOCK.test(key) ? this.#ids : this.#namedBy(key);
  }

  /** Judges a key that can be a lock, if its own lease is unknown. */
  verdictOf(key: string, value: Value): Verdict {
    const ids = this.#namedBy(key);
    // etcd's Lock service stores no value, and spells the id in hexadecimal.
    const isLikeMutex = value?.length === 0 && /[a-f]\d*$/.test(key);
    if (ids.some((id) => id >= MIN_DRAWN_ID || isLikeMutex)) return 'lock';
    return value !== null && (ids.length > 0 || NAMED_ETCD_LOCK.test(key)) ? 'doubtful' : 'data';
  }

  #namedBy(key: string): readonly bigint[] {
    return this.#bySpelling.get(ID_AT_END.exec(key)?.[1] ?? '') ?? [];
  }
}

/** Recognizes the locks among the lines of a file. An export lists its leases before its etcd keys. */
export class FileLocks {
  readonly #leases = new Leases();

  /** Takes the lines in their order. `value` is null for a delete, and only backups and feeds record `lease`. */
  verdictOf(key: string, value: Value, lease?: bigint): Verdict {
    this.#leases.add(key);
    if (lockKindOf(key) !== 'etcd') return isClientLock(key, value) ? 'lock' : 'data';
    if (lease === undefined) return this.#leases.verdictOf(key, value);
    return isEtcdLock(key, lease) ? 'lock' : 'data';
  }
}
