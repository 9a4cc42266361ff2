// The methods that operate an etcd cluster. In Cairn, these jobs concern all partitions, so `cairn` commands do them.

import { CairnError } from '../../../base/errors.ts';
import { UNKNOWN_KIND } from '../../observability/request-metrics.ts';
import { method, type Method } from './method.ts';

const CHECK_DATA = 'check the replicas with `cairn cluster status`, and a backup with `cairn backup verify`';

const ALTERNATIVES: Readonly<Record<string, string>> = {
  '/etcdserverpb.Maintenance/Snapshot': 'create a backup with `cairn backup start`',
  '/etcdserverpb.Maintenance/Hash': CHECK_DATA,
  '/etcdserverpb.Maintenance/HashKV': CHECK_DATA,
  '/etcdserverpb.Maintenance/MoveLeader': 'use `cairn node lead` with the partition that `cairn etcd status` shows',
  '/etcdserverpb.Maintenance/Downgrade': 'to roll back, load a backup into a new cluster with `cairn restore`',
  '/etcdserverpb.Cluster/MemberAdd': 'start the new node with `cairn serve --join`',
  '/etcdserverpb.Cluster/MemberRemove': 'use `cairn node remove`',
  '/etcdserverpb.Cluster/MemberUpdate': 'restart the node with its new address in `cairn serve --host`',
  '/etcdserverpb.Cluster/MemberPromote': 'a node that was started with `cairn serve --join` needs no promotion',
};

export const MAINTENANCE_METHODS: Readonly<Record<string, Method>> = {
  // The storage engine frees space in the background. The call succeeds, so that scheduled jobs keep working.
  '/etcdserverpb.Maintenance/Defragment': method({
    label: 'defragment',
    traffic: 'other',
    right: 'user',
    request: 'Empty',
    response: 'DefragmentResponse',
    async call(_, { etcd }) {
      const { revision } = await etcd.keyspace.position(true);
      return { header: { revision } };
    },
  }),
  ...Object.fromEntries(Object.entries(ALTERNATIVES).map(([path, advice]) => [path, unimplemented(path, advice)])),
};

function unimplemented(path: string, advice: string): Method {
  return method({
    ...UNKNOWN_KIND,
    right: 'user',
    request: 'Empty',
    response: 'Empty',
    call: () => Promise.reject(new CairnError('not_implemented', `Cairn does not implement ${path}; ${advice}`)),
  });
}
