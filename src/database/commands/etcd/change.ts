import type { Revision } from '../../../base/times.ts';
import type { LeaseId } from '../../../encoding/codec/etcd-messages.ts';
import type { RowWriter } from '../../../replication/groups/rows.ts';
import { NO_ETCD_FIELDS, type EtcdFields } from '../../../storage/lsm/record.ts';
import { ATTACHMENTS } from '../../../storage/lsm/row-key.ts';
import type { Key } from '../key.ts';
import type { IndexUpkeep, ValueToStore } from '../state.ts';
import { attachmentKeyOf, NO_LEASE } from './layout.ts';

/** A change of one user key in the etcd keyspace. */
export interface EtcdChange {
  readonly key: Key;
  /** Null deletes the key. */
  readonly value: ValueToStore | null;
  readonly fields: EtcdFields;
  readonly previousLease: LeaseId;
}

/** The fields of a put at `revision`. `previous` is null if the put creates the key. */
export function fieldsOfPut(
  previous: Pick<EtcdFields, 'createRevision' | 'version'> | null,
  revision: Revision,
  lease: LeaseId,
  position = 0,
): EtcdFields {
  const createRevision = previous?.createRevision ?? revision;
  return { createRevision, version: (previous?.version ?? 0) + 1, lease, position };
}

/** A change of a lease or of the keyspace's state. Its empty fields mark the key as written by Cairn. */
export function reservedChange(key: Key, value: ValueToStore | null): EtcdChange {
  return { key, value, fields: NO_ETCD_FIELDS, previousLease: NO_LEASE };
}

/** The counterpart of `applyChange` for the etcd keyspace, whose keys have attachments instead of expiry rows. */
export function applyEtcdChange(
  rows: RowWriter,
  indexes: Pick<IndexUpkeep, 'change'>,
  { key, value, fields, previousLease }: EtcdChange,
  revision: Revision,
  own: Revision = 0,
): void {
  rows.putEtcd(key, value?.value ?? null, value?.contentType ?? '', fields, own);
  moveAttachment(rows, key, previousLease, fields.lease);
  indexes.change(rows, key, value, 0, revision, own);
}

/** Only the latest attachments are ever read, so they have the revision of their entry, also on a mirror. */
export function moveAttachment(rows: RowWriter, { bytes }: Key, from: LeaseId, to: LeaseId): void {
  if (from === to) return;
  if (from !== NO_LEASE) rows.delete(ATTACHMENTS, attachmentKeyOf(from, bytes));
  if (to !== NO_LEASE) rows.put(ATTACHMENTS, attachmentKeyOf(to, bytes), bytes, 0, '');
}
