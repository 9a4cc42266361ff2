// The client, the command and mirrors need a node of release 0.9.0 or later, because an older node ignores the fields
// that it does not know. The release decides and not the protocol version, which 0.8.0 shares with 0.9.0.

import { CairnError } from './errors.ts';

export const OLDEST_RELEASE = '0.9.0';
const OLDER_RELEASE = /^0\.[1-8]\./;

/** Throws `not_implemented` if the node at `address` has reported a release that is too old. */
export function requireRelease(address: string, release: string | null | undefined): void {
  if (release && OLDER_RELEASE.test(release)) throw oldRelease(address, release);
}

export function oldRelease(address: string, release: string): CairnError {
  const problem = `this node runs release ${release}, but ${OLDEST_RELEASE} or later is required`;
  const remedy = "upgrade the node (docs/operate/upgrade.md), or connect with the node's own release";
  return new CairnError('not_implemented', `${address}: ${problem}; ${remedy}`, { extra: { release } });
}

/** Also recognizes the error after the client has turned it into a ClientError. */
export function isOldRelease(error: unknown): error is Error {
  return error instanceof Error && (error as CairnError).extra?.['release'] !== undefined;
}
