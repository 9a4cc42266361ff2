import type { AccessChange, AccessEntries } from '../../client/management/bodies.js';
import * as calls from '../../client/management/calls.js';
import { showToast } from '../parts/toasts.js';
import { usePolledCall, type Polled } from '../state/poll.js';

const EVERY_MS = 10_000;

export type Tagged<Entry> = Entry & { readonly etag: string };

/** Reports the change, and names the nodes on which it does not hold yet. */
export function sayChanged(text: string, { pending = [] }: AccessChange): void {
  showToast(pending.length === 0 ? text : `${text}. The change has not reached ${pending.join(', ')} yet.`);
}

/** Polls the users or roles, each with the ETag that a change of it must name. */
export function useEntries<Kind extends 'users' | 'roles'>(kind: Kind): Polled<readonly Tagged<AccessEntries[Kind]>[]> {
  const { value: list, ...polled } = usePolledCall(calls.listAccess(kind), EVERY_MS);
  // A node of release 0.11.0 sends no ETags. The empty tag matches nothing, so no change is made without a condition.
  const value = list?.items.map((entry) => ({ ...entry, etag: list.etags?.[entry.name] ?? '""' })) ?? null;
  return { ...polled, value };
}
