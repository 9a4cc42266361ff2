import type { Identity } from '../../access/identity.js';
import { ALL_KEYS } from '../../base/key-ranges.js';
import type { ResponseFields } from '../../codec/client-protocol.js';

/** `identity`: null while authentication is off. */
export function rightsAnswer(identity: Identity | null): NonNullable<ResponseFields['rights']> {
  return {
    write: identity === null ? [ALL_KEYS] : identity.writable,
    admin: identity === null || identity.clusterRefusal('admin') === null,
  };
}
