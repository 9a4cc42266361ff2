// An application declares its indexes and schemas at every start, but usually lacks the right `admin`, and may be
// connected to a mirror. A declaration that changes nothing therefore succeeds for every user who may see the definition.
// That path only reads the definitions, so it cannot undo a concurrent change.

import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import type { Identity } from '../../../database/access/identity.ts';

/**
 * Calls `change` for an administrator of a source cluster, and otherwise `findIdentical`. The error is the same for a
 * definition that is missing, different or hidden. `identity` is null while authentication is off.
 */
export async function changeOrConfirm<T>(
  identity: Identity | null,
  change: () => Promise<T>,
  findIdentical: () => Promise<T | null>,
): Promise<T> {
  const outcome = identity?.clusterRefusal('admin') ?? (await change().catch(errorOrThrow));
  if (!(outcome instanceof CairnError)) return outcome;
  if (outcome.code !== 'forbidden' && outcome.code !== 'read_only') throw outcome;
  const identical = await findIdentical();
  if (identical !== null) return identical;
  const message = `${outcome.message}; no identical definition is visible to this user`;
  throw new CairnError(outcome.code, message, outcome.extra && { extra: outcome.extra });
}
