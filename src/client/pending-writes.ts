// `deleteRange` deletes what was written before the call. Its snapshot cannot tell which of the client's own writes
// those are: a write may wait in the client, take another connection, or be retried, so requests pass each other in both
// directions. The client therefore lists its pending writes (write-order.ts). A deletion asks for the versions that
// the earlier and the later writes to its range have stored. No write waits for a deletion.
//
// A program may have thousands of deletions beside thousands of writes. So a write finds its deletions by the prefixes of
// its keys, and the deletions that have begun together share one pass over the pending writes. A large batch has too many
// keys for that, so each deletion searches its sorted keys.

import { binarySearch } from '../base/binary-search.ts';
import { compareBytes } from '../base/bytes.ts';
import { xxHash32 } from '../base/hash.ts';
import { contains, enclosingPrefix, type KeyRange } from '../base/key-ranges.ts';

/** A write with more keys counts as a large batch. */
const MAX_LOOKED_UP_KEYS = 8;

export interface KeyVersion {
  readonly key: Uint8Array;
  readonly revision: number;
}

/** Lists the versions that a write has stored. Without a result, it lists all keys that the write may store. */
export type VersionsOf<T> = (result?: T) => readonly KeyVersion[];

export interface PendingWrite<T = unknown> {
  readonly promise: Promise<T>;
  versionsOf(result?: T): readonly KeyVersion[];
  /** The keys that the write may store, in order. They are sorted when a deletion first needs them. */
  sortedKeys: readonly Uint8Array[] | null;
  /** How many observations had begun before this write. */
  readonly observationCount: number;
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
  /** Counts from 1. */
  readonly number: number;
  readonly earlier: Set<PendingWrite>;
  readonly later: Set<PendingWrite>;
}

export class PendingWrites {
  readonly #listPending: () => Iterable<PendingWrite>;
  /** By the hash of the prefix that all keys of their range have. */
  readonly #observations = new Map<number, Set<Observation>>();
  readonly #prefixLengths = new Set<number>();
  #observationCount = 0;
  /** The observations up to this number have all their earlier writes. */
  #completeCount = 0;

  /** `listPending` returns the writes that were added and not yet removed. */
  constructor(listPending: () => Iterable<PendingWrite>) {
    this.#listPending = listPending;
  }

  add<T>(promise: Promise<T>, versionsOf: VersionsOf<T>): PendingWrite {
    const write: PendingWrite<T> = { promise, versionsOf, sortedKeys: null, observationCount: this.#observationCount };
    if (this.#observations.size > 0) for (const { later } of this.#observationsOf(write)) later.add(write);
    return write;
  }

  remove(write: PendingWrite): void {
    this.#addAsEarlier(write);
  }

  /** Returns the function that ends the observation, and then waits for its writes. */
  observe(range: KeyRange): () => Promise<ConcurrentVersions> {
    const observation: Observation = { range, number: ++this.#observationCount, earlier: new Set(), later: new Set() };
    const prefix = enclosingPrefix(range);
    const hash = xxHash32(prefix, 0, prefix.length);
    const neighbours = (this.#observations.get(hash) ?? new Set<Observation>()).add(observation);
    this.#observations.set(hash, neighbours);
    this.#prefixLengths.add(prefix.length);
    return async () => {
      if (observation.number > this.#completeCount) this.#complete();
      neighbours.delete(observation);
      if (neighbours.size === 0) this.#observations.delete(hash);
      if (this.#observations.size === 0) this.#prefixLengths.clear();
      const { earlier, later } = observation;
      return { earlier: await versionsIn(range, [...earlier]), later: await versionsIn(range, [...later]) };
    };
  }

  #complete(): void {
    for (const write of this.#listPending()) this.#addAsEarlier(write);
    this.#completeCount = this.#observationCount;
  }

  /** Adds the write to the incomplete observations that have begun after it. */
  #addAsEarlier(write: PendingWrite): void {
    const known = Math.max(write.observationCount, this.#completeCount);
    if (known === this.#observationCount) return;
    for (const { number, earlier } of this.#observationsOf(write)) if (number > known) earlier.add(write);
  }

  /** The observations in whose range the write may store a key. */
  #observationsOf(write: PendingWrite): Observation[] {
    const keys = (write.sortedKeys ??= write
      .versionsOf()
      .map(({ key }) => key)
      .sort(compareBytes));
    const found: Observation[] = [];
    if (keys.length > MAX_LOOKED_UP_KEYS) {
      for (const neighbours of this.#observations.values())
        for (const each of neighbours) if (hasKeyIn(each.range, keys)) found.push(each);
      return found;
    }
    for (const key of keys) {
      for (const length of this.#prefixLengths) {
        const candidates = length <= key.length ? this.#observations.get(xxHash32(key, 0, length)) : undefined;
        for (const each of candidates ?? []) if (contains(each.range, key)) found.push(each);
      }
    }
    return found;
  }
}

export function versionOfKey(key: Uint8Array): VersionsOf<{ readonly revision: number }> {
  return (result) => [{ key, revision: result?.revision ?? 0 }];
}

function hasKeyIn(range: KeyRange, sortedKeys: readonly Uint8Array[]): boolean {
  const first = sortedKeys[binarySearch(sortedKeys.length, (i) => compareBytes(sortedKeys[i]!, range.startKey) < 0)];
  return first !== undefined && contains(range, first);
}

async function versionsIn(range: KeyRange, writes: readonly PendingWrite[]): Promise<KeyVersion[]> {
  const outcomes = await Promise.allSettled(writes.map(async (write) => write.versionsOf(await write.promise)));
  return outcomes
    .flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
    .filter(({ key }) => contains(range, key));
}
