import { compareBytes } from '../../base/bytes.ts';
import type { Revision } from '../../base/times.ts';
import { recordPayloadStart } from '../../storage/lsm/record.ts';

/** One version of a key. Its bytes are never overwritten. */
export interface Row {
  readonly key: Uint8Array;
  readonly revision: Revision;
  readonly record: Uint8Array;
}

export function valueOf({ record }: Row): Uint8Array {
  return record.subarray(recordPayloadStart(record, 0, record.length));
}

/** Merges runs that are sorted by key. Rows with equal keys come in the order of their runs. */
export function mergeRows<T extends Row>(runs: readonly Iterable<T>[]): Iterable<T> {
  if (runs.length <= 1) return runs[0] ?? [];
  const half = runs.length >> 1;
  return mergeTwo(mergeRows(runs.slice(0, half)), mergeRows(runs.slice(half)));
}

function* mergeTwo<T extends Row>(first: Iterable<T>, second: Iterable<T>): Generator<T> {
  const others = second[Symbol.iterator]();
  try {
    let other = others.next();
    for (const row of first) {
      for (; !other.done && compareBytes(other.value.key, row.key) < 0; other = others.next()) yield other.value;
      yield row;
    }
    for (; !other.done; other = others.next()) yield other.value;
  } finally {
    others.return?.();
  }
}

/** Yields the consecutive rows that have the same key. */
export function* groupedByKey<T extends Row>(rows: Iterable<T>): Generator<T[]> {
  let versions: T[] = [];
  for (const row of rows) {
    if (versions.length > 0 && compareBytes(versions[0]!.key, row.key) !== 0) {
      yield versions;
      versions = [];
    }
    versions.push(row);
  }
  if (versions.length > 0) yield versions;
}
