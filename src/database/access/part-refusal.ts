import { prefixRange } from '../../base/key-ranges.ts';
import type { CairnError } from '../../base/errors.ts';
import type { PartRequest } from '../../encoding/codec/part-protocol.ts';
import { firstProblem } from '../commands/write-limits.ts';
import type { StepRequest } from '../queries/step-rpc.ts';
import type { Authenticator } from './authenticator.ts';

/**
 * Checks the rights of the user for whom another node reads. That node has checked them too, but may have
 * missed a change. The check is skipped while this node's own copy of the rights may be stale.
 */
export function partRefusal(known: Authenticator, { read }: PartRequest): CairnError | null {
  const user = 'range' in read ? read.range.user : read.user;
  if (user === undefined || !known.isEnabled || known.problem !== null) return null;
  const identity = known.ofUser(user);
  if ('range' in read) return identity.rangeRefusal('read', read.range);
  return firstProblem(read.keys, (key) => identity.keyRefusal('read', key));
}

/** The same for a step of a query. */
export function stepRefusal(known: Authenticator, { task, user }: StepRequest): CairnError | null {
  if (user === undefined || !known.isEnabled || known.problem !== null) return null;
  return known.ofUser(user).rangeRefusal('read', prefixRange(task.request.prefix));
}
