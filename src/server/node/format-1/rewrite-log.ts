import { readUint32 } from '../../../base/bytes.ts';
import { CorruptionError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { PayloadSlabs } from '../../../base/payload-slabs.ts';
import type { Revision } from '../../../base/times.ts';
import { ENTRY_WRITE } from '../../../replication/groups/entry-kinds.ts';
import { META_GROUP } from '../../../replication/groups/group-ids.ts';
import { ROW_OVERHEAD_BYTES, RowWriter } from '../../../replication/groups/rows.ts';
import { recoverSegments, type LogRecoverySink } from '../../../storage/log/recovery.ts';
import { isTombstone, recordContentType, recordExpiresAt, recordPayloadStart } from '../../../storage/lsm/record.ts';
import { CLUSTER_DATA, MAX_USER_KEY_BYTES, USER_DATA } from '../../../storage/lsm/row-key.ts';
import type { SyncDisk } from '../../../ports/disk.ts';
import { applyChange } from '../../../database/commands/apply-change.ts';
import { hashKey } from '../../../database/commands/key.ts';
import type { ExpirySorter } from './expiry-sorter.ts';
import type { SegmentWriter } from './segment-writer.ts';

/** Format 1 had no indexes. */
const NO_UPKEEP = { indexes: { change: (): void => undefined }, etcd: null };

const LOG_FORMAT = 1;
/** Key length u16 and record length u32, little endian. Key and record follow. */
const ROW_HEADER_BYTES = 6;
/** The entry limit of every node's log. It is not an option, because all nodes must rewrite an entry identically. */
const MAX_ENTRY_BYTES = 17 << 20;

export interface OldLog {
  readonly disk: SyncDisk;
  readonly directory: string;
  readonly logId: Uint8Array;
  /** Ascending. */
  readonly segments: readonly number[];
  readonly partitions: number;
}

export interface OldRow {
  readonly key: Uint8Array;
  readonly record: Uint8Array;
}

/**
 * Gives all items of a log of format 1 to `writer`, in their order. That includes entries that are not
 * committed or were replaced: recovery decides on them as it would have. Throws a CorruptionError.
 * `expiries` gets the expiry rows that do not fit into their entry.
 */
export function rewriteLog(log: OldLog, writer: SegmentWriter, expiries: ExpirySorter | null): void {
  const slabs = new PayloadSlabs(1 << 20);
  const rows = new RowWriter();
  const rewriteRows = (group: number, replicaId: number, revision: Revision, payload: Uint8Array): Uint8Array => {
    const old = readOldRows(payload, `${log.directory}, group ${group}, revision ${revision}`);
    const namespace = group === META_GROUP ? CLUSTER_DATA : USER_DATA;
    // An expiry row repeats the key, and each row gets longer.
    rows.open(slabs).reserve(2 * payload.length + old.length * 2 * ROW_OVERHEAD_BYTES);
    writeRows(rows, namespace, old, log.partitions, revision, namespace === USER_DATA);
    if (rows.length <= MAX_ENTRY_BYTES) return rows.payload;
    rows.clear();
    writeRows(rows, namespace, old, log.partitions, revision, false);
    for (const { key, record } of old) expiries?.add(replicaId, key, revision, recordExpiresAt(record, 0));
    return rows.payload;
  };
  const sink: LogRecoverySink = {
    entry(group, replicaId, term, index, revision, kind, bytes, start, length) {
      const payload = bytes.subarray(start, start + length);
      const data = kind === ENTRY_WRITE ? rewriteRows(group, replicaId, revision, payload) : payload;
      writer.entry(group, replicaId, { term, index, revision, kind, data });
    },
    hardState(group, replicaId, term, vote, commit) {
      writer.hardState(group, replicaId, term, bugPlanted('upgrade-vote-forgotten') ? 0 : vote, commit);
    },
  };
  try {
    const { clockBound } = recoverSegments(log.disk, log.directory, log.segments, log.logId, sink, {
      formatVersion: LOG_FORMAT,
    });
    writer.finish(clockBound);
  } finally {
    writer.close();
  }
}

export function readOldRows(payload: Uint8Array, where: string): OldRow[] {
  const rows: OldRow[] = [];
  for (let at = 0; at < payload.length;) {
    const keyStart = at + ROW_HEADER_BYTES;
    const keyLength = payload[at]! | (payload[at + 1]! << 8);
    const recordStart = keyStart + keyLength;
    const end = recordStart + readUint32(payload, at + 2);
    if (keyLength === 0 || keyLength > MAX_USER_KEY_BYTES || end > payload.length) {
      throw new CorruptionError(where, 'whole rows', `one from ${at} to ${end} of ${payload.length} bytes`);
    }
    rows.push({ key: payload.subarray(keyStart, recordStart), record: payload.subarray(recordStart, end) });
    at = end;
  }
  return rows;
}

function writeRows(
  rows: RowWriter,
  namespace: number,
  old: readonly OldRow[],
  partitions: number,
  revision: Revision,
  withExpiryRows: boolean,
): void {
  for (const { key: bytes, record } of old) {
    const key = hashKey(bytes, partitions);
    const value = record.subarray(recordPayloadStart(record, 0, record.length));
    const contentType = recordContentType(record, 0);
    const expiresAt = recordExpiresAt(record, 0);
    if (isTombstone(record, 0)) rows.delete(namespace, key);
    else if (withExpiryRows) applyChange(rows, NO_UPKEEP, key, { value, contentType }, expiresAt, null, revision);
    else rows.put(namespace, key, value, expiresAt, contentType);
  }
}
