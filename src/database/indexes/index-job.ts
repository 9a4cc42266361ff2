// A worker computes the index rows of the values in one morsel. For each JSON value, its output has
//
//   key length u16 | key | expiresAt u64 | row count u8 | for each row: length u16 | the row's key

import { copyBytes, writeUint53 } from '../../base/bytes.ts';
import { ByteWriter } from '../../encoding/codec/items/byte-writer.ts';
import type { SyncDisk } from '../../ports/disk.ts';
import type { SharedScan } from '../../storage/engine/shared-scan.ts';
import type { Cursor } from '../../storage/lsm/cursor.ts';
import { FLAG_CONTENT_TYPE, recordExpiresAt, recordPayloadStart } from '../../storage/lsm/record.ts';
import { Index, IndexRows, type IndexDefinition } from '../commands/index-rows.ts';
import { reduceMorsel } from '../reads/pool/scan-job.ts';

export interface IndexMorselInput {
  readonly scan: SharedScan;
  readonly definition: IndexDefinition;
  /** The output ends with the value that passes this size. */
  readonly maxBytes: number;
  /** The buffer for reading ahead stays allocated until the worker ends. */
  readonly readsAhead: boolean;
}

export interface IndexMorselOutput {
  readonly bytes: Uint8Array;
  /** The first key that the output does not cover. It is the end of the morsel, unless the output is full. */
  readonly next: Uint8Array | null;
}

export type IndexJobs = { indexMorsel: { input: IndexMorselInput; output: IndexMorselOutput } };

export const EXPIRY_BYTES = 8;

export function indexMorsel(disk: SyncDisk, input: IndexMorselInput): IndexMorselOutput {
  const { scan, definition, maxBytes, readsAhead } = input;
  const [index, rows, output] = [new Index(definition), new IndexRows(), new ByteWriter(maxBytes)];
  const take = (cursor: Cursor): void => {
    for (; cursor.valid && output.length < maxBytes; cursor.next()) {
      const { key, keyStart, keyLength, value, valueStart, valueLength } = cursor;
      if ((value[valueStart]! & FLAG_CONTENT_TYPE) !== 0) continue;
      const textStart = recordPayloadStart(value, valueStart, valueLength);
      rows.fill(index, key.subarray(keyStart, keyStart + keyLength), value, textStart, valueStart + valueLength);
      writeSized(output, key, keyStart, keyLength);
      writeUint53(output.room(EXPIRY_BYTES), output.length, recordExpiresAt(value, valueStart));
      output.length += EXPIRY_BYTES;
      output.byte(rows.count);
      for (let i = 0; i < rows.count; i++) writeSized(output, rows.bytes, rows.start(i), rows.end(i) - rows.start(i));
    }
  };
  const { left } = reduceMorsel(disk, scan, { needsOrder: true, take, finish: () => [] }, readsAhead);
  return { bytes: copyBytes(output.view()), next: left ?? scan.range.endKey };
}

function writeSized(output: ByteWriter, bytes: Uint8Array, start: number, length: number): void {
  output.byte(length & 0xff);
  output.byte(length >>> 8);
  output.bytes(bytes, start, length);
}
