// The gRPC client with all methods that tests and benchmarks call. It also works against etcd itself.

import type { ConnectionOptions } from 'node:tls';
import * as grpc from '../../src/platform/grpc/grpc-client.ts';

export { GrpcError, type CallOptions } from '../../src/platform/grpc/grpc-client.ts';

const METHODS = {
  Range: ['/etcdserverpb.KV/Range', 'RangeRequest', 'RangeResponse'],
  Put: ['/etcdserverpb.KV/Put', 'PutRequest', 'PutResponse'],
  DeleteRange: ['/etcdserverpb.KV/DeleteRange', 'DeleteRangeRequest', 'DeleteRangeResponse'],
  Txn: ['/etcdserverpb.KV/Txn', 'TxnRequest', 'TxnResponse'],
  Compact: ['/etcdserverpb.KV/Compact', 'CompactionRequest', 'CompactionResponse'],
  Watch: ['/etcdserverpb.Watch/Watch', 'WatchRequest', 'WatchResponse'],
  LeaseGrant: ['/etcdserverpb.Lease/LeaseGrant', 'LeaseGrantRequest', 'LeaseGrantResponse'],
  LeaseRevoke: ['/etcdserverpb.Lease/LeaseRevoke', 'LeaseRevokeRequest', 'LeaseRevokeResponse'],
  LeaseKeepAlive: ['/etcdserverpb.Lease/LeaseKeepAlive', 'LeaseKeepAliveRequest', 'LeaseKeepAliveResponse'],
  LeaseTimeToLive: ['/etcdserverpb.Lease/LeaseTimeToLive', 'LeaseTimeToLiveRequest', 'LeaseTimeToLiveResponse'],
  LeaseLeases: ['/etcdserverpb.Lease/LeaseLeases', 'Empty', 'LeaseLeasesResponse'],
  Lock: ['/v3lockpb.Lock/Lock', 'LockRequest', 'LockResponse'],
  Unlock: ['/v3lockpb.Lock/Unlock', 'UnlockRequest', 'UnlockResponse'],
  Campaign: ['/v3electionpb.Election/Campaign', 'CampaignRequest', 'CampaignResponse'],
  Proclaim: ['/v3electionpb.Election/Proclaim', 'ProclaimRequest', 'ProclaimResponse'],
  Leader: ['/v3electionpb.Election/Leader', 'LeaderRequest', 'LeaderResponse'],
  Observe: ['/v3electionpb.Election/Observe', 'LeaderRequest', 'LeaderResponse'],
  Resign: ['/v3electionpb.Election/Resign', 'ResignRequest', 'ResignResponse'],
  MemberList: ['/etcdserverpb.Cluster/MemberList', 'Empty', 'MemberListResponse'],
  Status: ['/etcdserverpb.Maintenance/Status', 'Empty', 'StatusResponse'],
  Alarm: ['/etcdserverpb.Maintenance/Alarm', 'AlarmRequest', 'AlarmResponse'],
  Authenticate: ['/etcdserverpb.Auth/Authenticate', 'AuthenticateRequest', 'AuthenticateResponse'],
  AuthStatus: ['/etcdserverpb.Auth/AuthStatus', 'Empty', 'AuthStatusResponse'],
  AuthEnable: ['/etcdserverpb.Auth/AuthEnable', 'Empty', 'AuthChangeResponse'],
  AuthDisable: ['/etcdserverpb.Auth/AuthDisable', 'Empty', 'AuthChangeResponse'],
  UserList: ['/etcdserverpb.Auth/UserList', 'Empty', 'AuthUserListResponse'],
  UserGet: ['/etcdserverpb.Auth/UserGet', 'AuthNameRequest', 'AuthRolesResponse'],
  UserAdd: ['/etcdserverpb.Auth/UserAdd', 'AuthUserAddRequest', 'AuthChangeResponse'],
  UserDelete: ['/etcdserverpb.Auth/UserDelete', 'AuthNameRequest', 'AuthChangeResponse'],
  UserChangePassword: ['/etcdserverpb.Auth/UserChangePassword', 'AuthUserChangePasswordRequest', 'AuthChangeResponse'],
  UserGrantRole: ['/etcdserverpb.Auth/UserGrantRole', 'AuthUserGrantRoleRequest', 'AuthChangeResponse'],
  UserRevokeRole: ['/etcdserverpb.Auth/UserRevokeRole', 'AuthUserRevokeRoleRequest', 'AuthChangeResponse'],
  RoleList: ['/etcdserverpb.Auth/RoleList', 'Empty', 'AuthRolesResponse'],
  RoleGet: ['/etcdserverpb.Auth/RoleGet', 'AuthRoleRequest', 'AuthRoleGetResponse'],
  RoleAdd: ['/etcdserverpb.Auth/RoleAdd', 'AuthNameRequest', 'AuthChangeResponse'],
  RoleDelete: ['/etcdserverpb.Auth/RoleDelete', 'AuthRoleRequest', 'AuthChangeResponse'],
  RoleGrantPermission: [
    '/etcdserverpb.Auth/RoleGrantPermission',
    'AuthRoleGrantPermissionRequest',
    'AuthChangeResponse',
  ],
  RoleRevokePermission: [
    '/etcdserverpb.Auth/RoleRevokePermission',
    'AuthRoleRevokePermissionRequest',
    'AuthChangeResponse',
  ],
  HealthCheck: ['/grpc.health.v1.Health/Check', 'HealthCheckRequest', 'HealthCheckResponse'],
  HealthWatch: ['/grpc.health.v1.Health/Watch', 'HealthCheckRequest', 'HealthCheckResponse'],
} as const;

export type MethodName = keyof typeof METHODS;
export type RequestOf<Name extends MethodName> = grpc.RequestOf<(typeof METHODS)[Name]>;
export type ResponseOf<Name extends MethodName> = grpc.ResponseOf<(typeof METHODS)[Name]>;
export type EtcdStream<Name extends MethodName> = grpc.GrpcStream<(typeof METHODS)[Name]>;

export class EtcdClient extends grpc.GrpcClient<typeof METHODS> {
  static async connect(url: string, tlsOptions: ConnectionOptions = {}): Promise<EtcdClient> {
    return new EtcdClient(METHODS, await grpc.connectGrpc(url, tlsOptions));
  }
}
