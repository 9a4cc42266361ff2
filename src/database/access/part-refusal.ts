import type { CairnError } from '../../base/errors.js';
import type { PartRequest } from '../../encoding/codec/part-protocol.js';
import { rangeOf } from '../queries/replica-reads.js';
import type { StepRequest } from '../queries/step-rpc.js';
import type { Authenticator } from './authenticator.js';

/**
 * Why the user for whom another node reads may not see this, or null. The other node has checked it
 * too, but may not have heard of a change. This one can't judge while it does not know the newest
 * rights itself.
 */
export function partRefusal(known: Authenticator, { read }: PartRequest): CairnError | null {
  const user = 'range' in read ? read.range.user : read.user;
  if (user === undefined || !known.isEnabled || known.problem !== null) return null;
  const identity = known.ofUser(user);
  if ('range' in read) return identity.rangeRefusal('read', { start: read.range.startKey, end: read.range.endKey });
  for (const key of read.keys) {
    const refusal = identity.keyRefusal('read', key);
    if (refusal !== null) return refusal;
  }
  return null;
}

/** The same for a step of a query. */
export function stepRefusal(known: Authenticator, { task, user }: StepRequest): CairnError | null {
  if (user === undefined || !known.isEnabled || known.problem !== null) return null;
  const { startKey, endKey } = rangeOf(task.request);
  return known.ofUser(user).rangeRefusal('read', { start: startKey, end: endKey });
}
