// Every reader of a key sees the id of its lease, so the id must not suffice to use the lease. A lease records
// its *owner*, the user who was granted it. Any other user needs the write right on all keys of the lease, as in etcd
// (rule readers-cannot-hold-leases). The owner's calls scan no keys, so filling a lease takes linear time.

import { CairnError } from '../../../base/errors.ts';
import { ETCD_KEYS } from '../../../base/etcd-keys.ts';
import { covers, without, type KeyRange } from '../../../base/key-ranges.ts';
import { userField, type Principal } from '../../../base/principal.ts';
import { ATTACHMENTS } from '../../../storage/lsm/row-key.ts';
import { NOT_HERE, payloadOf, type NeedsFetch } from '../state.ts';
import type { EtcdChange } from './change.ts';
import { attachmentsOf, leaseKeyOf, NO_LEASE, storedLeaseOf } from './layout.ts';
import type { EtcdEvaluation } from './write-changes.ts';

/** The usual refusal would reveal the key. */
export const FOREIGN_KEY: CairnError = new CairnError(
  'forbidden',
  'this user lacks the right to write a key that is attached to the lease',
);
const FOREIGN_LEASE = new CairnError(
  'forbidden',
  'the key cannot be attached to this lease, because the lease belongs to another user; grant a lease of your own',
);

export function isOwner(user: Principal, owner: Principal | undefined): boolean {
  return userField(user) === userField(owner);
}

export function coversKeyspace(writable: readonly KeyRange[]): boolean {
  return without(ETCD_KEYS, writable).length === 0;
}

/** Returns why `user` may not attach the changed keys to their leases, or null. The leases must exist. */
export function attachRefusal(
  changes: readonly EtcdChange[],
  user: Principal,
  { state, limits: { writableBy = () => [] } }: EtcdEvaluation,
): CairnError | NeedsFetch | null {
  const attaching = changes.filter(
    ({ fields: { lease }, previousLease }) => lease !== NO_LEASE && lease !== previousLease,
  );
  if (attaching.length === 0) return null;
  const writable = writableBy(user);
  if (coversKeyspace(writable)) return null;
  for (const [id, ofLease] of Map.groupBy(attaching, ({ fields }) => fields.lease)) {
    const lease = state.read(leaseKeyOf(id))!;
    if (lease === NOT_HERE) return 'needs-fetch';
    const { owner } = storedLeaseOf(lease);
    if (isOwner(user, owner)) continue;
    // A key that the owner may not write would block the owner's Revoke. A removed owner needs no such protection.
    const ofOwner = owner === undefined ? [] : writableBy(owner);
    if (ofOwner.length > 0 && !ofLease.every(({ key }) => covers(ofOwner, key.bytes))) return FOREIGN_LEASE;
    const attachments = state.readRange({ namespace: ATTACHMENTS, ...attachmentsOf(id), withValues: true });
    if (attachments === 'needs-fetch') return attachments;
    if (!attachments.isWhole) return FOREIGN_LEASE;
    if (!attachments.rows.every((row) => covers(writable, payloadOf(row)))) return FOREIGN_KEY;
  }
  return null;
}
