// Changes travel from a source to the partitions of its mirror as lists of rows, in the format of
// log entries (groups/rows.ts). Each row has its own revision, and its record as it is stored. In a
// copy, a row without a record says that the key has a value that the mirror has already.

import { writeUint32, writeUint53 } from '../base/bytes.js';
import { xxHash32 } from '../base/hash.js';
import { partitionOf } from '../base/placement.js';
import type { Revision } from '../base/times.js';
import { OWN_REVISION, REVISION_BYTES, ROW_HEADER_BYTES, RowReader } from '../groups/rows.js';
import { USER_DATA } from '../lsm/row-key.js';

const FIRST_BYTES = 1024;
export const NO_ROWS: Uint8Array = new Uint8Array(0);

export class RowList {
  length = 0;
  #bytes = NO_ROWS;

  get bytes(): Uint8Array {
    return this.#bytes.subarray(0, this.length);
  }

  add(key: Uint8Array, revision: Revision, record: Uint8Array): void {
    const at = this.#reserve(ROW_HEADER_BYTES + REVISION_BYTES + key.length + record.length);
    const bytes = this.#bytes;
    const keyStart = at + ROW_HEADER_BYTES + REVISION_BYTES;
    bytes[at] = USER_DATA;
    bytes[at + 1] = key.length;
    bytes[at + 2] = (key.length | OWN_REVISION) >>> 8;
    writeUint32(bytes, at + 3, record.length);
    writeUint53(bytes, at + ROW_HEADER_BYTES, revision);
    bytes.set(key, keyStart);
    bytes.set(record, keyStart + key.length);
  }

  /** Adds rows that are encoded already. */
  addEncoded(rows: Uint8Array): void {
    const at = this.#reserve(rows.length);
    this.#bytes.set(rows, at);
  }

  #reserve(length: number): number {
    const at = this.length;
    this.length += length;
    if (this.length > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(Math.max(FIRST_BYTES, 2 * this.length));
      larger.set(this.#bytes.subarray(0, at));
      this.#bytes = larger;
    }
    return at;
  }
}

export function readRows(bytes: Uint8Array): RowReader {
  return new RowReader().open(bytes, 0, bytes.length, 0);
}

/** Splits lists of rows by partition. The rows of each partition keep their order. */
export function byPartition(lists: readonly Uint8Array[], partitionCount: number): Map<number, RowList> {
  const parts = new Map<number, RowList>();
  for (const bytes of lists) {
    const rows = readRows(bytes);
    for (let start = 0; rows.next(); start = rows.recordStart + rows.recordLength) {
      const { keyStart, keyLength } = rows;
      const partition = partitionOf(bytes, keyStart, keyLength, xxHash32(bytes, keyStart, keyLength), partitionCount);
      let part = parts.get(partition);
      if (part === undefined) parts.set(partition, (part = new RowList()));
      part.addEncoded(bytes.subarray(start, rows.recordStart + rows.recordLength));
    }
  }
  return parts;
}
