// A mirror below cluster version 14 would take a record with etcd's fields for damage. An edge never serves the etcd
// API, so it gets such records without the fields. A standby would lose the keyspace at its promotion, so its stream
// ends before the first such record, and continues there after the standby's upgrade.

import { CairnError } from '../../base/errors.js';
import { FEATURE_VERSIONS } from '../../base/versions.js';
import { hasEtcdFields, withoutEtcdFields } from '../../storage/lsm/record.js';
import { openRows, RowList } from './row-list.js';

export function rowsForOlderEdge(bytes: Uint8Array): Uint8Array {
  if (!hasEtcdRecord(bytes)) return bytes;
  const plain = new RowList();
  for (const row = openRows(bytes); row.next();) {
    const record = bytes.subarray(row.recordStart, row.recordStart + row.recordLength);
    const key = bytes.subarray(row.keyStart, row.recordStart);
    plain.add(key, row.revision, record.length === 0 ? record : withoutEtcdFields(record));
  }
  return plain.bytes;
}

export function rowsForOlderStandby(bytes: Uint8Array): Uint8Array {
  if (!hasEtcdRecord(bytes)) return bytes;
  const found = `the source has an etcd keyspace, so this standby needs cluster version ${FEATURE_VERSIONS.etcd}`;
  const remedy = "start its nodes with the source's release, then run `cairn cluster upgrade` on the standby";
  throw new CairnError('mirror_refused', `${found}: ${remedy}`);
}

function hasEtcdRecord(bytes: Uint8Array): boolean {
  for (const row = openRows(bytes); row.next();) {
    if (row.recordLength > 0 && hasEtcdFields(bytes, row.recordStart)) return true;
  }
  return false;
}
