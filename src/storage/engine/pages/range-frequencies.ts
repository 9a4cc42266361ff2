import { NO_BYTES } from '../../../base/bytes.ts';
import { LATEST, makeRowKey } from '../../lsm/row-key.ts';
import type { TableReader } from '../../lsm/table/table-reader.ts';
import { findTable } from '../../lsm/version/version.ts';
import type { PageHint, ScanRange } from '../range-cursors.ts';
import type { TreeView } from '../tree/version-set.ts';

const BLOCK_BYTES = 4096;
/** All counts are halved whenever scans have read this many times the capacity of the cache. */
const CAPACITIES_PER_EPOCH = 8;
/** Ranges that fit into the cache together are read at least this often in an epoch. */
const HOT_COUNT = CAPACITIES_PER_EPOCH;
const MAX_COUNT = 31;
/** The blocks of a full page. */
const MAX_COUNTED_BLOCKS = 256;

/** What a scan is expected to read of its first space. */
interface Extent {
  /** The row keys at which the scan begins, and at which it ends at the latest. */
  readonly from: Uint8Array;
  readonly to: Uint8Array;
  readonly rows: number;
}

interface TableCounts {
  /** For each block, the number of scans that were expected to read the block. */
  readonly counts: Uint8Array;
  epoch: number;
}

/**
 * The admission policy for ranges, after TinyLFU. A cached range is faster than a page, but loading its blocks costs
 * several pages. So a range is admitted only if it is read often enough to stay in the cache. The same holds for the
 * row batches of a single space. Keys are spread evenly, so the blocks of one space stand for those of all spaces.
 */
export class RangeFrequencies {
  readonly #cacheBytes: number;
  readonly #tables = new WeakMap<TableReader, TableCounts>();
  readonly #rawBytes = new WeakMap<TreeView, number>();
  #readBytes = 0;

  constructor(cacheBytes: number) {
    this.#cacheBytes = cacheBytes;
  }

  /** Counts a scan. Returns whether the scan should use the cache. */
  admits(view: TreeView, { spaces, startKey, endKey }: ScanRange, { rows, isForward }: PageHint): boolean {
    if (this.#rawBytesOf(view) <= this.#cacheBytes) return true;
    const lower = makeRowKey(spaces[0]!, startKey);
    const upper = endKey === null ? makeRowKey(spaces[0]! + 1, NO_BYTES) : makeRowKey(spaces[0]!, endKey);
    const extent = { from: isForward ? lower : upper, to: isForward ? upper : lower, rows: rows / spaces.length };
    let lowest = MAX_COUNT;
    let mostBlocks = 1;
    for (const reader of tablesAt(view, extent.from)) {
      const first = blockOf(reader, extent.from);
      const blocks = expectedBlocks(reader, first, extent);
      const counts = this.#countsOf(reader);
      lowest = Math.min(lowest, counts[first]!);
      mostBlocks = Math.max(mostBlocks, blocks);
      const start = isForward ? first : first + 1 - blocks;
      for (let block = start; block < start + blocks; block++) counts[block] = Math.min(MAX_COUNT, counts[block]! + 1);
    }
    // The hottest ranges do not age the counts, because they displace nothing from the cache.
    if (lowest < MAX_COUNT) this.#readBytes += spaces.length * mostBlocks * BLOCK_BYTES;
    return lowest >= HOT_COUNT;
  }

  #countsOf(reader: TableReader): Uint8Array {
    const epoch = Math.floor(this.#readBytes / (CAPACITIES_PER_EPOCH * Math.max(1, this.#cacheBytes)));
    let table = this.#tables.get(reader);
    if (table === undefined) this.#tables.set(reader, (table = { counts: new Uint8Array(reader.blockCount), epoch }));
    const { counts } = table;
    if (table.epoch < epoch) {
      const divisor = 2 ** (epoch - table.epoch);
      for (let block = 0; block < counts.length; block++) counts[block] = counts[block]! / divisor;
      table.epoch = epoch;
    }
    return counts;
  }

  #rawBytesOf(view: TreeView): number {
    let bytes = this.#rawBytes.get(view);
    if (bytes === undefined) {
      bytes = view.levels.flat().reduce((sum, { reader }) => sum + reader.meta.properties.rawBytes, 0);
      this.#rawBytes.set(view, bytes);
    }
    return bytes;
  }
}

/** For each sorted run, the table in which a seek to the row ends. */
function tablesAt({ levels, version }: TreeView, row: Uint8Array): TableReader[] {
  const readers = levels[0]!.map(({ reader }) => reader);
  for (let level = 1; level < levels.length; level++) {
    const tables = levels[level]!;
    const table = tables[findTable(version.levels[level]!, row, 0, row.length)] ?? tables.at(-1);
    if (table !== undefined) readers.push(table.reader);
  }
  return readers;
}

function blockOf(reader: TableReader, row: Uint8Array): number {
  return Math.max(0, reader.meta.index.find(row, 0, row.length, LATEST));
}

/** Assumes that the table has all rows of the scan. This holds roughly for the largest run, whose counts decide. */
function expectedBlocks(reader: TableReader, first: number, { to, rows }: Extent): number {
  const blocks = Math.min(MAX_COUNTED_BLOCKS, Math.ceil((rows * reader.blockCount) / reader.meta.properties.rowCount));
  return blocks > 1 ? Math.min(blocks, Math.abs(blockOf(reader, to) - first) + 1) : 1;
}
