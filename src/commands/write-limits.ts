import { CairnError } from '../base/errors.js';
import { MAX_USER_KEY_BYTES } from '../lsm/row-key.js';
import type { Delete, Get, Increment, Patch, Put } from './command.js';
import type { Key } from './key.js';

export interface WriteLimits {
  readonly maxValueBytes: number;
  readonly maxEntryBytes: number;
}

/** What is wrong with an operation whatever the state is, or null. */
export function operationProblem(
  operation: Put | Delete | Patch | Get | Increment,
  { maxValueBytes }: WriteLimits,
): CairnError | null {
  const problem = keyProblem(operation.key);
  if (problem !== null || (operation.kind !== 'put' && operation.kind !== 'patch')) return problem;
  const [what, bytes] = operation.kind === 'put' ? ['value', operation.value] : ['patch', operation.patch];
  if (bytes.length <= maxValueBytes) return null;
  return new CairnError('too_large', `expected a ${what} of at most ${maxValueBytes} bytes, found ${bytes.length}`);
}

export function keyProblem({ bytes: { length } }: Key): CairnError | null {
  if (length > 0 && length <= MAX_USER_KEY_BYTES) return null;
  return new CairnError('invalid_key', `expected a key of 1 to ${MAX_USER_KEY_BYTES} bytes, found ${length}`);
}

export function tooLarge(found: number, maxEntryBytes: number): CairnError {
  return new CairnError('too_large', `expected at most ${maxEntryBytes} bytes for one partition, found ${found}`);
}
