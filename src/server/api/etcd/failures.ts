// Cairn's errors as etcd's gRPC codes and texts. Clients of etcd decide by the code whether to retry, and recognize an
// error by its exact text. An error that etcd does not have keeps Cairn's text.

import { CairnError, type ErrorCode } from '../../../base/errors.ts';
import { etcdReasonOf, type EtcdReason } from '../../../database/commands/etcd/errors.ts';
import { GRPC_CODES, type GrpcFailure } from '../../../ports/grpc.ts';

/** How a call names its user. */
export type Credential = 'token' | 'certificate' | 'none';

type Row = readonly [code: keyof typeof GRPC_CODES, text?: string];

/** The errors of `etcdError` already have etcd's text. All other reasons are invalid arguments. */
const BY_REASON: Readonly<Partial<Record<EtcdReason, Row>>> = {
  not_enabled: ['failedPrecondition'],
  importing: ['failedPrecondition'],
  compacted: ['outOfRange'],
  future_revision: ['outOfRange'],
  ttl_too_large: ['outOfRange'],
  session_expired: ['unknown'],
  not_elected: ['unknown'],
  nobody_elected: ['unknown'],
  missing_leader_key: ['unknown'],
  lease_not_found: ['notFound'],
  lease_exists: ['failedPrecondition'],
  auth_not_enabled: ['failedPrecondition'],
  user_exists: ['failedPrecondition'],
  user_not_found: ['failedPrecondition'],
  role_exists: ['failedPrecondition'],
  role_not_found: ['failedPrecondition'],
  role_not_granted: ['failedPrecondition'],
  permission_not_granted: ['failedPrecondition'],
};

/** The code is not DeadlineExceeded, after which etcd's Go client would send a write again. */
const UNKNOWN_OUTCOME: Row = ['unavailable', 'etcdserver: request timed out'];
const TOO_MANY_REQUESTS: Row = ['resourceExhausted', 'etcdserver: too many requests'];

/** All other codes are internal errors. */
const BY_CODE: Readonly<Partial<Record<ErrorCode, Row>>> = {
  invalid_request: ['invalidArgument'],
  invalid_key: ['invalidArgument'],
  invalid_json: ['invalidArgument'],
  unsupported_media_type: ['invalidArgument'],
  schema_violation: ['invalidArgument'],
  too_large: ['resourceExhausted'],
  name_not_found: ['notFound'],
  precondition_failed: ['failedPrecondition'],
  access_refused: ['failedPrecondition'],
  read_only: ['failedPrecondition'],
  not_mirrored: ['failedPrecondition'],
  history_gone: ['outOfRange', 'etcdserver: mvcc: required revision has been compacted'],
  not_implemented: ['unimplemented'],
  forbidden: ['permissionDenied', 'etcdserver: permission denied'],
  host_not_allowed: ['permissionDenied'],
  origin_not_allowed: ['permissionDenied'],
  rate_limited: TOO_MANY_REQUESTS,
  overloaded: TOO_MANY_REQUESTS,
  disk_full: ['resourceExhausted', 'etcdserver: mvcc: database space exceeded'],
  not_leader: ['unavailable', 'etcdserver: no leader'],
  not_ready: ['unavailable', 'etcdserver: leader changed'],
  unavailable: ['unavailable'],
  key_locked: ['unavailable'],
  shutting_down: ['unavailable', 'etcdserver: server stopped'],
  deadline_exceeded: UNKNOWN_OUTCOME,
  corruption: ['dataLoss'],
};

const NO_USER = 'etcdserver: user name is empty';

/** Clients log in again after etcd's two texts, which would not help with a certificate. */
const UNAUTHENTICATED: Readonly<Record<Credential, Row>> = {
  none: ['invalidArgument', NO_USER],
  token: ['unauthenticated', 'etcdserver: invalid auth token'],
  certificate: ['unauthenticated'],
};

export function grpcFailureOf(error: CairnError, credential: Credential): GrpcFailure {
  const [name, text] = rowOf(error, credential);
  const code = GRPC_CODES[name];
  return text === undefined ? { code, message: error.message } : { code, message: text, detail: error.message };
}

/**
 * Patroni sends keep-alives without a token while its other thread logs in again. It retries after Unavailable, but
 * demotes its primary after the usual error. A gRPC call keeps that error, because the Go client would retry forever.
 */
export function jsonKeepAliveFailure(failure: GrpcFailure): GrpcFailure {
  if (failure.message !== NO_USER) return failure;
  return { code: GRPC_CODES.unavailable, message: 'this call needs a token or a client certificate; log in and retry' };
}

/** The metrics and the audit log keep the error's own code. */
export function sentAsUnavailable({ code, message }: CairnError): CairnError {
  return new CairnError(code, message, { extra: { isSentAsUnavailable: true } });
}

function rowOf(error: CairnError, credential: Credential): Row {
  if (error.extra?.['outcome'] === 'unknown') return UNKNOWN_OUTCOME;
  if (error.extra?.['isSentAsUnavailable'] === true) return ['unavailable'];
  const reason = etcdReasonOf(error);
  if (reason === null && error.code === 'unauthenticated') return UNAUTHENTICATED[credential];
  return reason === null ? (BY_CODE[error.code] ?? ['internal']) : (BY_REASON[reason] ?? ['invalidArgument']);
}
