import { CairnError, errorOrThrow } from '../base/errors.js';
import { parsePointer } from '../json/pointer.js';
import { MAX_USER_KEY_BYTES } from '../lsm/row-key.js';
import type { Key } from './key.js';

export interface WriteLimits {
  readonly maxValueBytes: number;
  readonly maxEntryBytes: number;
}

export function sizeProblem(what: string, { length }: Uint8Array, { maxValueBytes }: WriteLimits): CairnError | null {
  if (length <= maxValueBytes) return null;
  return new CairnError('too_large', `expected a ${what} of at most ${maxValueBytes} bytes, found ${length}`);
}

export function keyProblem({ bytes: { length } }: Key): CairnError | null {
  if (length > 0 && length <= MAX_USER_KEY_BYTES) return null;
  return new CairnError('invalid_key', `expected a key of 1 to ${MAX_USER_KEY_BYTES} bytes, found ${length}`);
}

export function pathProblem(path: string): CairnError | null {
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

export function tooLarge(found: number, maxEntryBytes: number): CairnError {
  return new CairnError('too_large', `expected at most ${maxEntryBytes} bytes for one partition, found ${found}`);
}
