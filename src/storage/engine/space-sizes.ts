import { binarySearch } from '../../base/binary-search.js';
import { readSpace, SPACE_BYTES } from '../lsm/row-key.js';
import type { OpenTable } from './tree/table-store.js';

/** The stored bytes of each space, without I/O. A block counts for the space in which it begins. */
export function bytesBySpace(tables: readonly OpenTable[]): Map<number, number> {
  const sizes = new Map<number, number>();
  for (const { file, reader } of tables) {
    const { index } = reader.meta;
    const { offsets } = index.arrays;
    const spaceOfBlock = (block: number): number => {
      // A separator may be shorter than a space.
      const head = new Uint8Array(SPACE_BYTES);
      head.set(
        block === 0 ? file.smallestRow.subarray(0, SPACE_BYTES) : index.separator(block).subarray(0, SPACE_BYTES),
      );
      return readSpace(head, 0);
    };
    for (let first = 0; first < index.count;) {
      const space = spaceOfBlock(first);
      const end = Math.max(
        first + 1,
        binarySearch(index.count, (block) => spaceOfBlock(block) <= space),
      );
      sizes.set(space, (sizes.get(space) ?? 0) + offsets[end]! - offsets[first]!);
      first = end;
    }
  }
  return sizes;
}
