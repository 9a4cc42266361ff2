// etcd's service Lock.

import type { HasHeader, LockRequest, LockResponse, UnlockRequest } from '../../../encoding/codec/etcd-messages.ts';
import { NO_VALUE } from '../../commands/etcd/layout.ts';
import type { EtcdKv } from '../kv.ts';
import { acquire } from './queue.ts';
import type { Waiter } from './waiter.ts';

export async function lock({ name, lease }: LockRequest, waiter: Waiter): Promise<LockResponse> {
  const { revision, key } = await acquire({ name, lease, value: NO_VALUE }, waiter, 'session_expired');
  return { header: { revision }, key };
}

/** The client gets only the header of the result. The audit log also learns whether the key existed. */
export function unlock({ key }: UnlockRequest, kv: EtcdKv): Promise<HasHeader> {
  return kv.deleteRange({ key, rangeEnd: NO_VALUE, prevKv: false });
}
