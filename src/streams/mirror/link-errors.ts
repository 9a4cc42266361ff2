// The source's authentication errors tell clients to send a header or to log in. The operator of a mirror uses
// command-line options instead, so this file rewrites the errors to name those options.

import { CairnError } from '../../base/errors.ts';

/** The source was reached, and does not accept the mirror's token or user. */
class Refusal extends Error {}

/** Describes why the connection to one endpoint failed. The message names the endpoint exactly once. */
export function failureAt(endpoint: string, cause: Error, hasToken: boolean): Error {
  const refusal = cause instanceof CairnError ? refusalText(cause, hasToken) : null;
  if (refusal !== null) return new Refusal(`${endpoint}: ${refusal}`, { cause });
  const message = cause.message.includes(endpoint) ? cause.message : `${endpoint}: ${cause.message}`;
  const isUntrusted = /self-signed certificate|unable to (?:verify|get local issuer)|certificate signature/.test(
    message,
  );
  return new Error(isUntrusted ? `${message} (--mirror-ca must be the CA of the source)` : message, { cause });
}

/**
 * Combines the failures of all endpoints. A rejection takes precedence, because all nodes of a source have the same
 * users.
 */
export function noConnection(failures: readonly Error[]): CairnError {
  const refusal = failures.find((failure) => failure instanceof Refusal);
  if (refusal !== undefined) return new CairnError('unavailable', `the source refuses this mirror: ${refusal.message}`);
  const reasons = failures.map(({ message }) => message).join('; ');
  return new CairnError('unavailable', `this mirror can't reach its source: ${reasons}`);
}

/** Why a mirror that was connected has stopped following. */
export function followingProblem({ code, message, extra }: CairnError, isStandby: boolean): string {
  if (code !== 'forbidden' || extra?.['right'] !== 'read') return message;
  const other = isStandby ? '' : ', or name other keys with --mirror-prefix';
  return `the source refuses this mirror: ${message}. Add that right to its role at the source${other}`;
}

function refusalText({ code, message }: CairnError, hasToken: boolean): string | null {
  if (code === 'forbidden') return `${message}. Add that right to its role at the source`;
  if (code !== 'unauthenticated') return null;
  if (hasToken) return `it rejected the token in --mirror-token-file: ${message}`;
  return 'it requires a token. Pass --mirror-token-file with the token of a user with the right "mirror" or "standby"';
}
