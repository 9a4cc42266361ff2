// The conditions of a write must see the leader's earlier writes that are not applied yet. This index finds the newest
// such row of a key. Without it, 10,000 deletes over an unapplied batch of the same size take 2.7 s.
//
// It is a hash table with chains instead of a `Map`. A `Map` allocates a new table again and again while entries come
// and go, and its old tables keep the dead writes alive through young collections.

import { equalRanges } from '../../base/bytes.ts';
import { Fifo } from '../../base/fifo.ts';
import { xxHash32 } from '../../base/hash.ts';
import type { Revision } from '../../base/times.ts';
import { NO_DATA, type Entry } from '../raft/entry.ts';
import { MANY_KEYS, RowReader, type RowKey } from './rows.ts';

/** A power of two. */
const MIN_BUCKETS = 64;
/** An empty index does not keep more buckets. */
const MAX_KEPT_BUCKETS = 4096;

interface IndexedEntry {
  readonly entry: Entry;
  /** The hash of the only key of the entry, or MANY_KEYS. */
  readonly keyHash: number;
}

export interface UnappliedRow {
  readonly entry: Entry;
  readonly namespace: number;
  readonly hash: number;
  readonly revision: Revision;
  readonly keyStart: number;
  readonly keyLength: number;
  readonly recordStart: number;
  readonly recordLength: number;
  /** The neighbours in the chain of the row's bucket. */
  older: UnappliedRow | null;
  newer: UnappliedRow | null;
}

/** Rows are added only at a lookup, so writes that read nothing pay nothing. */
export class UnappliedRows {
  readonly #entries: Fifo<IndexedEntry>;
  readonly #covers: (namespace: number) => boolean;
  /** How many of the entries have their rows here. */
  #indexedCount = 0;
  /** Oldest first. */
  readonly #rows = new Fifo<UnappliedRow>();
  /** The newest row of each chain. */
  #buckets: (UnappliedRow | null)[] = [];
  readonly #reader = new RowReader();

  /** The owner appends to `entries`, and calls `removed` for each entry that it takes from the front. */
  constructor(entries: Fifo<IndexedEntry>, covers: (namespace: number) => boolean) {
    this.#entries = entries;
    this.#covers = covers;
  }

  find(namespace: number, { bytes, hash }: RowKey): UnappliedRow | null {
    while (this.#indexedCount < this.#entries.length) this.#addRowsOf(this.#entries.at(this.#indexedCount++)!);
    if (this.#rows.length === 0) return null;
    for (let row = this.#buckets[this.#bucketOf(hash)] ?? null; row !== null; row = row.older) {
      if (row.hash !== (hash | 0) || row.keyLength !== bytes.length || row.namespace !== namespace) continue;
      if (equalRanges(row.entry.data, row.keyStart, bytes, 0, bytes.length)) return row;
    }
    return null;
  }

  removed(entry: Entry): void {
    if (this.#indexedCount === 0) return;
    this.#indexedCount--;
    while (this.#rows.peek()?.entry === entry) {
      const row = this.#rows.shift()!;
      if (row.newer === null) this.#buckets[this.#bucketOf(row.hash)] = null;
      else row.newer.older = null;
      row.newer = null;
    }
    if (this.#rows.length === 0 && this.#buckets.length > MAX_KEPT_BUCKETS) this.#buckets = [];
  }

  #addRowsOf({ entry, keyHash }: IndexedEntry): void {
    const { data } = entry;
    const rows = this.#reader.open(data, 0, data.length, entry.revision);
    while (rows.next()) {
      const { namespace, revision, keyStart, keyLength, recordStart, recordLength } = rows;
      if (!this.#covers(namespace)) continue;
      const hash = (keyHash === MANY_KEYS ? xxHash32(data, keyStart, keyLength) : keyHash) | 0;
      if (this.#rows.length >= this.#buckets.length) this.#grow();
      const row = {
        entry,
        namespace,
        hash,
        revision,
        keyStart,
        keyLength,
        recordStart,
        recordLength,
        older: null,
        newer: null,
      };
      this.#rows.push(row);
      this.#link(row);
    }
    rows.bytes = NO_DATA;
  }

  #grow(): void {
    this.#buckets = Array.from({ length: Math.max(MIN_BUCKETS, 4 * this.#buckets.length) }, () => null);
    for (let i = 0; i < this.#rows.length; i++) this.#link(this.#rows.at(i)!);
  }

  #link(row: UnappliedRow): void {
    const bucket = this.#bucketOf(row.hash);
    row.newer = null;
    row.older = this.#buckets[bucket] ?? null;
    if (row.older !== null) row.older.newer = row;
    this.#buckets[bucket] = row;
  }

  #bucketOf(hash: number): number {
    return hash & (this.#buckets.length - 1);
  }
}
