import { invalidRequest } from '../../../../base/errors.ts';
import { MAX_TTL_SECONDS, MIN_TTL_SECONDS, parseDuration } from '../../../../base/times.ts';

export const TTL_REMEDY =
  'to make a key expire, use PUT /api/v1/kv/{key}?ttl=60, or POST /api/v1/kv/txn with a "ttl" in the operation';

/**
 * The seconds in the JSON text of a duration: a number, or a string such as "10m". NaN for other
 * values.
 */
export function secondsOfJson(text: string): number {
  if (text.startsWith('"')) return parseDuration(text.slice(1, -1), 's');
  return /^[-\d]/.test(text) ? Number(text) : Number.NaN;
}

/** The seconds in the JSON text of a member `ttl`. Throws `invalid_request`. */
export function parseTtl(text: string): number {
  const seconds = secondsOfJson(text);
  if (!(seconds >= MIN_TTL_SECONDS && seconds <= MAX_TTL_SECONDS)) {
    throw invalidRequest(
      `ttl: expected a number of seconds from ${MIN_TTL_SECONDS} to ${MAX_TTL_SECONDS}, or a duration such as "10m", found ${text.slice(0, 40)}`,
    );
  }
  return seconds;
}
