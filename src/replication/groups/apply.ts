import { xxHash32 } from '../../base/hash.ts';
import type { Revision } from '../../base/times.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { PrefetchList } from '../../storage/lsm/memtable/hash-index.ts';
import { spaceOf } from '../../storage/lsm/row-key.ts';
import { MANY_KEYS, RowReader } from './rows.ts';

const rows = new RowReader();

/**
 * Stores the rows of a write entry. Reads no clock and no other data, so each replica gets the same
 * bytes (rule data-and-index-together). All rows of an entry become visible in this synchronous
 * step (rule batches-are-atomic). They go into one memtable, so a flush covers whole entries.
 * `keyHash` is that of the only key, or MANY_KEYS. Returns the namespaces of the rows, for
 * `hasNamespace`.
 */
export function applyWrite(
  engine: Engine,
  replicaId: number,
  revision: Revision,
  bytes: Uint8Array,
  start: number,
  length: number,
  keyHash: number,
): number {
  let namespaces = 0;
  let count = 1;
  if (keyHash === MANY_KEYS) {
    count = 0;
    rows.open(bytes, start, length, revision);
    while (rows.next()) count++;
  }
  engine.prepare(length, count);
  rows.open(bytes, start, length, revision);
  while (rows.next()) {
    const { keyStart, keyLength } = rows;
    namespaces |= 1 << rows.namespace;
    engine.insert(
      spaceOf(replicaId, rows.namespace),
      bytes,
      keyStart,
      keyLength,
      keyHash === MANY_KEYS ? xxHash32(bytes, keyStart, keyLength) : keyHash,
      rows.revision,
      bytes,
      rows.recordStart,
      rows.recordLength,
    );
  }
  return namespaces;
}

export function hasNamespace(namespaces: number, namespace: number): boolean {
  return (namespaces & (1 << namespace)) !== 0;
}

/** Adds the keys of a write entry to `list`, as far as it has room. */
export function listKeys(list: PrefetchList, replicaId: number, bytes: Uint8Array, keyHash: number): void {
  rows.open(bytes, 0, bytes.length, 0);
  while (!list.isFull && rows.next()) {
    const hash = keyHash === MANY_KEYS ? xxHash32(bytes, rows.keyStart, rows.keyLength) : keyHash;
    list.add(spaceOf(replicaId, rows.namespace), hash);
  }
}
