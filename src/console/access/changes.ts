import { signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import type { AccessChange, AccessEntries } from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { showToast } from '../parts/toasts.tsx';
import { usePolledCall, type Polled } from '../state/poll.ts';

const EVERY_MS = 10_000;

export type Tagged<Entry> = Entry & { readonly etag: string };

/** Counts the changes of users, roles and tokens that this page has made. */
const accessChanges = signal(0);

/** Reports the change, and names the nodes on which it does not hold yet. */
export function sayChanged(text: string, { pending = [] }: AccessChange): void {
  accessChanges.value++;
  showToast(pending.length === 0 ? text : `${text}. The change has not reached ${pending.join(', ')} yet.`);
}

/** Reads a list again after each change, also if its dialog was closed before the response. */
export function useRefreshAfterChanges(again: () => void): void {
  useEffect(() => {
    const seen = accessChanges.peek();
    return accessChanges.subscribe((number) => number > seen && again());
  }, []);
}

/** Polls the users or roles, each with the ETag that a change of it must name. */
export function useEntries<Kind extends 'users' | 'roles'>(kind: Kind): Polled<readonly Tagged<AccessEntries[Kind]>[]> {
  const { value: list, ...polled } = usePolledCall(calls.listAccess(kind), EVERY_MS);
  useRefreshAfterChanges(polled.again);
  // A node of release 0.11.0 sends no ETags. The empty tag matches nothing, so no change is made without a condition.
  const value = list?.items.map((entry) => ({ ...entry, etag: list.etags?.[entry.name] ?? '""' })) ?? null;
  return { ...polled, value };
}
