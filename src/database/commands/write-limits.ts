import { CairnError, errorOrThrow, invalidRequest } from '../../base/errors.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import type { Principal } from '../../base/principal.ts';
import { parsePointer } from '../../encoding/json/pointer.ts';
import { MAX_CONTENT_TYPE_BYTES } from '../../storage/lsm/record.ts';
import { MAX_USER_KEY_BYTES } from '../../storage/lsm/row-key.ts';
import type { Outcome } from './command.ts';
import type { Key } from './key.ts';

export interface WriteLimits {
  readonly maxValueBytes: number;
  readonly maxEntryBytes: number;
  /** The number of etcd's leases. Only the leader's memory has this number, so database/etcd/ sets the function. */
  leaseCount?: () => number;
  /** The keys that a user may write, for the rights to leases. database/etcd/ sets this function too. */
  writableBy?: (user: Principal) => readonly KeyRange[];
}

/** Bounds how long one request can hold the event loop. */
export const MAX_BATCH_KEYS = 10_000;

/**
 * The limit for one entry. It counts new rows and deleted ones. A transaction cannot be split into several entries, so
 * the entry that commits a transaction is limited only by its size.
 */
export const MAX_INDEX_ROWS = 20_000;
/** The work of finding those rows in the old and the new values, in the steps of encoding/json/work-budget.ts. */
export const MAX_INDEX_STEPS = 4_000_000;

/** The limits for all ranges that one write reads. They bound its memory, and how long it holds the event loop. */
export const MAX_RANGE_ROWS = 100_000;
export const MAX_RANGE_BYTES = 32 << 20;

/** HTTP clients know the limit as `limitBytes`, and clients of the binary protocol as `maxValueBytes`. */
export function valueProblem(length: number, maxValueBytes: number, what = 'value'): CairnError | null {
  if (length <= maxValueBytes) return null;
  return new CairnError('too_large', `expected a ${what} of at most ${maxValueBytes} bytes, found ${length}`, {
    extra: { limitBytes: maxValueBytes, maxValueBytes },
  });
}

const PRINTABLE_ASCII = /^[\x20-\x7e]*$/;

export function contentTypeProblem(type: string): CairnError | null {
  if (type === '' || (type.length <= MAX_CONTENT_TYPE_BYTES && PRINTABLE_ASCII.test(type))) return null;
  const expected = `expected a content type of at most ${MAX_CONTENT_TYPE_BYTES} printable ASCII characters`;
  return invalidRequest(`${expected}, found ${type.length} characters`);
}

export function keyProblem({ bytes }: Key): CairnError | null {
  return keyLengthProblem(bytes.length);
}

export function keyLengthProblem(length: number): CairnError | null {
  if (length > 0 && length <= MAX_USER_KEY_BYTES) return null;
  return new CairnError('invalid_key', `expected a key of 1 to ${MAX_USER_KEY_BYTES} bytes, found ${length}`);
}

/** As with values, each protocol has its own name for the limit. */
export function tooManyKeys(found: number | 'more', maxKeys = MAX_BATCH_KEYS): CairnError {
  return new CairnError('too_large', `expected at most ${maxKeys} keys in a batch, found ${found}`, {
    extra: { limitKeys: maxKeys, maxKeys },
  });
}

export function pathProblem(path: string): CairnError | null {
  // On its way to the leader, such a path would become that of another member.
  if (!path.isWellFormed())
    return new CairnError('invalid_request', 'a path must be Unicode text, but has half of a surrogate pair');
  try {
    parsePointer(path);
    return null;
  } catch (error) {
    return errorOrThrow(error);
  }
}

export function firstProblem<T>(list: readonly T[], problemOf: (each: T) => CairnError | null): CairnError | null {
  for (const each of list) {
    const problem = problemOf(each);
    if (problem !== null) return problem;
  }
  return null;
}

/** Returns why an entry of this size can't be written, or null. */
export function entryProblem(
  bytes: number,
  indexRows: number,
  maxEntryBytes: number,
  maxIndexRows = MAX_INDEX_ROWS,
): CairnError | null {
  if (indexRows <= maxIndexRows) return bytes <= maxEntryBytes ? null : tooLarge(bytes, maxEntryBytes);
  const expected = `a write may change at most ${maxIndexRows} index rows in one partition`;
  return new CairnError('too_large', `${expected}; write fewer keys at once, or fewer with the same hash tag`, {
    extra: { maxIndexRows },
  });
}

/** It has `maxIndexRows`, so that routers and clients of every release split the write. */
export function tooMuchIndexWork(): CairnError {
  const expected = `the indexes may need at most ${MAX_INDEX_STEPS} steps of work for a write in one partition`;
  return new CairnError('too_large', `${expected}; write fewer keys at once, or fewer with the same hash tag`, {
    extra: { maxIndexRows: MAX_INDEX_ROWS, maxSteps: MAX_INDEX_STEPS },
  });
}

/** Whether a write was rejected because its rows or its recorded response do not fit one entry. Fewer keys may fit. */
export function exceedsEntry(outcome: Outcome): boolean {
  if (!(outcome instanceof CairnError) || outcome.code !== 'too_large') return false;
  const { extra = {} } = outcome;
  return 'maxIndexRows' in extra || 'maxEntryBytes' in extra || 'maxResponseBytes' in extra;
}

export function tooLarge(found: number, maxEntryBytes: number): CairnError {
  return new CairnError(
    'too_large',
    'the keys and values that this request writes to one partition are too large: ' +
      `expected at most ${maxEntryBytes} bytes, found ${found}; write fewer keys at once`,
    {
      extra: { maxEntryBytes },
    },
  );
}
