import type { IndexDefinitionJson } from './query-json.ts';

/**
 * All error codes. HTTP problems, binary error frames and the client's typed errors share them;
 * `api/problem.ts` maps each code to its HTTP status.
 */
export type ErrorCode =
  | 'invalid_request'
  | 'invalid_key'
  | 'invalid_json'
  | 'invalid_cursor'
  | 'key_not_found'
  | 'route_not_found'
  | 'method_not_allowed'
  | 'precondition_failed'
  | 'history_gone'
  | 'too_large'
  | 'unsupported_media_type'
  /** The patch does not fit the key's value (extra `path`, and `operation` for a JSON patch). */
  | 'patch_failed'
  /** A value does not fit the schema of its key's prefix (extra `violations`). */
  | 'schema_violation'
  /** The text is no JSON Schema that Cairn can check (extra `violations`). */
  | 'invalid_schema'
  /** A filter, path, aggregate or index definition is wrong (extra `path`, into the request). */
  | 'invalid_query'
  | 'index_not_found'
  /** The name has another definition, or the demanded index is not ready or does not fit. */
  | 'index_refused'
  /** A query has exceeded its timeout (perhaps with extra `suggestedIndex`), or a `$regex` its limit of steps. */
  | 'query_too_slow'
  /** Some keys of a request were rejected, and the others were written. A retry would fail in the same way. */
  | 'batch_failed'
  /** Some keys of a batch have failed for a reason that may pass. The other keys were written or rejected. */
  | 'batch_interrupted'
  /** The idempotency key was used for another request. */
  | 'idempotency_key_reused'
  | 'not_implemented'
  /** The request has no valid token. */
  | 'unauthenticated'
  /** The user has no role that allows this (extra `right`). */
  | 'forbidden'
  /** The user or address sends more requests than it may. */
  | 'rate_limited'
  /** Users, roles and tokens can't be changed in this way now. */
  | 'access_refused'
  /** The backup target can't be used. */
  | 'backup_refused'
  /** There is no such user, role or token. */
  | 'name_not_found'
  /** The request came from a web page of another site. */
  | 'origin_not_allowed'
  /** The request names a host that is not this machine. */
  | 'host_not_allowed'
  /** The feed can't be made or changed in this way, or its sink is not allowed. */
  | 'feed_refused'
  /** The cluster's members can't be changed in this way now. */
  | 'membership_refused'
  /** The node that should become the leader of a partition can't do so now. */
  | 'leadership_refused'
  /**
   * The cluster version can't be raised now (extra `nodes`: the ids of the nodes in the way, with
   * commas).
   */
  | 'upgrade_refused'
  /** The partitions can't be split in this way now. */
  | 'split_refused'
  | 'node_not_found'
  /** The key or range lies outside the prefixes of an edge. */
  | 'not_mirrored'
  /** The cluster is a mirror, and only its source can do this. */
  | 'read_only'
  /** The mirror can't be promoted, or can't follow this source. */
  | 'mirror_refused'
  /** The handler of a plugin's route has thrown. The log of the node has the error. */
  | 'plugin_failed'
  /** The process of the plugin is not running. Nothing was executed. */
  | 'plugin_unavailable'
  /** A transaction keeps the key locked. Nothing was executed. */
  | 'key_locked'
  | 'overloaded'
  | 'unavailable'
  | 'shutting_down'
  /** Between nodes: another node leads the partition (`leader`, if known). Nothing was executed. */
  | 'not_leader'
  /** The leader of the partition is not ready yet. Nothing was executed. */
  | 'not_ready'
  | 'deadline_exceeded'
  | 'disk_full'
  | 'disk_error'
  | 'corruption'
  | 'configuration'
  | 'protocol_error'
  | 'internal';

/** Where a value breaks its schema. */
export interface Violation {
  /** A JSON pointer into the value; '' for all of it. */
  readonly path: string;
  /** What was expected there, and what was found. */
  readonly message: string;
}

/**
 * Further fields of an error's answer, for example the current revision when a condition failed.
 */
export type ErrorExtra = Readonly<
  Record<string, string | number | boolean | readonly number[] | readonly Violation[] | IndexDefinitionJson>
>;

export interface ErrorDetails {
  readonly extra?: ErrorExtra;
  readonly cause?: unknown;
}

/** An expected failure. Its message states the problem and the remedy. */
export class CairnError extends Error {
  override readonly name: string = 'CairnError';
  readonly code: ErrorCode;
  readonly extra: ErrorExtra | undefined;

  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = code;
    this.extra = details.extra;
  }
}

/** Returns a caught error if it is an expected failure. Any other is a bug, and is thrown again. */
export function errorOrThrow(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  throw error;
}

/** The node has ended a request because its client is too slow. Despite its code, this is no failure of the node. */
export class SlowClientError extends CairnError {}

/** Bytes on disk that fail their checksum or break their format. */
export class CorruptionError extends CairnError {
  override readonly name: string = 'CorruptionError';

  readonly #parts: readonly [where: string, expected: string, found: string];

  constructor(where: string, expected: string, found: string, remedy = '') {
    super('corruption', `damaged data in ${where}: expected ${expected}, found ${found}${remedy && `. ${remedy}`}`);
    this.#parts = [where, expected, found];
  }

  /** The same error, which also tells the operator what to do. */
  withRemedy(remedy: string): CorruptionError {
    return new CorruptionError(...this.#parts, remedy);
  }

  /** The same error, which also names the file. */
  in(path: string): CorruptionError {
    const [where, expected, found] = this.#parts;
    return where.includes(path) ? this : new CorruptionError(`${path}, ${where}`, expected, found);
  }
}

const VERDICTS: ReadonlySet<string> = new Set<ErrorCode>([
  'precondition_failed',
  'patch_failed',
  'schema_violation',
  'key_not_found',
  'idempotency_key_reused',
  'invalid_request',
  'invalid_key',
  'invalid_json',
  'unsupported_media_type',
  'too_large',
]);

/**
 * Whether the error is a verdict on the request itself. Other errors concern a node or a temporary condition, and say
 * nothing about the outcome of an earlier attempt of the same request.
 */
export function isVerdict(code: string): boolean {
  return VERDICTS.has(code);
}

export function invalidRequest(message: string): CairnError {
  return new CairnError('invalid_request', message);
}

export function splitRefused(reason: string): CairnError {
  return new CairnError('split_refused', reason);
}

export function startedWithout(feature: string, code: ErrorCode = 'not_implemented'): CairnError {
  const problem = `this node was started without support for ${feature}`;
  return new CairnError(code, `${problem}; use a node that runs \`cairn serve\``);
}

/** Up to release 0.10.0, a write that a new leader has discarded fails with this message, which imports recognize. */
export const DISCARDED_WRITE_MESSAGE = 'the leader changed and the write did not take place; retry';
