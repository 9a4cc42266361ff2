// A user's row does not stand alone: other rows follow from it, as the entries of a secondary index
// do. They must change in the same log entry, or a crash would leave them inconsistent. So every
// write of a user's key goes through `applyChange`, which writes the row, adds the rows derived
// from the new value and deletes those derived from the old one. The derived rows are those of the
// expiry index (expiry-rows.ts) and of the indexes that users define (index-rows.ts). The keys of the
// etcd keyspace take `applyEtcdChange` instead (etcd/change.ts).

import type { CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import { ROW_OVERHEAD_BYTES, type RowWriter } from '../../replication/groups/rows.ts';
import { recordExpiresAt } from '../../storage/lsm/record.ts';
import { EXPIRIES, USER_DATA } from '../../storage/lsm/row-key.ts';
import { EXPIRY_KEY_BYTES, writeExpiryKey } from './expiry-rows.ts';
import type { Key } from './key.ts';
import { NOT_HERE, type EtcdUpkeep, type IndexUpkeep, type ValueToStore, type Version } from './state.ts';
import { entryProblem, tooMuchIndexWork } from './write-limits.ts';

/**
 * The derived rows of a version that a write replaces: the key of its expiry row, if it has one.
 */
export type StaleRows = Uint8Array | null;

interface Upkeep {
  readonly indexes: Pick<IndexUpkeep, 'change'>;
  readonly etcd: EtcdUpkeep | null;
}

const EXPIRY_ROW_BYTES = ROW_OVERHEAD_BYTES + EXPIRY_KEY_BYTES;
const scratch = new Uint8Array(EXPIRY_KEY_BYTES);

/**
 * Stores `value` under `key` at `revision`, or deletes the key if `value` is null. `own` repeats
 * `revision` if that is not the revision of the entry, as when an intent is resolved. It invalidates
 * the version that `State.read` has returned.
 */
export function applyChange(
  rows: RowWriter,
  { indexes, etcd }: Upkeep,
  key: Key,
  value: ValueToStore | null,
  expiresAt: Revision,
  stale: StaleRows,
  revision: Revision,
  own: Revision = 0,
): void {
  if (etcd !== null && own === 0 && etcd.change(rows, key, value, expiresAt, revision)) return;
  if (value === null) rows.delete(USER_DATA, key, own);
  else rows.put(USER_DATA, key, value.value, expiresAt, value.contentType, own);
  // Nobody ever sees a value that expires at its own revision. Derived rows need no hash, because
  // they are never the only row of an entry.
  if (expiresAt > revision) {
    writeExpiryKey(scratch, key, expiresAt, revision);
    rows.put(EXPIRIES, { bytes: scratch, hash: 0 }, key.bytes, expiresAt, '', own);
  }
  if (stale !== null) rows.delete(EXPIRIES, { bytes: stale, hash: 0 }, own);
  indexes.change(rows, key, value, expiresAt, revision, own);
}

/**
 * A write of many keys calls this after its changes, as only then their index rows are known. If
 * they are too many for one entry, or take too much work, it drops all rows and returns the error.
 */
export function dropIfTooLarge(rows: RowWriter, indexes: IndexUpkeep, maxEntryBytes: number): CairnError | null {
  const { rowCount, maxRows } = indexes;
  let problem = rowCount === 0 ? null : entryProblem(rows.length, rowCount, maxEntryBytes, maxRows);
  if (indexes.isOverBudget) problem = tooMuchIndexWork();
  if (problem === null) return null;
  rows.clear();
  indexes.dropped();
  return problem;
}

/**
 * Call it before the next `State.read`, which invalidates `version`. An expiry row that a blind
 * write leaves behind does no harm, and expires by itself.
 */
export function staleRowsOf(key: Key, version: Version | null): StaleRows {
  if (version === null || version === NOT_HERE) return null;
  const expiresAt = recordExpiresAt(version.bytes, version.recordStart);
  if (expiresAt <= version.revision) return null;
  const expiryKey = new Uint8Array(EXPIRY_KEY_BYTES);
  writeExpiryKey(expiryKey, key, expiresAt, version.revision);
  return expiryKey;
}

/**
 * An upper bound of what `applyChange` writes, without index rows. A value that never expires must have no
 * stale rows.
 */
export function maxChangeBytes({ bytes: { length } }: Key, value: ValueToStore | null, expires: boolean): number {
  if (value === null) return ROW_OVERHEAD_BYTES + length + EXPIRY_ROW_BYTES;
  const rowBytes = ROW_OVERHEAD_BYTES + length + value.contentType.length + value.value.length;
  return expires ? rowBytes + length + 2 * EXPIRY_ROW_BYTES : rowBytes;
}
