// Where the etcd keyspace lies among the user keys. All its keys have the placement key `etcd`, so they share one
// partition, and one Raft group orders their changes.

import { compareBytes, startsWith } from './bytes.ts';
import { contains, prefixRange, type KeyRange } from './key-ranges.ts';
import { partitionOfRange } from './placement.ts';

/** The etcd key K is the user key `{etcd}K`. */
export const ETCD_KEYS: KeyRange = prefixRange('{etcd}');
/** A lease is the key `leases{etcd}` followed by its id in 16 hexadecimal digits. Its JSON has `ttl` and `owner`. */
export const ETCD_LEASES: KeyRange = prefixRange('leases{etcd}');
/** This key exists once the keyspace is enabled. Its value is `{"compactRevision":REVISION}`. */
export const ETCD_STATE: Uint8Array = Buffer.from('state{etcd}');

export function etcdPartition(partitionCount: number): number {
  return partitionOfRange(ETCD_KEYS.startKey, ETCD_KEYS.endKey, partitionCount);
}

/** Whether the range may have a key for which `etcdKindOf` is not null. */
export function reachesEtcdKeys(range: KeyRange): boolean {
  if (range.endKey !== null && compareBytes(range.startKey, range.endKey) >= 0) return false;
  const overlaps = ({ startKey, endKey }: KeyRange): boolean =>
    contains(range, startKey) || contains({ startKey, endKey }, range.startKey);
  return overlaps(ETCD_KEYS) || overlaps(ETCD_LEASES) || contains(range, ETCD_STATE);
}

/**
 * What a user key is in an enabled keyspace: an etcd key, a key that only Cairn writes, or null for any other key. The
 * bare prefix is reserved, because etcd has no empty key.
 */
export function etcdKindOf(key: Uint8Array): 'key' | 'reserved' | null {
  if (startsWith(key, ETCD_KEYS.startKey)) return key.length > ETCD_KEYS.startKey.length ? 'key' : 'reserved';
  return startsWith(key, ETCD_LEASES.startKey) || compareBytes(key, ETCD_STATE) === 0 ? 'reserved' : null;
}
