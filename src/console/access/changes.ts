import type { Role } from '../../base/roles.js';
import type { AccessChange, User } from '../../client/management/bodies.js';
import * as calls from '../../client/management/calls.js';
import { ApiError, send } from '../api/request.js';
import { showToast } from '../parts/toasts.js';

/** Reports the change, and names the nodes on which it does not hold yet. */
export function sayChanged(text: string, { pending = [] }: AccessChange): void {
  showToast(pending.length === 0 ? text : `${text}. The change has not reached ${pending.join(', ')} yet.`);
}

/**
 * Rejects unless the user or role still equals `shown`, which is null for a new name. The API has no conditional writes
 * for users and roles, so a change between this read and the write goes unnoticed.
 */
export async function mustBeUnchanged(kind: 'users' | 'roles', name: string, shown: User | Role | null): Promise<void> {
  const found = await send(calls.getAccess(kind, name)).catch((error: unknown) => {
    if (error instanceof ApiError && error.code === 'name_not_found') return null;
    throw error;
  });
  if (JSON.stringify(found) === JSON.stringify(shown)) return;
  const what = shown === null ? `${name} exists already` : `somebody has changed ${name} meanwhile`;
  throw new ApiError(0, 'changed_meanwhile', `${what}. Close this dialog, and open the entry from the list`);
}
