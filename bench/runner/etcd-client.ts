// A small gRPC client for etcd's API. It also works against etcd itself.

import { once } from 'node:events';
import http2 from 'node:http2';
import type { ConnectionOptions } from 'node:tls';
import type { EtcdMessages } from '../../src/encoding/codec/etcd-messages.js';
import { decodeEtcd, encodeEtcd, type Fields, type MessageName } from '../../src/encoding/codec/etcd-protocol.js';
import { MessageSplitter, withPrefix } from '../../src/platform/grpc/framing.js';
import { GRPC_CODES } from '../../src/ports/grpc.js';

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
export type RequestOf<Name extends MethodName> = Fields<EtcdMessages[(typeof METHODS)[Name][1]]>;
export type ResponseOf<Name extends MethodName> = EtcdMessages[(typeof METHODS)[Name][2]];

export interface CallOptions {
  readonly headers?: Readonly<Record<string, string>>;
}

/** The status of a call. A call that ends without a status, as when its connection breaks, is Unavailable. */
export class GrpcError extends Error {
  override readonly name = 'GrpcError';
  readonly code: number;
  readonly detail: string;

  constructor(code: number, message: string, detail = '') {
    super(message);
    this.code = code;
    this.detail = detail;
  }
}

export class EtcdClient {
  readonly session: http2.ClientHttp2Session;

  private constructor(session: http2.ClientHttp2Session) {
    this.session = session;
  }

  static async connect(url: string, tlsOptions: ConnectionOptions = {}): Promise<EtcdClient> {
    const session = http2.connect(url, { ...tlsOptions, maxSessionMemory: 1024 });
    // The calls report the errors of their connection.
    session.on('error', () => undefined);
    await once(session, 'connect');
    session.setLocalWindowSize(16 << 20);
    return new EtcdClient(session);
  }

  /** Rejects with a GrpcError. */
  async call<Name extends MethodName>(
    name: Name,
    request: RequestOf<Name>,
    options?: CallOptions,
  ): Promise<ResponseOf<Name>> {
    const stream = this.stream(name, options);
    stream.send(request);
    stream.end();
    const status = await stream.status;
    if (status.code !== GRPC_CODES.ok) throw status;
    return stream.next();
  }

  stream<Name extends MethodName>(name: Name, { headers }: CallOptions = {}): EtcdStream<Name> {
    const { session } = this;
    if (session.closed || session.destroyed) throw new GrpcError(GRPC_CODES.unavailable, 'the connection is closed');
    const standard = {
      ':method': 'POST',
      ':path': METHODS[name][0],
      'content-type': 'application/grpc',
      te: 'trailers',
    };
    return new EtcdStream(name, session.request({ ...standard, ...headers }));
  }

  close(): void {
    this.session.destroy();
  }
}

export class EtcdStream<Name extends MethodName> {
  readonly raw: http2.ClientHttp2Stream;
  /** Resolves when the call has ended. */
  readonly status: Promise<GrpcError>;
  readonly #name: Name;
  readonly #splitter = new MessageSplitter();
  readonly #waiting: (() => void)[] = [];
  #hasEnded = false;

  constructor(name: Name, raw: http2.ClientHttp2Stream) {
    this.raw = raw;
    this.#name = name;
    let trailers: http2.IncomingHttpHeaders = {};
    let problem = 'the call ended without a status';
    const wake = (): void => this.#waiting.splice(0).forEach((resolve) => resolve());
    raw.on('response', (headers) => (trailers = headers));
    raw.on('trailers', (headers: http2.IncomingHttpHeaders) => (trailers = headers));
    raw.on('error', (error: Error) => (problem = error.message));
    raw.on('data', (chunk: Buffer) => {
      this.#splitter.push(chunk);
      wake();
    });
    this.status = new Promise((resolve) => {
      const text = (header: string): string => decodeURIComponent(String(trailers[header] ?? ''));
      const ended = (): void => {
        if (this.#hasEnded) return;
        this.#hasEnded = true;
        if (text('grpc-status') === '') resolve(new GrpcError(GRPC_CODES.unavailable, problem));
        else resolve(new GrpcError(Number(text('grpc-status')), text('grpc-message'), text('cairn-detail')));
        this.end();
        wake();
      };
      raw.on('end', ended).on('close', ended);
    });
  }

  send(request: RequestOf<Name>): void {
    if (this.raw.writable) this.raw.write(withPrefix(encodeEtcd<MessageName>(METHODS[this.#name][1], request)));
  }

  /** After the last response, rejects with the status of the call, whose code may be 0. */
  async next(): Promise<ResponseOf<Name>> {
    for (;;) {
      const message = this.#splitter.next(Infinity);
      if (message instanceof Error) throw message;
      if (message !== null) return decodeEtcd<MessageName>(METHODS[this.#name][2], message) as ResponseOf<Name>;
      if (this.#hasEnded) throw await this.status;
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
  }

  /** Stops reading, so that flow control holds the server back. */
  pause(): void {
    this.raw.pause();
  }

  resume(): void {
    this.raw.resume();
  }

  /** Sends no more requests. */
  end(): void {
    if (this.raw.writable) this.raw.end();
  }

  /** Cancels the call. */
  close(): void {
    this.raw.close(http2.constants.NGHTTP2_CANCEL);
  }
}
