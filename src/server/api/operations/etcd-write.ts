import { etcdPartition } from '../../../base/etcd-keys.js';
import { decodeEtcd } from '../../../encoding/codec/etcd-protocol.js';
import { NO_BYTES } from '../binary/requests.js';
import { commandRequest, NO_NAMES } from './binary-request.js';
import type { Operation } from './operation.js';

/** A write of the etcd API, as one node forwards it to the leader of the keyspace. */
export const ETCD_WRITE: Operation<'etcd'> = {
  label: 'etcd_write',
  traffic: 'write',
  routes: [],
  request: commandRequest({
    cost: () => 1,
    audited: NO_NAMES,
    decode({ message }, { partitionCount }) {
      const write = decodeEtcd('EtcdWrite', Buffer.from(message ?? NO_BYTES));
      return { command: { kind: 'etcd', partition: etcdPartition(partitionCount), write }, returnsValues: true };
    },
  }),
};
