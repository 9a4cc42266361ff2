// The paths of etcd's JSON gateway. A path whose method is not in the table of methods responds with `Unimplemented`.

export interface Route {
  readonly grpcPath: string;
  /** The method has any number of responses. */
  readonly isStream: boolean;
  readonly hasOneRequest: boolean;
}

const VERSION_PREFIX = /^\/v3(?:alpha|beta)?\/(.*)$/;
const REQUEST_STREAMS: ReadonlySet<string> = new Set(['Watch', 'LeaseKeepAlive']);
const STREAMS: ReadonlySet<string> = new Set([...REQUEST_STREAMS, 'Observe', 'Snapshot']);

const METHODS_BY_SERVICE: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'etcdserverpb.KV': {
    'kv/range': 'Range',
    'kv/put': 'Put',
    'kv/deleterange': 'DeleteRange',
    'kv/txn': 'Txn',
    'kv/compaction': 'Compact',
  },
  'etcdserverpb.Watch': { watch: 'Watch' },
  'etcdserverpb.Lease': {
    'lease/grant': 'LeaseGrant',
    'lease/keepalive': 'LeaseKeepAlive',
    'lease/revoke': 'LeaseRevoke',
    'lease/timetolive': 'LeaseTimeToLive',
    'lease/leases': 'LeaseLeases',
    'kv/lease/revoke': 'LeaseRevoke',
    'kv/lease/timetolive': 'LeaseTimeToLive',
    'kv/lease/leases': 'LeaseLeases',
  },
  'etcdserverpb.Cluster': {
    'cluster/member/add': 'MemberAdd',
    'cluster/member/remove': 'MemberRemove',
    'cluster/member/update': 'MemberUpdate',
    'cluster/member/list': 'MemberList',
    'cluster/member/promote': 'MemberPromote',
  },
  'etcdserverpb.Maintenance': {
    'maintenance/alarm': 'Alarm',
    'maintenance/status': 'Status',
    'maintenance/defragment': 'Defragment',
    'maintenance/hash': 'Hash',
    'maintenance/hashkv': 'HashKV',
    'maintenance/snapshot': 'Snapshot',
    'maintenance/transfer-leadership': 'MoveLeader',
    'maintenance/downgrade': 'Downgrade',
  },
  'etcdserverpb.Auth': {
    'auth/enable': 'AuthEnable',
    'auth/disable': 'AuthDisable',
    'auth/status': 'AuthStatus',
    'auth/authenticate': 'Authenticate',
    'auth/user/add': 'UserAdd',
    'auth/user/get': 'UserGet',
    'auth/user/list': 'UserList',
    'auth/user/delete': 'UserDelete',
    'auth/user/changepw': 'UserChangePassword',
    'auth/user/grant': 'UserGrantRole',
    'auth/user/revoke': 'UserRevokeRole',
    'auth/role/add': 'RoleAdd',
    'auth/role/get': 'RoleGet',
    'auth/role/list': 'RoleList',
    'auth/role/delete': 'RoleDelete',
    'auth/role/grant': 'RoleGrantPermission',
    'auth/role/revoke': 'RoleRevokePermission',
  },
  'v3lockpb.Lock': { 'lock/lock': 'Lock', 'lock/unlock': 'Unlock' },
  'v3electionpb.Election': {
    'election/campaign': 'Campaign',
    'election/proclaim': 'Proclaim',
    'election/leader': 'Leader',
    'election/observe': 'Observe',
    'election/resign': 'Resign',
  },
};

/** The keys are paths without their version prefix. */
export const ROUTES: ReadonlyMap<string, Route> = new Map(
  Object.entries(METHODS_BY_SERVICE).flatMap(([service, methods]) =>
    Object.entries(methods).map(([path, name]): [string, Route] => [
      path,
      { grpcPath: `/${service}/${name}`, isStream: STREAMS.has(name), hasOneRequest: !REQUEST_STREAMS.has(name) },
    ]),
  ),
);

export function gatewayRouteOf(path: string): Route | undefined {
  return ROUTES.get(VERSION_PREFIX.exec(path)?.[1] ?? '');
}
