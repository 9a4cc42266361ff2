// A restore into a running cluster must find the keys to write and the keys to delete, without holding all keys in
// memory. The full backup and the cluster's keys are both sorted, so this file merges the two streams. Keys that have
// changed since the full backup come last, because the incremental files are ordered by revision.

import { compareBytes } from '../../../base/bytes.ts';
import { PAGE_ITEMS, type PastItem } from '../format/file-reader.ts';
import { KeyRevisions } from './key-revisions.ts';
import type { PastState } from './past-state.ts';

/** A key that currently exists in the cluster. */
export interface PresentKey {
  readonly keyBytes: Uint8Array;
  readonly revision: number;
}

/** The past value of a key, and its current revision. The revision is 0 if the key does not exist now. */
export interface Difference {
  readonly past: PastItem;
  readonly nowRevision: number;
}

/**
 * Yields one difference for each key that exists in `state` or in `present`, which must be in key order. A value that
 * has expired by `nowMs` counts as absent. A page may be empty, and has values from at most one page of `state`.
 */
export async function* differences(
  state: Pick<PastState, 'changed' | 'unchanged' | 'lastChanges'>,
  present: AsyncIterable<PresentKey>,
  nowMs: number,
): AsyncGenerator<Difference[], void, undefined> {
  /** The current revisions of the keys in `state.changed`. */
  const known = new KeyRevisions();
  const found: Difference[] = [];
  const add = (item: PastItem, nowRevision: number): void => {
    const hasExpired = (item.value?.expiresAt?.getTime() ?? Infinity) <= nowMs;
    const past = hasExpired ? { ...item, value: null } : item;
    if (past.value !== null || nowRevision !== 0) found.push({ past, nowRevision });
  };
  const addUnmatched = ({ keyBytes, revision }: PresentKey): void => {
    if (state.changed.get(keyBytes) !== 0) known.raise(keyBytes, revision);
    else add({ key: Buffer.from(keyBytes), revision: 0, value: null }, revision);
  };
  const keys = present[Symbol.asyncIterator]();
  let here = await keys.next();
  for await (const page of state.unchanged()) {
    for (const item of page) {
      let nowRevision = 0;
      for (; here.done !== true; here = await keys.next()) {
        const order = compareBytes(here.value.keyBytes, item.key);
        if (order > 0) break;
        if (order === 0) nowRevision = here.value.revision;
        else addUnmatched(here.value);
        if (found.length >= PAGE_ITEMS) yield found.splice(0);
      }
      add(item, nowRevision);
    }
    yield found.splice(0);
  }
  for (; here.done !== true; here = await keys.next()) {
    addUnmatched(here.value);
    if (found.length >= PAGE_ITEMS) yield found.splice(0);
  }
  yield found.splice(0);
  for await (const page of state.lastChanges()) {
    for (const item of page) add(item, known.get(item.key));
    yield found.splice(0);
  }
}
