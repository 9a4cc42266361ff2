import type { CairnError } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import { ROW_HEADER_BYTES, type RowWriter } from '../../../replication/groups/rows.ts';
import { etcdRecordHeaderBytes } from '../../../storage/lsm/record.ts';
import { dropIfTooLarge } from '../apply-change.ts';
import type { State } from '../state.ts';
import { tooLarge, type WriteLimits } from '../write-limits.ts';
import { applyEtcdChange, type EtcdChange } from './change.ts';
import { ATTACHMENT_KEY_BYTES, NO_LEASE } from './layout.ts';

export interface EtcdEvaluation {
  readonly state: State;
  readonly limits: WriteLimits;
  /** The revision that the entry will have. */
  readonly revision: Revision;
  readonly rows: RowWriter;
}

const ATTACHMENT_BYTES = ROW_HEADER_BYTES + ATTACHMENT_KEY_BYTES + 1;

/** Writes the rows of an entry. If they do not fit, it writes nothing and returns `too_large`. */
export function writeEtcdChanges(
  changes: readonly EtcdChange[],
  { state: { indexes }, limits: { maxEntryBytes }, revision, rows }: EtcdEvaluation,
): CairnError | null {
  const bytes = changes.reduce((sum, change) => sum + maxBytesOf(change), 0);
  if (bytes > maxEntryBytes) return tooLarge(bytes, maxEntryBytes);
  rows.reserve(bytes);
  for (const change of changes) applyEtcdChange(rows, indexes, change, revision);
  return dropIfTooLarge(rows, indexes, maxEntryBytes);
}

function maxBytesOf({ key: { bytes }, value, fields, previousLease }: EtcdChange): number {
  const record = etcdRecordHeaderBytes(value?.contentType.length ?? 0) + (value?.value.length ?? 0);
  const detached = previousLease === NO_LEASE ? 0 : ATTACHMENT_BYTES;
  const attached = fields.lease === NO_LEASE ? 0 : ATTACHMENT_BYTES + bytes.length;
  return ROW_HEADER_BYTES + bytes.length + record + detached + attached;
}
