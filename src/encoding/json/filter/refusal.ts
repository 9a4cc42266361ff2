import { CairnError } from '../../../base/errors.ts';
import { shortened } from '../pointer.ts';

/** `where` is a JSON pointer into the request. The message names the cause and the remedy. */
export function invalidQuery(where: string, message: string): CairnError {
  return located('invalid_query', where, message);
}

/** The part of the request at `where` exceeds a limit. */
export function queryTooLarge(where: string, message: string): CairnError {
  return located('too_large', where, message);
}

/** The member `reason` is the message without the path, which a form shows beside the field. */
function located(code: 'invalid_query' | 'too_large', path: string, reason: string): CairnError {
  const message = path === '' ? reason : `${shortened(path)}: ${reason}`;
  return new CairnError(code, message, { extra: { path, reason } });
}
