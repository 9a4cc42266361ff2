import { inspect, type InspectOptions } from 'node:util';
import { isVerdict, type CairnError, type ErrorExtra, type Violation } from '../base/errors.ts';
import type { FilteredWriteResult } from '../base/filtered-write-json.ts';
import type { IndexDefinitionJson } from '../base/query-json.ts';
import { shareAcrossCopies } from './class-identity.ts';

/**
 * What became of a write whose call failed.
 * - 'not_executed': the server did not execute the write. It is safe to repeat.
 * - 'refused': the server checked the write and wrote nothing.
 * - 'unknown': the server may have executed the write, once. A call of several steps may have executed some of them.
 */
export type Outcome = 'not_executed' | 'refused' | 'unknown';

type Extra = Readonly<Record<string, string | number | boolean>> & { readonly violations?: readonly Violation[] };

/** The base class of the errors that calls reject with. An aborted call rejects with the signal's reason instead. */
export class ClientError extends Error {
  override readonly name: string = 'ClientError';
  /** A stable error code. proto/README.md lists the codes, and a newer server may send additional codes. */
  readonly code: string;
  readonly outcome: Outcome;
  readonly extra: Extra;

  constructor(code: string, message: string, outcome: Outcome, details: { extra?: object; cause?: unknown } = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = code;
    this.outcome = outcome;
    this.extra = (details.extra ?? {}) as Extra;
  }
}

// `JSON.stringify` omits the message of an Error. The method is not part of the type, so that an application's
// subclasses and test doubles compile with or without a `toJSON` of their own.
Object.defineProperty(ClientError.prototype, 'toJSON', {
  configurable: true,
  writable: true,
  value(this: ClientError): object {
    return Object.assign({ name: this.name, message: this.message }, this);
  },
});

/** A condition of a write did not hold, or a transaction gave up after conflicts. */
export class ConflictError extends ClientError {
  override readonly name = 'ConflictError';

  /** The revision that the key has, 0 when it is absent. */
  get currentRevision(): number {
    return Number(this.extra['currentRevision'] ?? 0);
  }
}

/** No endpoint is reachable, or the connected node can't serve the call at the moment. */
export class UnavailableError extends ClientError {
  override readonly name = 'UnavailableError';
}

/** The error of a call that has reached no node, or whose read was lost. */
export function unavailable(message: string, cause?: unknown): UnavailableError {
  return new UnavailableError('unavailable', message, 'not_executed', { cause });
}

/** The deadline has passed. If a write was already sent, its outcome is unknown. */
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

/** The result of an operation that was written. */
export interface BatchSuccess {
  readonly revision: number;
  readonly deleted: boolean;
  readonly error?: undefined;
}

/** The result of one operation in a `BatchError`: its revision, or its error. */
export type BatchResult = BatchSuccess | { readonly error: ClientError };

/** Operations of a batch have failed, and the others were written. `cause` is the error of the first that failed. */
export class BatchError extends ClientError {
  override readonly name = 'BatchError';

  /** One result for each operation, in order. */
  get results(): readonly BatchResult[] {
    const results: unknown = this.extra['results'];
    return Array.isArray(results) ? (results as readonly BatchResult[]) : [];
  }
}

/** `patchMany`, `updateMany` or `deleteMany` has run to its end, but some keys were rejected. The others were written. */
export class FilteredWriteError extends ClientError {
  override readonly name = 'FilteredWriteError';

  /** The counts of the run, and the first keys that have failed. */
  get result(): FilteredWriteResult {
    return this.extra as unknown as FilteredWriteResult;
  }
}

/** The patch or update can't be applied to the value. `extra.path` is the path at which it failed. */
export class PatchError extends ClientError {
  override readonly name = 'PatchError';
}

/** The value does not fit the schema of its key's prefix. */
export class SchemaError extends ClientError {
  override readonly name = 'SchemaError';

  /** The violations of the schema, at most 100. */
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

/** The token is missing or invalid, or its user lacks the right for this call. */
export class AuthError extends ClientError {
  override readonly name = 'AuthError';
}

/**
 * A mirror has rejected the call, and nothing was changed. The mirror does not replicate these keys (`not_mirrored`),
 * does not accept this kind of change (`read_only`), or is in the wrong state for the call (`mirror_refused`).
 */
export class MirrorError extends ClientError {
  override readonly name = 'MirrorError';
}

/** The nodes no longer keep the history at the requested revision. */
export class HistoryGoneError extends ClientError {
  override readonly name = 'HistoryGoneError';

  /** The oldest revision that can be read. */
  get minRevision(): number {
    return Number(this.extra['minRevision'] ?? 0);
  }
}

/** The lock was not acquired within `waitSeconds`. */
export class LockHeldError extends ClientError {
  override readonly name = 'LockHeldError';

  /** The holder of the lock. Null if the lock was free, but other callers were ahead in the queue. */
  get holder(): string | null {
    const { holder } = this.extra;
    return typeof holder === 'string' ? holder : null;
  }
}

/** The lock was lost. This error is the reason with which the signal of a held lock aborts. */
export class LockLostError extends ClientError {
  override readonly name = 'LockLostError';
}

shareAcrossCopies({
  ClientError,
  ConflictError,
  UnavailableError,
  DeadlineError,
  InvalidRequestError,
  BatchError,
  FilteredWriteError,
  PatchError,
  SchemaError,
  QueryError,
  AuthError,
  MirrorError,
  HistoryGoneError,
  LockHeldError,
  LockLostError,
});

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

/** Whether another node may serve the call now. Overload and rate limits apply on the other nodes too. */
export function isWorthFailover({ code }: ClientError): boolean {
  return code !== 'overloaded' && code !== 'rate_limited';
}

/** How long the node has asked the client to wait before a retry; 0 if it has not asked. */
export function retryAfterMs(error: ClientError): number {
  if (error.code !== 'rate_limited') return expectedWaitMs(error) / 2;
  const seconds = Number(error.extra['retryAfter'] ?? 0);
  return seconds > 0 ? seconds * 1000 : 0;
}

/** How long a request waits in the full queue that has rejected the call; 0 if the node has not said so. */
export function expectedWaitMs({ code, extra }: ClientError): number {
  const waitMs = code === 'overloaded' ? Number(extra['expectedWaitMs'] ?? 0) : 0;
  return waitMs > 0 ? waitMs : 0;
}

export function clientError(error: CairnError): ClientError {
  const type = CLASSES[error.code] ?? ClientError;
  const outcome = error.extra?.['outcome'] === 'unknown' ? 'unknown' : outcomeOf(error.code);
  return new type(error.code, error.message, outcome, { extra: printedInFull(error.extra ?? {}), cause: error.cause });
}

/** Without this, `console.log` prints each violation of a schema as `[Object]`. */
function printedInFull(extra: ErrorExtra): ErrorExtra {
  if (!Object.values(extra).some((member) => typeof member === 'object')) return extra;
  return Object.defineProperty({ ...extra }, inspect.custom, {
    value(this: ErrorExtra, _depth: number, options: InspectOptions): string {
      return inspect({ ...this }, { ...options, depth: null });
    },
  });
}

/**
 * Copies a ClientError, so that its stack names the caller's line instead of the place where the
 * answer arrived. Call it after an `await` in an async function. Returns other errors unchanged.
 */
export function atCaller(error: unknown): unknown {
  return error instanceof ClientError ? withMessage(error, error.message) : error;
}

const EXPLAINED_DOUBTS = new WeakSet<ClientError>();

/** Whether the message of the error says why its outcome is `unknown`. */
export function explainsDoubt(error: ClientError): boolean {
  return EXPLAINED_DOUBTS.has(error);
}

/** Changes the outcome of a write's last attempt to `unknown`, because an earlier attempt may have been executed. */
export function asUncertain<T>(error: T): T | ClientError {
  if (!(error instanceof ClientError) || error.outcome === 'unknown' || isVerdict(error.code)) return error;
  return withMessage(error, `${error.message}; an earlier attempt may have been executed`, 'unknown');
}

/** Changes the outcome of a step to `unknown`, because other steps of the same call may have changed keys. */
export function asPartial(error: unknown): unknown {
  if (!(error instanceof ClientError) || error.outcome === 'unknown') return error;
  return withMessage(error, `${error.message}; a part of the call may have been executed`, 'unknown');
}

/** Replaces the node's name for an operation of a transaction, such as `success[3]`, by the caller's name for it. */
export function withNameOf(error: unknown, nameOf: (position: number) => string): unknown {
  if (!(error instanceof ClientError)) return error;
  const message = error.message.replace(/^(?:success|failure)\[(\d+)\]/, (_, position: string) =>
    nameOf(Number(position)),
  );
  return withMessage(error, message);
}

function withMessage(error: ClientError, message: string, outcome = error.outcome): ClientError {
  const { code, extra, cause } = error;
  const copy = new (error.constructor as ErrorClass)(code, message, outcome, { extra, cause });
  if (outcome !== error.outcome || explainsDoubt(error)) EXPLAINED_DOUBTS.add(copy);
  return copy;
}
