// `deleteRange` deletes what was written before the call. Its snapshot cannot tell which of the client's own writes
// those are: a write may wait in the client, take another connection, or be retried, so requests pass each other in both
// directions. The client therefore lists its pending writes. A deletion asks for the versions that the earlier and the
// later writes to its range have stored. No write waits for a deletion.

import { binarySearch } from '../base/binary-search.js';
import { compareBytes } from '../base/bytes.js';
import { contains, type KeyRange } from '../base/key-ranges.js';
import { LinkedList, type ListEntry } from '../base/linked-list.js';

export interface KeyVersion {
  readonly key: Uint8Array;
  readonly revision: number;
}

/** Lists the versions that a write has stored. Without a result, it lists all keys that the write may store. */
export type VersionsOf<T> = (result?: T) => readonly KeyVersion[];

export interface PendingWrite<T = unknown> {
  readonly promise: Promise<T>;
  versionsOf(result?: T): readonly KeyVersion[];
  /** The keys that the write may store, in order. Many deletions may search them, and the first deletion sorts them. */
  sortedKeys: readonly Uint8Array[] | null;
}

/** The versions in a range that the client's acknowledged writes have stored. */
export interface ConcurrentVersions {
  /** These writes were pending when the observation began. */
  readonly earlier: readonly KeyVersion[];
  /** These writes began during the observation. */
  readonly later: readonly KeyVersion[];
}

interface Observation {
  readonly range: KeyRange;
  readonly later: PendingWrite[];
}

export class PendingWrites {
  readonly #writes = new LinkedList<PendingWrite>();
  readonly #observations = new LinkedList<Observation>();

  add(write: PendingWrite): ListEntry<PendingWrite> {
    for (let entry = this.#observations.first; entry !== null; entry = entry.next) {
      if (mayWriteIn(entry.item.range, write)) entry.item.later.push(write);
    }
    return this.#writes.push(write);
  }

  remove(entry: ListEntry<PendingWrite>): void {
    this.#writes.remove(entry);
  }

  /** Returns the function that ends the observation, and then waits for its writes. */
  observe(range: KeyRange): () => Promise<ConcurrentVersions> {
    const earlier = this.#writes.toArray().filter((write) => mayWriteIn(range, write));
    const entry = this.#observations.push({ range, later: [] });
    return async () => {
      this.#observations.remove(entry);
      return { earlier: await versionsIn(range, earlier), later: await versionsIn(range, entry.item.later) };
    };
  }
}

export function versionOfKey(key: Uint8Array): VersionsOf<{ readonly revision: number }> {
  return (result) => [{ key, revision: result?.revision ?? 0 }];
}

function mayWriteIn(range: KeyRange, write: PendingWrite): boolean {
  const keys = (write.sortedKeys ??= write
    .versionsOf()
    .map(({ key }) => key)
    .sort(compareBytes));
  const first = keys[binarySearch(keys.length, (index) => compareBytes(keys[index]!, range.startKey) < 0)];
  return first !== undefined && contains(range, first);
}

async function versionsIn(range: KeyRange, writes: readonly PendingWrite[]): Promise<KeyVersion[]> {
  const outcomes = await Promise.allSettled(writes.map(async (write) => write.versionsOf(await write.promise)));
  return outcomes
    .flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
    .filter(({ key }) => contains(range, key));
}
