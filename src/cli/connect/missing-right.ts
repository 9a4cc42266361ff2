import { AuthError } from '../../client/errors.js';

/**
 * The error of a command that finds before its first write that a later one would be refused.
 * `what`: "write the key ...".
 */
export function missingRight(right: 'write' | 'admin', what: string): AuthError {
  const text = `this user may not ${what}: none of its roles allows it. Nothing was written`;
  return new AuthError('forbidden', text, 'refused', { extra: { right } });
}
