import { CairnError, type ErrorCode, type ErrorExtra } from '../../base/errors.ts';
import { DiskError } from '../../ports/disk.ts';

/**
 * The result of a job as it crosses threads. A structured clone keeps only an error's message and
 * stack. So a worker returns its error in a `JobAnswer`, and the pool builds it again.
 */
export type JobAnswer =
  | { readonly ok: true; readonly output: unknown }
  | { readonly ok: false; readonly failure: JobFailure };

interface JobFailure {
  readonly kind: 'disk' | 'cairn' | 'other';
  readonly code: string;
  readonly message: string;
  readonly stack: string;
  /** The operation that failed with a disk error, and its file. */
  readonly operation: string;
  readonly path: string;
  readonly extra: ErrorExtra | undefined;
}

export function jobAnswerOf(work: () => unknown): JobAnswer {
  try {
    return { ok: true, output: work() };
  } catch (error) {
    return { ok: false, failure: describeFailure(error) };
  }
}

function describeFailure(error: unknown): JobFailure {
  const message = error instanceof Error ? error.message : String(error);
  const stack = error instanceof Error ? (error.stack ?? '') : '';
  const none = { operation: '', path: '', extra: undefined };
  if (error instanceof DiskError) {
    const operation = message.slice(0, message.indexOf(` ${error.path}: `));
    return { kind: 'disk', code: error.code, message, stack, operation, path: error.path, extra: undefined };
  }
  if (error instanceof CairnError) {
    return { kind: 'cairn', code: error.code, message, stack, ...none, extra: error.extra };
  }
  return { kind: 'other', code: 'internal', message, stack, ...none };
}

/** Rebuilds the worker's error: same class, code and message. Its cause has the worker's stack. */
export function failureToError(failure: JobFailure): Error {
  const cause = new Error(failure.message);
  cause.stack = failure.stack;
  if (failure.kind === 'disk') return new DiskError(failure.code, failure.operation, failure.path, cause);
  if (failure.kind === 'cairn') {
    const { extra = {} } = failure;
    return new CairnError(failure.code as ErrorCode, failure.message, { cause, extra });
  }
  return new Error(failure.message, { cause });
}
