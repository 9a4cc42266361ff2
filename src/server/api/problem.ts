import { CairnError, type ErrorCode, type ErrorExtra } from '../../base/errors.ts';
import { OK, type RequestOutcome } from '../observability/request-metrics.ts';

interface ProblemKind {
  readonly status: number;
  readonly title: string;
}

const KINDS: Readonly<Record<ErrorCode, ProblemKind>> = {
  invalid_request: { status: 400, title: 'Invalid request' },
  invalid_key: { status: 400, title: 'Invalid key' },
  invalid_json: { status: 400, title: 'Invalid JSON' },
  invalid_schema: { status: 400, title: 'Invalid schema' },
  invalid_query: { status: 400, title: 'Invalid query' },
  index_not_found: { status: 404, title: 'Index not found' },
  index_refused: { status: 409, title: 'Index refused' },
  query_too_slow: { status: 422, title: 'Query too slow' },
  invalid_cursor: { status: 400, title: 'Invalid cursor' },
  unauthenticated: { status: 401, title: 'Not authenticated' },
  forbidden: { status: 403, title: 'Not allowed' },
  origin_not_allowed: { status: 403, title: 'Web page not allowed' },
  host_not_allowed: { status: 403, title: 'Host not allowed' },
  key_not_found: { status: 404, title: 'Key not found' },
  route_not_found: { status: 404, title: 'Route not found' },
  node_not_found: { status: 404, title: 'Node not found' },
  name_not_found: { status: 404, title: 'User, role or token not found' },
  method_not_allowed: { status: 405, title: 'Method not allowed' },
  access_refused: { status: 409, title: 'Change of rights refused' },
  backup_refused: { status: 409, title: 'Backup refused' },
  feed_refused: { status: 409, title: 'Feed refused' },
  membership_refused: { status: 409, title: 'Change of members refused' },
  upgrade_refused: { status: 409, title: 'Upgrade refused' },
  split_refused: { status: 409, title: 'Split refused' },
  leadership_refused: { status: 409, title: 'Change of leadership refused' },
  read_only: { status: 409, title: 'This cluster is a mirror' },
  mirror_refused: { status: 409, title: 'Mirror refused' },
  not_mirrored: { status: 421, title: 'Key not mirrored' },
  history_gone: { status: 410, title: 'History is gone' },
  precondition_failed: { status: 412, title: 'Precondition failed' },
  too_large: { status: 413, title: 'Too large' },
  unsupported_media_type: { status: 415, title: 'Unsupported media type' },
  schema_violation: { status: 422, title: 'Value does not fit its schema' },
  patch_failed: { status: 422, title: 'Patch failed' },
  idempotency_key_reused: { status: 422, title: 'Idempotency key used for another request' },
  // A status of 5xx would invite proxies and libraries to repeat a request whose other keys are written.
  batch_failed: { status: 422, title: 'Some keys were rejected' },
  batch_interrupted: { status: 409, title: 'Some keys have failed, and a retry may help' },
  rate_limited: { status: 429, title: 'Too many requests' },
  internal: { status: 500, title: 'Internal error' },
  configuration: { status: 500, title: 'Configuration error' },
  protocol_error: { status: 500, title: 'Protocol error' },
  disk_error: { status: 500, title: 'Disk error' },
  corruption: { status: 500, title: 'Corrupt data' },
  plugin_failed: { status: 500, title: 'Plugin failed' },
  not_implemented: { status: 501, title: 'Not implemented' },
  key_locked: { status: 503, title: 'Key locked by a transaction' },
  overloaded: { status: 503, title: 'Overloaded' },
  unavailable: { status: 503, title: 'Unavailable' },
  plugin_unavailable: { status: 503, title: 'Plugin unavailable' },
  shutting_down: { status: 503, title: 'Shutting down' },
  not_leader: { status: 503, title: 'Another node leads the partition' },
  not_ready: { status: 503, title: 'The leader is not ready yet' },
  deadline_exceeded: { status: 504, title: 'Deadline exceeded, outcome unknown' },
  disk_full: { status: 507, title: 'Disk full' },
};

const REASONS: Readonly<Record<number, string>> = {
  200: 'OK',
  202: 'Accepted',
  204: 'No Content',
  302: 'Found',
  304: 'Not Modified',
  400: 'Bad Request',
  401: 'Unauthorized',
  403: 'Forbidden',
  404: 'Not Found',
  405: 'Method Not Allowed',
  409: 'Conflict',
  410: 'Gone',
  412: 'Precondition Failed',
  413: 'Content Too Large',
  415: 'Unsupported Media Type',
  421: 'Misdirected Request',
  422: 'Unprocessable Content',
  429: 'Too Many Requests',
  500: 'Internal Server Error',
  501: 'Not Implemented',
  503: 'Service Unavailable',
  504: 'Gateway Timeout',
  507: 'Insufficient Storage',
};

/** How long a client should wait after a 503 or a 507 before it tries again. */
export const RETRY_AFTER_SECONDS = 1;

/**
 * The label of calls to plugins. Their problems repeat `detail` as `error`, because clients of the
 * Open Inference Protocol read only that member.
 */
export const PLUGIN_LABEL = 'plugin';

export function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(KINDS, code);
}

/** A node of a later version may send a code that this one does not know. */
export function knownCode(code: ErrorCode): ErrorCode {
  return isErrorCode(code) ? code : 'internal';
}

export function statusOf(code: ErrorCode): number {
  return KINDS[knownCode(code)].status;
}

/** The status that the outcome of a request of the binary protocol stands for. */
export function statusOfOutcome(outcome: RequestOutcome): number {
  return outcome === OK ? 200 : statusOf(outcome as ErrorCode);
}

/** Returns for example "404 Not Found". */
export function statusLine(status: number): string {
  return `${status} ${REASONS[status] ?? 'Unknown'}`;
}

/** The error as an RFC 9457 problem, for an answer of its own or inside a list of results. */
export function problemObject(error: CairnError): ErrorExtra {
  const code = knownCode(error.code);
  const kind = KINDS[code];
  return {
    ...error.extra,
    ...(code === 'deadline_exceeded' ? { outcome: 'unknown' } : {}),
    type: `urn:cairn:problem:${code}`,
    title: kind.title,
    status: kind.status,
    detail: error.message,
    code,
  };
}

/** An unexpected error becomes `internal`, so that its text does not reach the client. */
export function asCairnError(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  return new CairnError('internal', 'an unexpected error; the log of the node has the details', { cause: error });
}

export function throwIf(problem: CairnError | null): void {
  if (problem !== null) throw problem;
}

/** Puts `prefix` before the message of an error, and keeps its code and its members. */
export function prefixed(prefix: string, error: CairnError): CairnError {
  return new CairnError(error.code, `${prefix}${error.message}`, { extra: error.extra ?? {}, cause: error });
}
