import { compareBytes } from '../../../base/bytes.js';
import { nameOf, type PastItem, type PastState } from './past-state.js';

/** A key of the cluster now. */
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
 * Compares a past state with the keys that are there now, which come in their order. Yields each
 * key that was there then or is there now, once. What has expired by `nowMs` counts as absent.
 */
export async function* differences(
  state: Pick<PastState, 'changed' | 'unchanged' | 'lastChanges'>,
  present: AsyncIterable<PresentKey>,
  nowMs: number,
): AsyncGenerator<Difference, void, undefined> {
  /** Maps the keys of `state.changed` that are there now to their revisions. */
  const known = new Map<string, number>();
  const keys = present[Symbol.asyncIterator]();
  const absent = function* ({ keyBytes, revision }: PresentKey): Generator<Difference> {
    const key = Buffer.from(keyBytes);
    const name = nameOf(key);
    if (state.changed.has(name)) known.set(name, revision);
    else yield { past: { key, revision: 0, value: null }, nowRevision: revision };
  };
  let here = await keys.next();
  for await (const item of state.unchanged()) {
    while (here.done !== true && compareBytes(here.value.keyBytes, item.key) < 0) {
      yield* absent(here.value);
      here = await keys.next();
    }
    let nowRevision = 0;
    if (here.done !== true && compareBytes(here.value.keyBytes, item.key) === 0) {
      nowRevision = here.value.revision;
      here = await keys.next();
    }
    const found = difference(item, nowRevision, nowMs);
    if (found !== null) yield found;
  }
  for (; here.done !== true; here = await keys.next()) yield* absent(here.value);
  for await (const item of state.lastChanges()) {
    const found = difference(item, known.get(nameOf(item.key)) ?? 0, nowMs);
    if (found !== null) yield found;
  }
}

function difference(item: PastItem, nowRevision: number, nowMs: number): Difference | null {
  const hasExpired = (item.value?.expiresAt?.getTime() ?? Infinity) <= nowMs;
  const past = hasExpired ? { ...item, value: null } : item;
  return past.value !== null || nowRevision !== 0 ? { past, nowRevision } : null;
}
