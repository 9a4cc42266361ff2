import { invalidRequest, type CairnError } from '../../base/errors.ts';
import { MAX_TTL_SECONDS, MIN_TTL_SECONDS } from '../../base/times.ts';
import { incrementedValue } from '../../encoding/json/increment.ts';
import { needsReadAndWrite, type OperationFields, type OperationSpec } from './command-spec.ts';
import type { Increment } from './command.ts';
import type { Content } from './content.ts';
import { copyKey } from './key.ts';
import { keyProblem, pathProblem } from './write-limits.ts';

export const INCREMENT: OperationSpec<Increment, OperationFields> = {
  rights: needsReadAndWrite,
  bytes: ({ key }) => key.bytes.length,
  own: (increment) => ({ ...increment, key: copyKey(increment.key) }),
  validate: ({ key, path, by, ttlSeconds }) =>
    keyProblem(key) ?? amountProblem(by) ?? pathProblem(path) ?? ttlProblem(ttlSeconds),
  readsValue: () => true,
  encode({ key, path, by, createParents, ttlSeconds }) {
    // An unset flag is left out, so that every release computes the same fingerprint of the request.
    const fields = { key: key.bytes, path, by, ...(createParents === true && { createParents }) };
    return ttlSeconds === undefined ? { increment: fields } : { expiringIncrement: { ...fields, ttlSeconds } };
  },
};

function amountProblem(by: number): CairnError | null {
  if (Number.isSafeInteger(by)) return null;
  return invalidRequest(`the amount to add: expected a whole number with a magnitude below 2^53, found ${by}`);
}

function ttlProblem(seconds: number | undefined): CairnError | null {
  if (seconds === undefined || (seconds >= MIN_TTL_SECONDS && seconds <= MAX_TTL_SECONDS)) return null;
  return invalidRequest(`the ttl: expected seconds from ${MIN_TTL_SECONDS} to ${MAX_TTL_SECONDS}, found ${seconds}`);
}

/** Returns the content after an increment, and the new number. Throws `patch_failed` or `too_large`. */
export function incremented(
  increment: Increment,
  found: Content | null,
  maxBytes: number,
): { readonly content: Content; readonly sum: number } {
  const { value, sum } = incrementedValue(increment, found, maxBytes);
  const { ttlSeconds } = increment;
  const expiry = found === null && ttlSeconds !== undefined ? { ttlSeconds, expiresAtMs: 0 } : null;
  return { content: { value, contentType: '', expiry, expiresAt: found?.expiresAt ?? 0 }, sum };
}
