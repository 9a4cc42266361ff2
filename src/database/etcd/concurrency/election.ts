// etcd's service Election. The leader of an election is the owner of its queue.

import type { Revision } from '../../../base/times.ts';
import {
  EVENT_TYPE,
  SORT_ORDER,
  SORT_TARGET,
  type CampaignRequest,
  type CampaignResponse,
  type HasHeader,
  type KeyValue,
  type LeaderKey,
  type LeaderRequest,
  type LeaderResponse,
  type ProclaimRequest,
  type RangeResponse,
  type RequestOp,
  type ResignRequest,
  type TxnResponse,
} from '../../../encoding/codec/etcd-messages.ts';
import { withDefaults, type Fields } from '../../../encoding/codec/etcd-protocol.ts';
import { etcdError } from '../../commands/etcd/errors.ts';
import type { EtcdKv } from '../kv.ts';
import type { EtcdLeases } from '../leases/leases.ts';
import type { ResponseStream } from '../streams.ts';
import { acquire, leaseOrDefault, queueOf, wasCreatedAt } from './queue.ts';
import type { Waiter } from './waiter.ts';

/** As in etcd, the header has the revision at which the campaign began. */
export async function campaign(request: CampaignRequest, waiter: Waiter): Promise<CampaignResponse> {
  const { key, lease, createRevision, modRevision } = await acquire(request, waiter, 'not_elected');
  return { header: { revision: modRevision }, leader: { name: request.name, key, rev: createRevision, lease } };
}

export async function proclaim({ leader, value }: ProclaimRequest, kv: EtcdKv, leases: EtcdLeases): Promise<HasHeader> {
  if (leader === null) throw etcdError('missing_leader_key');
  const lease = await leaseOrDefault(leader.lease, leases);
  const { header, succeeded } = await writeAs(leader, { requestPut: { key: leader.key, value, lease } }, kv);
  if (!succeeded) throw etcdError('not_elected');
  return { header };
}

/** Also succeeds for a former leader. */
export async function resign({ leader }: ResignRequest, kv: EtcdKv): Promise<HasHeader> {
  if (leader === null) throw etcdError('missing_leader_key');
  return writeAs(leader, { requestDeleteRange: { key: leader.key } }, kv);
}

export async function currentLeader({ name }: LeaderRequest, kv: EtcdKv): Promise<LeaderResponse> {
  const { header, kvs } = await readFirst(name, kv);
  if (kvs[0] === undefined) throw etcdError('nobody_elected');
  return { header, kv: kvs[0] };
}

/** Sends the leader's values in order until the call ends. As in etcd, a leader that has left already may be skipped. */
export async function observe(
  { name }: LeaderRequest,
  waiter: Waiter,
  stream: Pick<ResponseStream<LeaderResponse>, 'send' | 'whenWritable'>,
): Promise<never> {
  let sent: { readonly key: Buffer; readonly modRevision: Revision } | null = null;
  const send = (kv: KeyValue, revision: Revision): Buffer => {
    // The read after a compacted watch may find the same value again.
    if (sent?.modRevision !== kv.modRevision || !sent.key.equals(kv.key)) stream.send({ header: { revision }, kv });
    sent = { key: Buffer.from(kv.key), modRevision: kv.modRevision };
    return sent.key;
  };
  // The value must not stay in memory while the call waits, so the read has a function of its own.
  const sendCurrent = async (): Promise<{ key: Buffer | undefined; readonly revision: Revision }> => {
    const { header, kvs } = await waiter.read(() => readFirst(name, waiter.etcd.kv(waiter.identity)));
    return { key: kvs[0] && send(kvs[0], header.revision), revision: header.revision };
  };
  for (; ; await stream.whenWritable()) {
    const leader = await sendCurrent();
    // The first key that enters an empty queue is the leader.
    const span = leader.key === undefined ? queueOf(name) : { key: leader.key };
    await waiter.watch([{ ...span, startRevision: leader.revision + 1 }], ({ type, kv }) => {
      if (leader.key?.equals(kv.key) === false) return false;
      if (type === EVENT_TYPE.put) leader.key = send(kv, kv.modRevision);
      return type === EVENT_TYPE.delete;
    });
  }
}

function readFirst(name: Uint8Array, kv: EtcdKv): Promise<RangeResponse> {
  const oldestFirst = { sortTarget: SORT_TARGET.create, sortOrder: SORT_ORDER.ascend };
  return kv.range(withDefaults('RangeRequest', { ...queueOf(name), ...oldestFirst, limit: 1 }));
}

function writeAs({ key, rev }: LeaderKey, operation: Fields<RequestOp>, kv: EtcdKv): Promise<TxnResponse> {
  return kv.txn(withDefaults('TxnRequest', { compare: [wasCreatedAt(key, rev)], success: [operation] }));
}
