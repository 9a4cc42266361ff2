import type { Revision } from '../../base/times.ts';
import { indexRowPayload, IndexRows, type Index } from '../commands/index-rows.ts';
import type { Key } from '../commands/key.ts';
import { ROW_OVERHEAD_BYTES } from '../../replication/groups/rows.ts';
import { FLAG_CONTENT_TYPE, FLAG_TOMBSTONE, recordExpiresAt, recordPayloadStart } from '../../storage/lsm/record.ts';

/** The index rows of a stored value. One object serves many values in turn. */
export class StoredRows {
  readonly rows = new IndexRows();
  expiresAt: Revision = 0;

  clear(): void {
    this.rows.clear();
    this.expiresAt = 0;
  }

  /** Takes the rows that a record has at `revision`. */
  read(
    indexes: readonly Index[],
    key: Key,
    record: Uint8Array,
    start: number,
    length: number,
    revision: Revision,
  ): void {
    this.clear();
    if ((record[start]! & (FLAG_TOMBSTONE | FLAG_CONTENT_TYPE)) !== 0) return;
    const expiresAt = recordExpiresAt(record, start);
    if (hasExpired(expiresAt, revision)) return;
    this.expiresAt = expiresAt;
    this.rows.addAll(indexes, key.bytes, record, recordPayloadStart(record, start, length), start + length);
  }
}

export function hasExpired(expiresAt: Revision, revision: Revision): boolean {
  return expiresAt !== 0 && expiresAt <= revision;
}

/** The most that these rows take in an entry. */
export function entryBytesOf(rows: IndexRows, key: Key): number {
  const { count } = rows;
  return rows.start(count) + count * (ROW_OVERHEAD_BYTES + indexRowPayload(key.bytes).length);
}
