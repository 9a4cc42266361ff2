// A write may wait seconds for rows from disk, while its group applies other entries. Only an entry
// that changes such a row may force a second read, or the write would never get through. So the
// group knows the rows that waiting writes have read, and marks those that an entry changes (rule
// fetched-rows-are-current). While no write waits, the rows of an entry are not looked at.

import { copyBytes, equalRanges } from '../../base/bytes.ts';
import { xxHash32 } from '../../base/hash.ts';
import type { Entry } from '../raft/entry.ts';
import { RowReader, type RowKey } from './rows.ts';

export interface TrackedRead extends RowKey {
  readonly namespace: number;
  /** True until the row changes in the applied state, or its tracking ends. */
  isCurrent: boolean;
}

/** A range that a waiting write has read. It stays current, because it receives every applied row. */
export interface TrackedRange {
  /** False once a snapshot has replaced the data, or the range has stopped following the rows. */
  isCurrent: boolean;
  rowApplied(row: RowReader): void;
}

const rows = new RowReader();

export class TrackedReads {
  readonly ranges = new Set<TrackedRange>();
  readonly #byHash = new Map<number, Set<TrackedRead>>();

  get isEmpty(): boolean {
    return this.#byHash.size === 0 && this.ranges.size === 0;
  }

  /** Call it before the read begins, and `end` when the row is no longer needed. */
  begin(namespace: number, { bytes, hash }: RowKey): TrackedRead {
    const read = { namespace, bytes: copyBytes(bytes), hash, isCurrent: true };
    this.#byHash.set(hash, (this.#byHash.get(hash) ?? new Set<TrackedRead>()).add(read));
    return read;
  }

  end(read: TrackedRead): void {
    read.isCurrent = false;
    const reads = this.#byHash.get(read.hash);
    reads?.delete(read);
    if (reads?.size === 0) this.#byHash.delete(read.hash);
  }

  endAll(): void {
    for (const reads of this.#byHash.values()) for (const read of reads) this.end(read);
    for (const range of this.ranges) range.isCurrent = false;
    this.ranges.clear();
  }

  endChangedBy({ data, revision }: Entry): void {
    for (rows.open(data, 0, data.length, revision); rows.next();) {
      for (const range of this.ranges) range.rowApplied(rows);
      if (this.#byHash.size === 0) continue;
      const { namespace, keyStart, keyLength } = rows;
      const reads = this.#byHash.get(xxHash32(data, keyStart, keyLength));
      if (reads === undefined) continue;
      for (const read of reads) {
        const isSameKey = read.bytes.length === keyLength && equalRanges(data, keyStart, read.bytes, 0, keyLength);
        if (isSameKey && read.namespace === namespace) this.end(read);
      }
    }
  }
}
