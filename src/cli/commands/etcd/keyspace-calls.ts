// The calls with which a restore or an import reaches the etcd keyspace. They use the binary protocol, so the nodes
// need no etcd port, and the command needs no second address.

import { ETCD_STATE } from '../../../base/etcd-keys.js';
import { CALLS_OF, NO_OPTIONS } from '../../../client/calls.js';
import { ClientError } from '../../../client/errors.js';
import { NO_BYTES, wanted } from '../../../client/fields.js';
import type { CairnClient } from '../../../client/index.js';
import type { EtcdReason } from '../../../database/commands/etcd/errors.js';
import { encodeRequestFrame, type RequestFields } from '../../../encoding/codec/client-protocol.js';
import type { EtcdResult, EtcdWrite } from '../../../encoding/codec/etcd-messages.js';
import { decodeEtcd, encodeEtcd, type Fields } from '../../../encoding/codec/etcd-protocol.js';

/** The write must be safe to repeat, because the client retries it like a read. */
export function writeEtcd(client: CairnClient, write: Fields<EtcdWrite>): Promise<EtcdResult> {
  return send(client, { etcd: { message: encodeEtcd('EtcdWrite', write) } });
}

/** Needs the right `admin`. */
export async function enableKeyspace(client: CairnClient): Promise<void> {
  await send(client, { enableEtcd: {} });
}

/** Resolves with null if the keyspace is not enabled. Needs no right. */
export async function keyspaceRevision(client: CairnClient): Promise<number | null> {
  try {
    return (await writeEtcd(client, { txn: {} })).revision;
  } catch (error) {
    if (!(error instanceof ClientError && error.code === 'not_implemented')) throwUnless('not_enabled', error);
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

function send(client: CairnClient, request: RequestFields): Promise<EtcdResult> {
  const calls = CALLS_OF.get(client)!;
  return calls.unary(NO_OPTIONS, calls.routeTo(ETCD_STATE), {
    isRead: true,
    encode: (id) => encodeRequestFrame({ id, ...request }),
    decode: (response) => decodeEtcd('EtcdResult', Buffer.from(wanted(response.etcd, response).message ?? NO_BYTES)),
  });
}
