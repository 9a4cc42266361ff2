import { arenaWords, indexSlots, maxRows, WORD_BYTES } from '../../lsm/memtable/layout.js';
import { Memtable } from '../../lsm/memtable/memtable.js';
import { SPACE_BYTES } from '../../lsm/row-key.js';

/** Headers of row and version, and the padding of key and record. */
const ENTRY_OVERHEAD_BYTES = 40;
/**
 * A leaf and the inner nodes that one insert may split, up to a height of 10
 * (memtable/row-tree.ts).
 */
const SPLIT_BYTES = (128 + 12 * 192) * WORD_BYTES;
/** Each leaf has more rows than this, or one of these inserts made it. */
const MIN_ROWS_IN_LEAF = 16;

/**
 * Whether `count` inserts with `bytes` of keys and records are sure to fit. It counts one split for
 * each leaf that exists or is added, so it may say no a little early. It must never say yes
 * wrongly, because a rotation must not cut an entry (rule data-and-index-together).
 */
export function hasRoom(memtable: Memtable, bytes: number, count: number): boolean {
  const { arena, rowCount } = memtable;
  const rows = maxRows(indexSlots(arenaWords(memtable.buffer)));
  return rowCount + count <= rows && neededBytes(bytes, count, rowCount) <= arena.freeWords * WORD_BYTES;
}

/**
 * The size of an arena for these inserts. An arena has one index slot for 64 bytes, so there are
 * enough of them too.
 */
export function sizeFor(bytes: number, count: number): number {
  return Memtable.minSizeBytes(0, neededBytes(bytes, count, 0));
}

function neededBytes(bytes: number, count: number, rowCount: number): number {
  const splits = Math.min(count, Math.ceil((rowCount + count) / MIN_ROWS_IN_LEAF)) + 1;
  return bytes + count * (SPACE_BYTES + ENTRY_OVERHEAD_BYTES) + splits * SPLIT_BYTES;
}
