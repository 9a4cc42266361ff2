import { CommanderError } from 'commander';
import { wallMsAt } from '../base/clock-steps.ts';
import { clusterClockSteps } from './terminal/cluster-times.ts';
import { CairnError, type Violation } from '../base/errors.ts';
import {
  AuthError,
  ClientError,
  ConflictError,
  DeadlineError,
  explainsDoubt,
  HistoryGoneError,
  InvalidRequestError,
  LockHeldError,
  MirrorError,
  QueryError,
  SchemaError,
  UnavailableError,
} from '../client/errors.ts';
import { NotTextError } from '../platform/disk/user-text.ts';
import { mayComeBack } from './commands/backup/retrying-target.ts';
import { errorMessage } from '../base/error-message.ts';

/** Scripts rely on these codes. `cairn --help` lists all except `lockLost`, which only `cairn lock` uses. */
export const EXIT_CODES = {
  ok: 0,
  error: 1,
  usage: 2,
  notFound: 3,
  conflict: 4,
  auth: 5,
  unavailable: 6,
  damaged: 7,
  lockLost: 125,
} as const;

/** The command line or the input is wrong. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}

/** The password or the secret of a login is wrong, so to log in first would not help. */
export class CredentialsError extends Error {
  override readonly name = 'CredentialsError';
}

/** Nothing is stored under the key. */
export class NotFoundError extends Error {
  override readonly name = 'NotFoundError';
}

/** Ends a command that has already printed what went wrong. */
export class ReportedError extends Error {
  override readonly name = 'ReportedError';
  readonly exitCode: number;

  constructor(exitCode: number) {
    super(`exit code ${exitCode}`);
    this.exitCode = exitCode;
  }
}

/** The cluster, or a part of it, can't serve now. */
export class NotServingError extends Error {
  override readonly name = 'NotServingError';
}

const QUERY_EXIT_CODES: Readonly<Record<string, number>> = {
  invalid_query: EXIT_CODES.usage,
  index_not_found: EXIT_CODES.notFound,
  index_refused: EXIT_CODES.conflict,
};

export function exitCodeOf(error: unknown): number {
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT_CODES.ok : EXIT_CODES.usage;
  if (error instanceof UsageError || error instanceof NotTextError) return EXIT_CODES.usage;
  if (error instanceof CairnError && error.extra?.['lacksCredentials'] === true) return EXIT_CODES.usage;
  // A time is ambiguous.
  if (error instanceof CairnError && error.extra?.['revisions'] !== undefined) return EXIT_CODES.usage;
  if (error instanceof NotFoundError) return EXIT_CODES.notFound;
  if (error instanceof ClientError && error.code === 'key_not_found') return EXIT_CODES.notFound;
  if (error instanceof QueryError) return QUERY_EXIT_CODES[error.code] ?? EXIT_CODES.error;
  if (error instanceof MirrorError) return error.code === 'not_mirrored' ? EXIT_CODES.usage : EXIT_CODES.conflict;
  if (error instanceof ConflictError || error instanceof LockHeldError) return EXIT_CODES.conflict;
  if (error instanceof AuthError || error instanceof CredentialsError) return EXIT_CODES.auth;
  if (error instanceof ReportedError) return error.exitCode;
  if (error instanceof NotServingError) return EXIT_CODES.unavailable;
  if (mayComeBack(error)) return EXIT_CODES.unavailable;
  if (error instanceof UnavailableError || error instanceof DeadlineError) return EXIT_CODES.unavailable;
  if (error instanceof InvalidRequestError) return EXIT_CODES.usage;
  return EXIT_CODES.error;
}

/** Formats each schema violation as a line. */
export function violationLines(violations: readonly Violation[]): string[] {
  return violations.map(({ path, message }) => `  ${path || 'the value'}: ${message}`);
}

const MIRROR_HINTS: Readonly<Record<string, string>> = {
  not_mirrored:
    'This edge mirrors only some prefixes. Use keys within those prefixes, ' +
    'or run the command against the source cluster.',
  read_only: 'Run the command against a node of the source cluster.',
};

/** The error as text. Says so when the operation may have taken place although it failed. */
export function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error instanceof HistoryGoneError && !error.extra['rewound'] && !error.extra['otherCluster']) {
    const begin = new Date(wallMsAt(clusterClockSteps(), error.minRevision)).toISOString();
    const cause =
      error.extra['storeBegin'] === undefined ? '' : '; the requested revision is from before this store began';
    return `${error.code}: the history begins at ${begin}, revision ${error.minRevision}${cause}`;
  }
  if (error instanceof SchemaError && error.violations.length > 1) {
    return [`${error.code}: ${error.message}`, ...violationLines(error.violations)].join('\n');
  }
  if (error instanceof MirrorError && error.code in MIRROR_HINTS) {
    return `${error.code}: ${error.message}\n${MIRROR_HINTS[error.code]}`;
  }
  if (error instanceof ClientError) {
    const hasUnsaidDoubt = error.outcome === 'unknown' && !explainsDoubt(error);
    const doubt = hasUnsaidDoubt ? ' (it may or may not have taken place)' : '';
    return `${error.code}: ${error.message}${doubt}`;
  }
  if (error instanceof CairnError) return `${error.code}: ${error.message}`;
  return errorMessage(error);
}

/**
 * The error of a command that finds before its first write that a later one would be refused.
 * `what`: "write the key ...".
 */
export function missingRight(right: 'write' | 'admin', what: string): AuthError {
  const text = `this user is not allowed to ${what}: none of its roles allows it. Nothing was written`;
  return new AuthError('forbidden', text, 'refused', { extra: { right } });
}

/** Runs code that validates the user's input, and turns its CairnError into a UsageError. */
export function asUsage<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    throwAsUsage(error);
  }
}

export function throwAsUsage(error: unknown): never {
  throw error instanceof CairnError ? new UsageError(error.message, { cause: error }) : error;
}
