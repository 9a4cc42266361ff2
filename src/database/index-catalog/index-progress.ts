// Each index has a progress row in each partition, from the entry that adopts its definition to the
// one that ends its removal. The row is in the namespace INDEXES, under the id 0, which no index has:
//
//   key       0 u32 | id u32 | partition u32     big endian
//   payload   phase u8 | the last key that was indexed, or the last row that was deleted
//
// A ready index has no last key. If a mirror has built it, it has a source revision there, as u64.
//
// The partition makes the keys of all partitions different, so one scan can read them together.

import { copyBytes, readUint53, writeUint53 } from '../../base/bytes.ts';
import { CorruptionError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import { systemKey, type Key } from '../commands/key.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import { recordPayloadStart } from '../../storage/lsm/record.ts';
import { INDEXES, readSpace, writeSpace } from '../../storage/lsm/row-key.ts';

const PHASES = ['building', 'ready', 'removing'] as const;
const KEY_BYTES = 12;
export const PROGRESS_PARTITION_AT = 8;
const REVISION_BYTES = 8;

export interface IndexProgress {
  readonly phase: (typeof PHASES)[number];
  /** It is empty before the first step of the phase. */
  readonly last: Uint8Array;
}

export const NOT_BEGUN: IndexProgress = { phase: 'building', last: new Uint8Array(0) };
export const READY: IndexProgress = { phase: 'ready', last: new Uint8Array(0) };

/** The progress of an index that is complete from `revision` on, regardless of the revision of its log entry. */
export function readyFrom(revision: Revision): IndexProgress {
  const last = new Uint8Array(REVISION_BYTES);
  writeUint53(last, 0, revision);
  return { phase: 'ready', last };
}

/** The revision from which the index is whole, or Infinity. `rowRevision` is that of the progress row. */
export function wholeFrom({ phase, last }: IndexProgress, rowRevision: Revision): Revision {
  if (phase !== 'ready') return Infinity;
  return last.length === REVISION_BYTES ? readUint53(last, 0) : rowRevision;
}

export function progressKey(id: number, partition: number): Key {
  const bytes = new Uint8Array(KEY_BYTES);
  writeSpace(bytes, 4, id);
  writeSpace(bytes, PROGRESS_PARTITION_AT, partition);
  return systemKey(bytes);
}

/** The id of the index whose progress row has the key that begins at `start`. */
export function idOfProgress(key: Uint8Array, start: number): number {
  return readSpace(key, start + 4);
}

/** Null deletes the row. */
export function writeProgress(rows: RowWriter, id: number, partition: number, progress: IndexProgress | null): void {
  const key = progressKey(id, partition);
  if (progress === null) rows.delete(INDEXES, key);
  else rows.put(INDEXES, key, Buffer.concat([Uint8Array.of(PHASES.indexOf(progress.phase)), progress.last]), 0, '');
}

/** Decodes the record `bytes[start .. start + length)`. */
export function readProgress(bytes: Uint8Array, start: number, length: number): IndexProgress {
  const payload = recordPayloadStart(bytes, start, length);
  const end = start + length;
  const phase = payload < end ? PHASES[bytes[payload]!] : undefined;
  if (phase === undefined) throw new CorruptionError('progress of an index', 'a known phase', 'something else');
  return { phase, last: copyBytes(bytes, payload + 1, end - payload - 1) };
}
