import { binarySearch } from '../../base/binary-search.ts';
import type { Revision } from '../../base/times.ts';
import { ROW_HEADER_WORDS, WORD_BYTES } from '../lsm/memtable/layout.ts';
import type { Memtable } from '../lsm/memtable/memtable.ts';
import { isAbsentAt } from '../lsm/record.ts';
import { readSpace, SPACE_BYTES } from '../lsm/row-key.ts';
import type { OpenTable } from './tree/table-store.ts';

const SAMPLED_ROWS = 4096;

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

/** Estimates the bytes of the keys and newest values that exist at `now`, from a sample of each memtable. */
export function liveBytesBySpace(memtables: readonly Memtable[], now: Revision): Map<number, number> {
  const sizes = new Map<number, number>();
  for (const memtable of memtables) {
    const { tree, bytes, arena, rowCount } = memtable;
    const stride = Math.ceil(rowCount / SAMPLED_ROWS);
    for (let leaf = tree.firstLeaf, slot = 0; leaf !== 0; slot -= tree.count(leaf), leaf = tree.nextLeaf(leaf)) {
      for (; slot < tree.count(leaf); slot += stride) {
        const row = tree.rowAt(leaf, slot);
        const newest = arena.words[row]!;
        if (isAbsentAt(bytes, memtable.recordStart(newest), now)) continue;
        const space = readSpace(bytes, (row + ROW_HEADER_WORDS) * WORD_BYTES);
        const rowBytes = arena.words[row + 1]! + memtable.recordLength(newest);
        sizes.set(space, (sizes.get(space) ?? 0) + stride * rowBytes);
      }
    }
  }
  return sizes;
}
