// All methods of the etcd port, by their gRPC paths. Dispatch, rights, rate limits, metrics and the audit log follow
// from this table.

import { CairnError } from '../../../base/errors.ts';
import { LOGIN_GRACE_MS } from '../../../database/access/auth-config.ts';
import { writeWithinBudget } from '../../../database/etcd/write-responses.ts';
import { compactNames, keyNames, leaseNames, spanNames, txnCost, txnKeys, txnNames } from '../operations/etcd-write.ts';
import { CONCURRENCY_METHODS } from './concurrency.ts';
import { AUTH_METHODS } from './auth/auth-methods.ts';
import { checkHealth, watchHealth } from './health.ts';
import { MAINTENANCE_METHODS } from './maintenance.ts';
import { method, type Method } from './method.ts';

const ACTIVATE_ALARM = 1;

export const METHODS: Readonly<Record<string, Method>> = {
  ...AUTH_METHODS,
  '/etcdserverpb.KV/Range': method({
    label: 'range',
    traffic: 'read',
    right: 'keys',
    request: 'RangeRequest',
    response: 'RangeResponse',
    audited: spanNames,
    call: (request, { etcd }, caller) => etcd.kv(caller.identity).encodedRange(request, caller),
  }),
  '/etcdserverpb.KV/Put': method({
    label: 'put',
    traffic: 'write',
    right: 'keys',
    request: 'PutRequest',
    response: 'PutResponse',
    audited: keyNames,
    call: (request, { etcd, memory }, caller) =>
      writeWithinBudget('PutResponse', memory, caller, (bytes) => etcd.kv(caller.identity, caller).put(request, bytes)),
  }),
  '/etcdserverpb.KV/DeleteRange': method({
    label: 'delete_range',
    traffic: 'write',
    right: 'keys',
    request: 'DeleteRangeRequest',
    response: 'DeleteRangeResponse',
    audited: spanNames,
    call: (request, { etcd, memory }, caller) =>
      writeWithinBudget('DeleteRangeResponse', memory, caller, (bytes) =>
        etcd.kv(caller.identity, caller).deleteRange(request, bytes),
      ),
  }),
  '/etcdserverpb.KV/Txn': method({
    label: 'txn',
    traffic: 'write',
    right: 'keys',
    request: 'TxnRequest',
    response: 'TxnResponse',
    cost: txnCost,
    audited: txnNames,
    keys: txnKeys,
    call: (request, { etcd, memory }, caller) =>
      writeWithinBudget('TxnResponse', memory, caller, (bytes) => etcd.kv(caller.identity, caller).txn(request, bytes)),
  }),
  '/etcdserverpb.KV/Compact': method({
    label: 'compact',
    traffic: 'other',
    right: 'keys',
    request: 'CompactionRequest',
    response: 'CompactionResponse',
    audited: compactNames,
    call: (request, { etcd }, { identity }) => etcd.kv(identity).compact(request),
  }),
  '/etcdserverpb.Watch/Watch': method({
    label: 'watch',
    traffic: 'other',
    right: 'keys',
    request: 'WatchRequest',
    response: 'WatchResponse',
    audited: ({ createRequest }) => (createRequest ? spanNames(createRequest) : null),
    open: (stream, { etcd }, { identity }) => etcd.watchStream(identity, stream),
  }),
  '/etcdserverpb.Lease/LeaseGrant': method({
    label: 'lease_grant',
    traffic: 'write',
    right: 'keys',
    request: 'LeaseGrantRequest',
    response: 'LeaseGrantResponse',
    audited: leaseNames,
    call: (request, { etcd }, { identity }) => etcd.leases(identity).grant(request),
  }),
  '/etcdserverpb.Lease/LeaseRevoke': method({
    label: 'lease_revoke',
    traffic: 'write',
    right: 'keys',
    request: 'LeaseRevokeRequest',
    response: 'LeaseRevokeResponse',
    audited: leaseNames,
    call: (request, { etcd }, { identity }) => etcd.leases(identity).revoke(request),
  }),
  '/etcdserverpb.Lease/LeaseKeepAlive': method({
    label: 'lease_keep_alive',
    traffic: 'other',
    right: 'keys',
    request: 'LeaseKeepAliveRequest',
    response: 'LeaseKeepAliveResponse',
    // etcd checks no token here, so some clients log in again only after another call has failed.
    loginGraceMs: LOGIN_GRACE_MS,
    open: (stream, { etcd }, { identity }) => etcd.leases(identity).keepAliveStream(stream),
  }),
  '/etcdserverpb.Lease/LeaseTimeToLive': method({
    label: 'lease_time_to_live',
    traffic: 'read',
    right: 'keys',
    request: 'LeaseTimeToLiveRequest',
    response: 'LeaseTimeToLiveResponse',
    audited: leaseNames,
    call: (request, { etcd }, { identity }) => etcd.leases(identity).timeToLive(request),
  }),
  '/etcdserverpb.Lease/LeaseLeases': method({
    label: 'lease_leases',
    traffic: 'read',
    right: 'keys',
    request: 'Empty',
    response: 'LeaseLeasesResponse',
    call: (_, { etcd }, { identity }) => etcd.leases(identity).list(),
  }),
  ...CONCURRENCY_METHODS,
  ...MAINTENANCE_METHODS,
  '/etcdserverpb.Cluster/MemberList': method({
    label: 'member_list',
    traffic: 'other',
    // Patroni and `etcdctl --cluster` request the list before they log in.
    right: 'anybody',
    request: 'Empty',
    response: 'MemberListResponse',
    async call(_, { etcd, members }, { authority }) {
      const { revision } = await etcd.keyspace.position(true);
      return { header: { revision }, members: await members.list(authority) };
    },
  }),
  '/etcdserverpb.Maintenance/Status': method({
    label: 'status',
    traffic: 'other',
    right: 'user',
    request: 'Empty',
    response: 'StatusResponse',
    call: (_, { members }) => members.status(),
  }),
  '/etcdserverpb.Maintenance/Alarm': method({
    label: 'alarm',
    traffic: 'other',
    right: 'user',
    request: 'AlarmRequest',
    response: 'AlarmResponse',
    async call({ action }, { etcd }) {
      if (action === ACTIVATE_ALARM)
        throw new CairnError(
          'not_implemented',
          "Cairn does not implement etcd's alarms, so an alarm cannot be activated",
        );
      const { revision } = await etcd.keyspace.position(true);
      return { header: { revision } };
    },
  }),
  '/grpc.health.v1.Health/Check': method({
    label: 'health',
    traffic: 'management',
    right: 'anybody',
    request: 'HealthCheckRequest',
    response: 'HealthCheckResponse',
    call: checkHealth,
  }),
  '/grpc.health.v1.Health/Watch': method({
    label: 'health',
    traffic: 'management',
    right: 'anybody',
    request: 'HealthCheckRequest',
    response: 'HealthCheckResponse',
    open: watchHealth,
  }),
};
