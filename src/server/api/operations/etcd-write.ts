// A write of the etcd API in the binary protocol, as one node forwards it to the leader of the keyspace. A client can
// send it too, so it is charged and audited like the same write on the etcd port, which shares these functions.

import { errorOrThrow } from '../../../base/errors.ts';
import { etcdPartition } from '../../../base/etcd-keys.ts';
import { isOneKey, NO_LEASE, userKeyOf, userRangeOf } from '../../../database/commands/etcd/layout.ts';
import { accessesOf } from '../../../database/commands/etcd/validate.ts';
import type {
  CompactionRequest,
  EtcdWrite,
  KeySpan,
  LeaseRequest,
  TxnRequest,
} from '../../../encoding/codec/etcd-messages.ts';
import { decodeEtcd } from '../../../encoding/codec/etcd-protocol.ts';
import { clippedKey } from '../../observability/audited-writes.ts';
import type { AuditedCall } from '../admission.ts';
import { NO_BYTES, type FieldsOf } from '../binary/requests.ts';
import { commandRequest, rangeNames } from './binary-request.ts';
import type { Operation } from './operation.ts';

type Names = AuditedCall['names'];

export const ETCD_WRITE: Operation<'etcd'> = {
  label: 'etcd_write',
  traffic: 'write',
  routes: [],
  request: commandRequest({
    cost(fields) {
      const { txn } = peek(fields);
      return txn ? txnCost(txn) : 1;
    },
    audited(fields) {
      const { txn, grant, revoke, compact, restore, importStep } = peek(fields);
      if (txn) return { call: 'txn', ...txnNames(txn) };
      if (restore) return { call: 'restore', ...keyNames(restore) };
      if (importStep) return { call: 'import' };
      if (grant) return { call: 'lease_grant', ...leaseNames(grant) };
      if (revoke) return { call: 'lease_revoke', ...leaseNames(revoke) };
      return compact ? { call: 'compact', ...compactNames(compact) } : {};
    },
    decode({ message }, { partitionCount }) {
      const write = decodeEtcd('EtcdWrite', Buffer.from(message ?? NO_BYTES));
      return { command: { kind: 'etcd', partition: etcdPartition(partitionCount), write }, returnsValues: true };
    },
  }),
};

/** A malformed message counts as empty here, and `decode` rejects it. */
function peek({ message }: FieldsOf<'etcd'>): EtcdWrite {
  try {
    return decodeEtcd('EtcdWrite', message ?? NO_BYTES);
  } catch (error) {
    errorOrThrow(error);
    return {};
  }
}

export function txnCost(txn: TxnRequest): number {
  return Math.max(1, accessesOf(txn).length);
}

/** The audit log names keys with their prefix `{etcd}`, so one search finds the requests of all protocols. */
export function keyNames({ key }: Pick<KeySpan, 'key'>): Names {
  return { key: clippedKey(userKeyOf(key)) };
}

export function spanNames(span: KeySpan): Names {
  return isOneKey(span) ? keyNames(span) : rangeNames(userRangeOf(span));
}

/** Names the first write, or else the first read. A Txn of Kubernetes has only one key. */
export function txnNames(txn: TxnRequest): Names {
  const accesses = accessesOf(txn);
  const writes = accesses.filter(({ kind }) => kind !== 'read');
  const first = writes[0] ?? accesses[0];
  return { ...(first && spanNames(first)), writes: String(writes.length) };
}

export function txnKeys(txn: TxnRequest): { readonly key: Uint8Array; readonly isWritten: boolean }[] {
  return accessesOf(txn).flatMap((access) =>
    isOneKey(access) ? { key: userKeyOf(access.key), isWritten: access.kind !== 'read' } : [],
  );
}

export function leaseNames({ ID }: LeaseRequest): Names {
  return ID === NO_LEASE ? {} : { lease: ID.toString(16).padStart(16, '0') };
}

export function compactNames({ revision }: CompactionRequest): Names {
  return { revision: String(revision) };
}
