/**
 * At startup, recovery copies the unconfirmed records into the new segment (FORMAT.md, "Unconfirmed records"). The two
 * segments can use different keys, or only one of them may be encrypted. Each record is therefore decoded and encoded
 * again, and can grow or shrink by the size of an envelope.
 */
import { bugPlanted } from '../../base/mutations.ts';
import type { Keyring } from '../../encoding/codec/keyring.ts';
import type { Random } from '../../ports/random.ts';
import { segmentPath } from './file-names.ts';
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
  writeLogRecordHeader,
} from './format.ts';
import { finishEncryptedRecord, recordItems, recordOverheadBytes, segmentCipher } from './record-cipher.ts';
import type { RecoveredLog } from './recovery.ts';
import type { Segment } from './segment.ts';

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
 * Returns space for a segment header, followed by the unconfirmed records of `from` encoded for `to`, and advances
 * `to.end`. Their entries stay attributed to `from`, which is released first, and only after they are flushed.
 */
export function copyRecords(
  { directory, keyring, random }: CopyOptions,
  { unconfirmed, unconfirmedStart, unconfirmedDescribesLoss }: RecoveredLog,
  from: Segment,
  to: Segment,
  seed: number,
): Uint8Array<ArrayBuffer> {
  const path = segmentPath(directory, from.number);
  const oldCipher = segmentCipher(keyring, from.number, from.keyId);
  const cipher = bugPlanted('log-copied-in-plain') ? null : segmentCipher(keyring, to.number, to.keyId);
  const bytes = new Uint8Array(FIRST_RECORD_OFFSET + copiedBytes(unconfirmed, from, to));
  for (const source of recordStarts(unconfirmed)) {
    const items = recordItems(unconfirmed, source, oldCipher, path, unconfirmedStart + source);
    const itemCount = recordItemCount(unconfirmed, source);
    // Skip an empty record, because the new header repeats its clock bound. Keep it directly after damaged records,
    // where it is the only evidence of their contents.
    if (isEmptyRecord(itemCount, items) && !unconfirmedDescribesLoss) continue;
    const at = to.end;
    const recordBytes = recordOverheadBytes(to.keyId) + items.length;
    const bodyBytes = recordBytes - RECORD_HEADER_BYTES;
    writeLogRecordHeader(
      bytes,
      at,
      RECORD_MAGIC,
      bodyBytes,
      itemCount,
      to.number,
      at,
      recordClockBound(unconfirmed, source),
    );
    if (cipher === null) {
      bytes.set(items, at + RECORD_HEADER_BYTES);
      finishRecord(bytes, at, at, seed);
    } else finishEncryptedRecord(bytes, at, at, seed, items, cipher, random);
    to.end = alignUp(at + recordBytes);
  }
  return bytes.subarray(0, to.end);
}

/** The size of the records in `to`, including empty records. */
function copiedBytes(records: Uint8Array, from: Segment, to: Segment): number {
  const growth = recordOverheadBytes(to.keyId) - recordOverheadBytes(from.keyId);
  let bytes = 0;
  for (const at of recordStarts(records)) bytes += alignUp(RECORD_HEADER_BYTES + recordBodyBytes(records, at) + growth);
  return bytes;
}

function* recordStarts(records: Uint8Array): Generator<number> {
  for (let at = 0; at < records.length; at += alignUp(RECORD_HEADER_BYTES + recordBodyBytes(records, at))) yield at;
}
