// The types of proto/etcd.proto. A decoded message inherits its default values from a prototype, so an object spread
// loses them. Its bytes are views of the encoded message.

import type { AuthMessages } from './etcd-auth-messages.ts';

export interface ResponseHeader {
  readonly clusterId?: bigint;
  readonly memberId?: bigint;
  readonly revision: number;
  readonly raftTerm?: number;
}

export interface HasHeader {
  readonly header: ResponseHeader;
}

/** All 64 bits of a lease's id, unsigned. 0n means no lease. */
export type LeaseId = bigint;

export interface KeyValue {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly value: Uint8Array;
  readonly lease: LeaseId;
}

/** `key` alone if `rangeEnd` is empty, all keys from `key` on if `rangeEnd` is the byte 0, else [key, rangeEnd). */
export interface KeySpan {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export const SORT_ORDER = { none: 0, ascend: 1, descend: 2 } as const;
export const SORT_TARGET = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const;
export const COMPARE_RESULT = { equal: 0, greater: 1, less: 2, notEqual: 3 } as const;
export const COMPARE_TARGET = { version: 0, create: 1, mod: 2, value: 3, lease: 4 } as const;
/** A watch's filter has the number of the type that it removes. */
export const EVENT_TYPE = { put: 0, delete: 1 } as const;

export interface RangeRequest extends KeySpan {
  readonly limit: number;
  readonly revision: number;
  readonly sortOrder: number;
  readonly sortTarget: number;
  readonly serializable: boolean;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
}

export interface RangeResponse extends HasHeader {
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  readonly count: number;
}

export interface PutRequest {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: LeaseId;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}

export interface PutResponse extends HasHeader {
  readonly prevKv: KeyValue | null;
}

export interface DeleteRangeRequest extends KeySpan {
  readonly prevKv: boolean;
}

export interface DeleteRangeResponse extends HasHeader {
  readonly deleted: number;
  readonly prevKvs: readonly KeyValue[];
}

export interface RequestOp {
  readonly requestRange?: RangeRequest | null;
  readonly requestPut?: PutRequest | null;
  readonly requestDeleteRange?: DeleteRangeRequest | null;
  readonly requestTxn?: TxnRequest | null;
}

export interface ResponseOp {
  readonly responseRange?: RangeResponse | null;
  readonly responsePut?: PutResponse | null;
  readonly responseDeleteRange?: DeleteRangeResponse | null;
  readonly responseTxn?: TxnResponse | null;
}

export interface Compare extends KeySpan, KeyValue {
  readonly result: number;
  readonly target: number;
}

export interface TxnRequest {
  readonly compare: readonly Compare[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}

export interface TxnResponse extends HasHeader {
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
}

export interface CompactionRequest {
  readonly revision: number;
}

export interface WatchCreateRequest extends KeySpan {
  readonly startRevision: number;
  readonly progressNotify: boolean;
  readonly filters: readonly number[];
  readonly prevKv: boolean;
  readonly watchId: number;
  readonly fragment: boolean;
}

export interface WatchRequest {
  readonly createRequest?: WatchCreateRequest | null;
  readonly cancelRequest?: { readonly watchId: number } | null;
  readonly progressRequest?: object | null;
}

export interface Event {
  readonly type: number;
  readonly kv: KeyValue;
  readonly prevKv: KeyValue | null;
}

export interface WatchResponse extends HasHeader {
  readonly watchId: number;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly compactRevision: number;
  readonly cancelReason: string;
  readonly fragment: boolean;
  readonly events: readonly Event[];
}

export interface LeaseRequest {
  readonly ID: LeaseId;
}

export interface LeaseGrantRequest extends LeaseRequest {
  /** In seconds. */
  readonly TTL: number;
}

export interface LeaseResponse extends HasHeader, LeaseGrantRequest {}

export interface LeaseTimeToLiveRequest extends LeaseRequest {
  readonly keys: boolean;
}

export interface LeaseTimeToLiveResponse extends LeaseResponse {
  readonly grantedTTL: number;
  readonly keys: readonly Uint8Array[];
}

export interface LeaseLeasesResponse extends HasHeader {
  readonly leases: readonly LeaseRequest[];
}

export interface LeaderRequest {
  readonly name: Uint8Array;
}

export interface LeaderResponse extends HasHeader {
  readonly kv: KeyValue;
}

export interface LockRequest {
  readonly name: Uint8Array;
  readonly lease: LeaseId;
}

export interface LockResponse extends HasHeader {
  readonly key: Uint8Array;
}

export interface UnlockRequest {
  readonly key: Uint8Array;
}

export interface CampaignRequest extends LockRequest {
  readonly value: Uint8Array;
}

export interface LeaderKey extends LockRequest {
  readonly key: Uint8Array;
  /** The `create_revision` of the key. */
  readonly rev: number;
}

export interface CampaignResponse extends HasHeader {
  readonly leader: LeaderKey;
}

export interface ResignRequest {
  readonly leader: LeaderKey | null;
}

export interface ProclaimRequest extends ResignRequest {
  readonly value: Uint8Array;
}

export interface Member {
  readonly ID: bigint;
  readonly name: string;
  readonly peerURLs: readonly string[];
  readonly clientURLs: readonly string[];
}

export interface StatusResponse extends HasHeader {
  readonly version: string;
  readonly dbSize: number;
  readonly leader: bigint;
  readonly raftIndex: number;
  readonly raftTerm: number;
  readonly raftAppliedIndex: number;
  readonly errors: readonly string[];
  readonly dbSizeInUse: number;
}

/** A key from a backup. */
export interface RestoredKey extends Omit<KeyValue, 'modRevision'> {
  /** '' for JSON. */
  readonly contentType: string;
  /** Unless this is 0, the write fails if the key was written or deleted above this revision. */
  readonly unchangedSince: number;
  readonly isDry: boolean;
}

export const IMPORT_ACTION = { begin: 0, abort: 1, open: 2 } as const;

export interface ImportStep {
  readonly action: number;
  /** For `begin`: the id of the etcd cluster, in hexadecimal. */
  readonly source: string;
  /** The step fails unless its own revision is higher. */
  readonly sourceRevision: number;
}

/** A write to the etcd keyspace. Put and DeleteRange are transactions with one operation. */
export interface EtcdWrite {
  readonly txn?: TxnRequest | null;
  readonly grant?: LeaseGrantRequest | null;
  readonly revoke?: LeaseRequest | null;
  readonly compact?: CompactionRequest | null;
  readonly restore?: RestoredKey | null;
  readonly importStep?: ImportStep | null;
  /** Identifies the run of an import, in all its writes. */
  readonly importRun?: string;
  readonly maxResponseBytes?: number;
  readonly ignoresCompaction?: boolean;
  /** For `grant` and `revoke`: the keys that the sender may write. */
  readonly writable?: readonly KeySpan[];
}

export interface EtcdResult {
  readonly revision: number;
  readonly txn?: TxnResponse | null;
  /** The lease has more keys than one entry can delete, so the revoke must be repeated. */
  readonly isPartial?: boolean;
  /** The Raft term of the leader. */
  readonly term?: number;
  /** The restored key has that value and those fields already. */
  readonly isSame?: boolean;
}

/** The type of each message that is encoded by itself. */
export interface EtcdMessages extends AuthMessages<HasHeader> {
  Empty: object;
  RangeRequest: RangeRequest;
  RangeResponse: RangeResponse;
  PutRequest: PutRequest;
  PutResponse: PutResponse;
  DeleteRangeRequest: DeleteRangeRequest;
  DeleteRangeResponse: DeleteRangeResponse;
  TxnRequest: TxnRequest;
  TxnResponse: TxnResponse;
  CompactionRequest: CompactionRequest;
  CompactionResponse: HasHeader;
  WatchRequest: WatchRequest;
  WatchResponse: WatchResponse;
  LeaseGrantRequest: LeaseGrantRequest;
  LeaseGrantResponse: LeaseResponse;
  LeaseRevokeRequest: LeaseRequest;
  LeaseRevokeResponse: HasHeader;
  LeaseKeepAliveRequest: LeaseRequest;
  LeaseKeepAliveResponse: LeaseResponse;
  LeaseTimeToLiveRequest: LeaseTimeToLiveRequest;
  LeaseTimeToLiveResponse: LeaseTimeToLiveResponse;
  LeaseLeasesResponse: LeaseLeasesResponse;
  LockRequest: LockRequest;
  LockResponse: LockResponse;
  UnlockRequest: UnlockRequest;
  UnlockResponse: HasHeader;
  CampaignRequest: CampaignRequest;
  CampaignResponse: CampaignResponse;
  ProclaimRequest: ProclaimRequest;
  ProclaimResponse: HasHeader;
  LeaderRequest: LeaderRequest;
  LeaderResponse: LeaderResponse;
  ResignRequest: ResignRequest;
  ResignResponse: HasHeader;
  DefragmentResponse: HasHeader;
  MemberListResponse: HasHeader & { readonly members: readonly Member[] };
  StatusResponse: StatusResponse;
  AlarmRequest: { readonly action: number };
  AlarmResponse: HasHeader;
  HealthCheckRequest: { readonly service: string };
  HealthCheckResponse: { readonly status: number };
  EtcdWrite: EtcdWrite;
  EtcdResult: EtcdResult;
}
