/**
 * A start copies the records that no record states to be durable into its new segment (FORMAT.md,
 * "What recovery concludes", 4). The two segments may have different keys, or only one may have a
 * key. So each record is taken apart and built again, and may grow or shrink by its envelope.
 */
import { bugPlanted } from '../../base/mutations.js';
import type { Keyring } from '../../encoding/codec/keyring.js';
import type { Random } from '../../ports/random.js';
import { segmentPath } from './file-names.js';
import {
  alignUp,
  finishRecord,
  FIRST_RECORD_OFFSET,
  isEmptyRecord,
  RECORD_HEADER_BYTES,
  RECORD_MAGIC,
  recordBodyBytes,
  recordClockBound,
  recordItemCount,
  writeRecordHeader,
} from './format.js';
import { finishEncryptedRecord, recordItems, recordOverheadBytes, segmentCipher } from './record-cipher.js';
import type { RecoveredLog } from './recovery.js';
import type { Segment } from './segment.js';

interface CopyOptions {
  readonly directory: string;
  readonly keyring: Keyring;
  readonly random: Random;
}

/**
 * Copies may take half of the new segment. Envelopes that plain records get may take another
 * quarter, so that turning encryption on seldom changes what is copied.
 */
export function fitsCopies(records: Uint8Array, from: Segment, to: Segment): boolean {
  return records.length <= to.fileBytes / 2 && copiedBytes(records, from, to) <= (3 * to.fileBytes) / 4;
}

/**
 * Returns room for the header, then the unstated records of `from` as records of `to`, whose end
 * moves behind them. `from` still counts as the segment that has their entries: it is released
 * first, and only when they are flushed.
 */
export function copyRecords(
  { directory, keyring, random }: CopyOptions,
  { unstated, unstatedStart, unstatedTellsLoss }: RecoveredLog,
  from: Segment,
  to: Segment,
  seed: number,
): Uint8Array<ArrayBuffer> {
  const path = segmentPath(directory, from.number);
  const oldCipher = segmentCipher(keyring, from.number, from.keyId);
  const cipher = bugPlanted('log-copied-in-plain') ? null : segmentCipher(keyring, to.number, to.keyId);
  const bytes = new Uint8Array(FIRST_RECORD_OFFSET + copiedBytes(unstated, from, to));
  for (const source of recordStarts(unstated)) {
    const items = recordItems(unstated, source, oldCipher, path, unstatedStart + source);
    const itemCount = recordItemCount(unstated, source);
    // An empty one is left out: the new header repeats what it says of the clock. Right behind
    // damaged records it stays, as it alone tells what they held.
    if (isEmptyRecord(itemCount, items) && !unstatedTellsLoss) continue;
    const at = to.end;
    const recordBytes = recordOverheadBytes(to.keyId) + items.length;
    const bodyBytes = recordBytes - RECORD_HEADER_BYTES;
    writeRecordHeader(bytes, at, RECORD_MAGIC, bodyBytes, itemCount, to.number, at, recordClockBound(unstated, source));
    if (cipher === null) {
      bytes.set(items, at + RECORD_HEADER_BYTES);
      finishRecord(bytes, at, at, seed);
    } else finishEncryptedRecord(bytes, at, at, seed, items, cipher, random);
    to.end = alignUp(at + recordBytes);
  }
  return bytes.subarray(0, to.end);
}

/** What the records take in `to`, empty ones included. */
function copiedBytes(records: Uint8Array, from: Segment, to: Segment): number {
  const growth = recordOverheadBytes(to.keyId) - recordOverheadBytes(from.keyId);
  let bytes = 0;
  for (const at of recordStarts(records)) bytes += alignUp(RECORD_HEADER_BYTES + recordBodyBytes(records, at) + growth);
  return bytes;
}

function* recordStarts(records: Uint8Array): Generator<number> {
  for (let at = 0; at < records.length; at += alignUp(RECORD_HEADER_BYTES + recordBodyBytes(records, at))) yield at;
}
