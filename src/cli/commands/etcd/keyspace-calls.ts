// The calls with which a restore or an import reaches the etcd keyspace. They use the binary protocol, so the nodes
// need no etcd port, and the command needs no second address.

import { ETCD_STATE } from '../../../base/etcd-keys.ts';
import { CALLS_OF, NO_OPTIONS } from '../../../client/calls.ts';
import { ClientError } from '../../../client/errors.ts';
import { NO_BYTES, wanted } from '../../../client/fields.ts';
import type { CairnClient } from '../../../client/index.ts';
import type { EtcdReason } from '../../../database/commands/etcd/errors.ts';
import { encodeRequestFrame, type RequestFields } from '../../../encoding/codec/client-protocol.ts';
import type { EtcdResult, EtcdWrite, TxnRequest } from '../../../encoding/codec/etcd-messages.ts';
import { decodeEtcd, encodeEtcd, type Fields } from '../../../encoding/codec/etcd-protocol.ts';

/** The write has a session slot, so a first attempt that arrives after its retry changes nothing. */
export function writeEtcd(client: CairnClient, write: Fields<EtcdWrite>): Promise<EtcdResult> {
  return send(client, { etcd: { message: encodeEtcd('EtcdWrite', write) } }, { isRead: false });
}

/** The Txn must not write. It can read the whole history, also below the last compaction. */
export function readEtcd(client: CairnClient, txn: Fields<TxnRequest>): Promise<EtcdResult> {
  const message = encodeEtcd('EtcdWrite', { txn, ignoresCompaction: true });
  return send(client, { etcd: { message } }, { isRead: true });
}

/** Needs the right `admin`. Nothing disables a keyspace, so the client may retry this request like a read. */
export async function enableKeyspace(client: CairnClient): Promise<void> {
  await send(client, { enableEtcd: {} }, { isRead: true });
}

/** Resolves with null if the keyspace is not enabled. Needs no right. */
export async function keyspaceRevision(client: CairnClient): Promise<number | null> {
  try {
    return (await readEtcd(client, {})).revision;
  } catch (error) {
    throwUnless('not_enabled', error);
    return null;
  }
}

export type KeyspaceState = 'disabled' | 'open' | 'importing';

export async function keyspaceState(client: CairnClient): Promise<KeyspaceState> {
  try {
    return (await keyspaceRevision(client)) === null ? 'disabled' : 'open';
  } catch (error) {
    throwUnless('importing', error);
    return 'importing';
  }
}

export function throwUnless(reason: EtcdReason, error: unknown): void {
  if (!(error instanceof ClientError) || error.extra['etcd'] !== reason) throw error;
}

function send(client: CairnClient, request: RequestFields, { isRead }: { isRead: boolean }): Promise<EtcdResult> {
  const calls = CALLS_OF.get(client)!;
  return calls.unary(NO_OPTIONS, calls.routeTo(ETCD_STATE), {
    isRead,
    encode: (id, session) => encodeRequestFrame({ id, session, ...request }),
    decode: (response) => decodeEtcd('EtcdResult', Buffer.from(wanted(response.etcd, response).message ?? NO_BYTES)),
  });
}
