// The memory of an unpinned block may be reused after the current synchronous step (rule blocks-in-use-stay-intact).
// Code that needs a record for longer copies the record here.

import { PayloadSlabs } from '../../base/payload-slabs.ts';
import { copyShared } from '../../base/shared-copy.ts';
import { MAX_REUSED_BLOCK_BYTES } from './table/block.ts';

/** An ArrayBuffer for each record would cost more than the copy. Slabs are small, as one record keeps its slab alive. */
const slabs = new PayloadSlabs(8 * 1024);

/** The copy may share its ArrayBuffer with other copies. */
export function copyRecord(bytes: Uint8Array, start: number, length: number): Uint8Array {
  const copy = slabs.view(slabs.reserve(length), length);
  slabs.take(length);
  copyShared(copy, 0, bytes.subarray(start, start + length));
  return copy;
}

/** Returns a record that does not depend on a pin. A large record needs no copy, as its block is never reused. */
export function retainRecord(bytes: Uint8Array, start: number, length: number): Uint8Array {
  return length > MAX_REUSED_BLOCK_BYTES ? bytes.subarray(start, start + length) : copyRecord(bytes, start, length);
}
