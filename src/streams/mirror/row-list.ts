// Changes travel from a source to the partitions of its mirror as lists of rows, in the format of log entries
// (replication/groups/rows.ts). Each row has its own revision, and its record as it is stored. In a copy, a row without
// a record says that the key has a value that the mirror has already.

import { readUint32, writeUint32 } from '../../base/bytes.ts';
import { xxHash32 } from '../../base/hash.ts';
import { partitionOf } from '../../base/placement.ts';
import type { Revision } from '../../base/times.ts';
import { OWN_HEAD_BYTES, RowReader, writeOwnHead } from '../../replication/groups/rows.ts';
import { jsonCodec, type Codec } from '../../replication/peers/rpc.ts';

const FIRST_BYTES = 1024;
export const NO_ROWS: Uint8Array = new Uint8Array(0);

export class RowList {
  length = 0;
  #bytes = NO_ROWS;

  get bytes(): Uint8Array {
    return this.#bytes.subarray(0, this.length);
  }

  add(key: Uint8Array, revision: Revision, record: Uint8Array): void {
    const at = this.#reserve(OWN_HEAD_BYTES + key.length + record.length);
    writeOwnHead(this.#bytes, at, key.length, record.length, revision);
    this.#bytes.set(key, at + OWN_HEAD_BYTES);
    this.#bytes.set(record, at + OWN_HEAD_BYTES + key.length);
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

export function openRows(bytes: Uint8Array): RowReader {
  return new RowReader().open(bytes, 0, bytes.length, 0);
}

/** Encodes a message as the length of its head, u32 little endian, its other fields as JSON, and its rows. */
export function withRows<T extends { readonly rows: Uint8Array }>(expected: string): Codec<T> {
  const json = jsonCodec<Omit<T, 'rows'>>(expected);
  return {
    encode({ rows, ...fields }) {
      const head = json.encode(fields);
      const bytes = Buffer.concat([new Uint8Array(4), head, rows]);
      writeUint32(bytes, 0, head.length);
      return bytes;
    },
    decode(bytes) {
      const rowsStart = 4 + readUint32(bytes, 0);
      // The rows are copied, because they outlive the frame's buffer.
      const rows: Uint8Array = Buffer.from(bytes.subarray(rowsStart));
      return { ...json.decode(bytes.subarray(4, rowsStart)), rows } as T;
    },
  };
}

function joined(lists: readonly Uint8Array[]): Uint8Array {
  return lists.length > 1 ? Buffer.concat(lists) : (lists[0] ?? NO_ROWS);
}

/** Splits lists of rows by partition, and keeps their order. Adjacent rows of one partition are copied in one piece. */
export function byPartition(lists: readonly Uint8Array[], partitionCount: number): Map<number, Uint8Array> {
  const runs = new Map<number, Uint8Array[]>();
  for (const bytes of lists) {
    let [start, end, last] = [0, 0, -1];
    const endRun = (): void => {
      if (end === start) return;
      const run = new Uint8Array(bytes.buffer, bytes.byteOffset + start, end - start);
      if (runs.get(last)?.push(run) === undefined) runs.set(last, [run]);
      start = end;
    };
    for (const rows = openRows(bytes); rows.next(); end = rows.recordStart + rows.recordLength) {
      const { keyStart, keyLength } = rows;
      const partition = partitionOf(bytes, keyStart, keyLength, xxHash32(bytes, keyStart, keyLength), partitionCount);
      if (partition !== last) endRun();
      last = partition;
    }
    endRun();
  }
  return new Map(Array.from(runs, ([partition, own]) => [partition, joined(own)]));
}
