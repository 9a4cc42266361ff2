import { CairnError } from '../../../base/errors.js';
import { shortened } from '../pointer.js';

/** `where` is a JSON pointer into the request. The message names the cause and the remedy. */
export function invalidQuery(where: string, message: string): CairnError {
  return new CairnError('invalid_query', located(where, message), { extra: { path: where } });
}

/** The part of the request at `where` exceeds a limit. */
export function queryTooLarge(where: string, message: string): CairnError {
  return new CairnError('too_large', located(where, message), { extra: { path: where } });
}

function located(where: string, message: string): string {
  return where === '' ? message : `${shortened(where)}: ${message}`;
}
