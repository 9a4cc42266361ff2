// Keys are offered in the order of their rows. So while one value is on its way from disk, the rows
// behind it wait too. Most of those have their value in memory, and cost no promise and no buffer of
// their own: their bytes are copied into one that they share.

import type { Revision } from '../../../base/times.js';
import { ByteWriter } from '../../../encoding/codec/items/byte-writer.js';
import type { FoundRecord, Hit } from '../../../storage/engine/point-read.js';
import type { Cursor } from '../../../storage/lsm/cursor.js';

/** A batch of small values fits. */
const FIRST_BYTES = 24 << 10;

export type RowLocation = Pick<Cursor, 'key' | 'keyStart' | 'keyLength' | 'revision'>;
export type RecordLocation = Pick<Hit, 'bytes' | 'start' | 'length' | 'revision'>;

export interface WaitingRow extends RowLocation {
  readonly userKey: Uint8Array;
  /** Null if the key has no record, or is not wanted. */
  record: RecordLocation | null;
}

export class WaitingRows {
  readonly rows: WaitingRow[] = [];
  readonly #reads: Promise<void>[] = [];
  #copies: ByteWriter | null = null;

  /** How many of the values come from disk. */
  get readCount(): number {
    return this.#reads.length;
  }

  /** Copies all that it is given. */
  add(row: RowLocation, userKey: Uint8Array, record: RecordLocation | null): WaitingRow {
    const copies = (this.#copies ??= new ByteWriter(FIRST_BYTES));
    const keyStart = copies.length;
    const userKeyStart = keyStart + row.keyLength;
    const start = userKeyStart + userKey.length;
    copies.bytes(row.key, row.keyStart, row.keyLength);
    copies.bytes(userKey, 0, userKey.length);
    if (record !== null) copies.bytes(record.bytes, record.start, record.length);
    // A buffer that the writer outgrows keeps its bytes.
    const bytes = copies.room(0);
    const waiting = {
      key: bytes,
      keyStart,
      keyLength: row.keyLength,
      revision: row.revision,
      userKey: bytes.subarray(userKeyStart, start),
      record: record === null ? null : recordLocation(bytes, start, record.length, record.revision),
    };
    this.rows.push(waiting);
    return waiting;
  }

  addReading(row: RowLocation, userKey: Uint8Array, reading: Promise<FoundRecord | null>): void {
    const waiting = this.add(row, userKey, null);
    const read = reading.then((found) => {
      if (found !== null) waiting.record = locationOf(found);
    });
    // `take` sees a failure, unless the query has ended for another reason.
    read.catch(() => {});
    this.#reads.push(read);
  }

  /** Removes all rows, and resolves when they have their records. They are valid until the next `add`. */
  async take(): Promise<readonly WaitingRow[]> {
    const rows = this.rows.splice(0);
    this.#copies?.reset();
    await Promise.all(this.#reads.splice(0));
    return rows;
  }
}

export function locationOf({ record, revision }: FoundRecord): RecordLocation {
  return recordLocation(record, 0, record.length, revision);
}

function recordLocation(bytes: Uint8Array, start: number, length: number, revision: Revision): RecordLocation {
  return { bytes, start, length, revision };
}
