import { isVerdict, type CairnError, type ErrorExtra, type Violation } from '../base/errors.js';
import type { IndexDefinitionJson } from '../base/query-json.js';

/**
 * What became of a write whose call failed.
 * - 'not_executed': the server did not execute the write. It is safe to repeat.
 * - 'refused': the server checked the write and wrote nothing.
 * - 'unknown': the server may have executed the write, once.
 */
export type Outcome = 'not_executed' | 'refused' | 'unknown';

/**
 * Programs of release 0.1.0 take every member for a scalar, and later ones read the list
 * `violations`. Only `any` allows both. `SchemaError.violations` has the list with its type.
 */
// oxlint-disable-next-line typescript/no-explicit-any
type Extra = Readonly<Record<string, string | number | boolean>> & { readonly violations?: any };

/** Base of the errors of calls. An aborted call rejects with the signal's reason instead. */
export class ClientError extends Error {
  override readonly name: string = 'ClientError';
  /** Stable; proto/README.md has the list. A newer server may send further codes. */
  readonly code: string;
  readonly outcome: Outcome;
  readonly extra: Extra;

  constructor(code: string, message: string, outcome: Outcome, details: { extra?: ErrorExtra; cause?: unknown } = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = code;
    this.outcome = outcome;
    this.extra = (details.extra ?? {}) as Extra;
  }
}

/** A condition did not hold. */
export class ConflictError extends ClientError {
  override readonly name = 'ConflictError';

  /** The revision that the key has, 0 when it is absent. */
  get currentRevision(): number {
    return Number(this.extra['currentRevision'] ?? 0);
  }
}

/** No endpoint can be reached, or the one that was reached can't serve now. */
export class UnavailableError extends ClientError {
  override readonly name = 'UnavailableError';
}

/** The deadline passed. A write's outcome is unknown when it had been sent. */
export class DeadlineError extends ClientError {
  override readonly name = 'DeadlineError';
}

/** The key, the value, an option or the size is not valid. */
export class InvalidRequestError extends ClientError {
  override readonly name = 'InvalidRequestError';
}

/** An error that the client finds before it sends anything. */
export function invalid(code: 'invalid_request' | 'invalid_key' | 'too_large', message: string): InvalidRequestError {
  return new InvalidRequestError(code, message, 'not_executed');
}

/** The patch does not fit the value: `extra.path` says where. */
export class PatchError extends ClientError {
  override readonly name = 'PatchError';
}

/** The value does not fit the schema of its key's prefix. */
export class SchemaError extends ClientError {
  override readonly name = 'SchemaError';

  /** Where it does not fit: at most 100 places. */
  get violations(): readonly Violation[] {
    const { violations } = this.extra;
    return Array.isArray(violations) ? (violations as readonly Violation[]) : [];
  }
}

/**
 * A query or an aggregate is wrong (`invalid_query`), can't use the index that it demands
 * (`index_not_found`, `index_refused`), or has passed its timeout (`query_too_slow`).
 */
export class QueryError extends ClientError {
  override readonly name = 'QueryError';

  /** A JSON pointer to the mistake in the request, for example `/filter/total/$gt`. */
  get path(): string | undefined {
    const { path } = this.extra;
    return typeof path === 'string' ? path : undefined;
  }

  /** An index that would make the query faster. */
  get suggestedIndex(): IndexDefinitionJson | undefined {
    const index: unknown = this.extra['suggestedIndex'];
    return typeof index === 'object' && index !== null ? (index as IndexDefinitionJson) : undefined;
  }
}

/** The token is missing, wrong, or does not allow this. */
export class AuthError extends ClientError {
  override readonly name = 'AuthError';
}

/**
 * The node is a mirror that does not follow these keys (`not_mirrored`), takes no such change
 * (`read_only`), or can't do this in its state (`mirror_refused`). Nothing was changed.
 */
export class MirrorError extends ClientError {
  override readonly name = 'MirrorError';
}

/** The history that was asked for has been dropped. */
export class HistoryGoneError extends ClientError {
  override readonly name = 'HistoryGoneError';

  /** The oldest revision that can be read. */
  get minRevision(): number {
    return Number(this.extra['minRevision'] ?? 0);
  }
}

/** Others have the lock, and the caller does not want to wait, or not any longer. */
export class LockHeldError extends ClientError {
  override readonly name = 'LockHeldError';

  /** Who has the lock. Null if it was free just then, and others were next. */
  get holder(): string | null {
    const { holder } = this.extra;
    return typeof holder === 'string' ? holder : null;
  }
}

export function lockHeld(name: string, holder: string | null): LockHeldError {
  const problem = `expected the lock ${JSON.stringify(name)} to be free, found it held by ${holder ?? 'others'}`;
  return new LockHeldError('lock_held', problem, 'refused', holder === null ? {} : { extra: { holder } });
}

/** The reason with which the signal of a lock aborts. */
export class LockLostError extends ClientError {
  override readonly name = 'LockLostError';
}

type ErrorClass = new (...parameters: ConstructorParameters<typeof ClientError>) => ClientError;

const CLASSES: Readonly<Record<string, ErrorClass>> = {
  precondition_failed: ConflictError,
  unavailable: UnavailableError,
  overloaded: UnavailableError,
  key_locked: UnavailableError,
  shutting_down: UnavailableError,
  not_leader: UnavailableError,
  not_ready: UnavailableError,
  deadline_exceeded: DeadlineError,
  invalid_request: InvalidRequestError,
  invalid_key: InvalidRequestError,
  invalid_json: InvalidRequestError,
  invalid_cursor: InvalidRequestError,
  unsupported_media_type: InvalidRequestError,
  too_large: InvalidRequestError,
  patch_failed: PatchError,
  schema_violation: SchemaError,
  invalid_query: QueryError,
  index_not_found: QueryError,
  index_refused: QueryError,
  query_too_slow: QueryError,
  idempotency_key_reused: InvalidRequestError,
  history_gone: HistoryGoneError,
  unauthenticated: AuthError,
  forbidden: AuthError,
  rate_limited: UnavailableError,
  not_mirrored: MirrorError,
  read_only: MirrorError,
  mirror_refused: MirrorError,
};

/** With these codes the server has executed nothing, so even a write may be sent again. */
const NOT_EXECUTED = new Set([
  'unavailable',
  'overloaded',
  'key_locked',
  'shutting_down',
  'not_leader',
  'not_ready',
  'rate_limited',
]);
/** With these codes the server may have executed a write. */
const UNKNOWN = new Set(['deadline_exceeded', 'disk_error', 'internal']);

export function outcomeOf(code: string): Outcome {
  return NOT_EXECUTED.has(code) ? 'not_executed' : UNKNOWN.has(code) ? 'unknown' : 'refused';
}

/**
 * Whether another node may serve the call now. The others are as busy, or limit this client too.
 */
export function mayHelpToLeave({ code }: ClientError): boolean {
  return code !== 'overloaded' && code !== 'rate_limited';
}

/** How long a node wants not to be asked again; 0: it has not said. */
export function retryAfterMs({ code, extra }: ClientError): number {
  const seconds = code === 'rate_limited' ? Number(extra['retryAfter'] ?? 0) : 0;
  return seconds > 0 ? seconds * 1000 : 0;
}

export function clientError(error: CairnError): ClientError {
  const type = CLASSES[error.code] ?? ClientError;
  return new type(error.code, error.message, outcomeOf(error.code), { extra: error.extra ?? {}, cause: error.cause });
}

/**
 * Copies a ClientError, so that its stack names the caller's line instead of the place where the
 * answer arrived. Call it after an `await` in an async function. Returns other errors unchanged.
 */
export function atCaller(error: unknown): unknown {
  return error instanceof ClientError ? withMessage(error, error.message) : error;
}

/** The last attempt of a write has failed, and an earlier one may have been executed. */
export function asUncertain<T>(error: T): T | ClientError {
  if (!(error instanceof ClientError) || error.outcome === 'unknown' || isVerdict(error.code)) return error;
  return withMessage(error, `${error.message}; an earlier attempt may have been executed`, 'unknown');
}

/**
 * A node names an operation by its place in a transaction, `success[3]`. This puts in the name that
 * the caller knows it by.
 */
export function withNameOf(error: unknown, nameOf: (position: number) => string): unknown {
  if (!(error instanceof ClientError)) return error;
  const message = error.message.replace(/^success\[(\d+)\]/, (_, position: string) => nameOf(Number(position)));
  return withMessage(error, message);
}

function withMessage(error: ClientError, message: string, outcome = error.outcome): ClientError {
  const { code, extra, cause } = error;
  return new (error.constructor as ErrorClass)(code, message, outcome, { extra, cause });
}
