// Keys are hashed to partitions, and the tree is sorted by partition first. So in a cluster with many partitions, even
// a short range has to seek in each partition of every memtable and level. Scans therefore derive an order by user key
// across the partitions that they read. That order is only in memory, and costs writes nothing.
//
// - A memtable gets a sorted list of its rows (`KeyOrder`), which scans bring up to date. A scan of one partition
//   needs no list, and reads the memtable's own tree in the same way (`SpaceOrder`).
// - Tables get the *row cache*. It holds *row batches*: short runs of their merged rows. A batch is a function of one
//   version of the tree, which never changes. All batches are dropped with their version.
//
// Where neither applies, a scan merges the partitions (rule key-orders-hide-nothing).

import { bugPlanted } from '../../../base/mutations.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../../lsm/cursor.ts';
import { VisibleCursor } from '../../lsm/cursors/visible-cursor.ts';
import { KeyOrder } from '../../lsm/memtable/key-order.ts';
import { KeyOrderCursor } from '../../lsm/memtable/key-order-cursor.ts';
import type { Memtable } from '../../lsm/memtable/memtable.ts';
import { SpaceOrder } from '../../lsm/memtable/space-order.ts';
import { LATEST } from '../../lsm/row-key.ts';
import type { BlockCache } from '../cache/block-cache.ts';
import type { PagePool } from '../pages/page-pool.ts';
import { RangeFrequencies } from '../pages/range-frequencies.ts';
import { mergeSpaces, openTables, type ScanRange } from '../range-cursors.ts';
import type { TreeView } from '../tree/version-set.ts';
import { PrefixFilters } from './prefix-filters.ts';
import { RowCache } from './row-cache.ts';
import { RowBatchCursor } from './row-batch-cursor.ts';
import { RowBatchList } from './row-batch-list.ts';

/** The row cache may take this share of the block cache's memory. */
const ROW_CACHE_SHARE = 1 / 4;
/** A node scans its own partitions, and those that each other node lacks. */
const MAX_SPACE_SETS = 16;
/** Inserting this many rows into a `KeyOrder` takes about half a millisecond. */
const MAX_CATCH_UP_ROWS = 512;
/** If at most this many spaces may have an index prefix, a scan seeks in each of them and builds no batch. */
const MAX_SPACES_WITHOUT_BATCHES = 16;
const NEWEST_VERSIONS = { atRevision: LATEST, showsAbsentAbove: 0 };

/** What scans of the same spaces share. */
interface SpaceSet {
  readonly spaces: readonly number[];
  readonly memtables: WeakMap<Memtable, MemtableOrder>;
  /** Of the current `TableBatches`. */
  batches: RowBatchList;
}

interface MemtableOrder {
  readonly order: KeyOrder;
  /** The seeks that the order has saved or would have saved, minus the rows inserted into it. */
  credit: number;
}

interface TableBatches {
  readonly view: TreeView;
  /** The highest revision in its tables; -1 without tables. */
  readonly newest: Revision;
  readonly cache: RowCache;
  readonly filters: WeakMap<SpaceSet, PrefixFilters>;
}

/** Opens the sources of a scan, each as one cursor in the order of user keys. */
export class KeyOrders {
  readonly #blockCache: BlockCache;
  readonly #pages: PagePool | null;
  /** Admits ranges of one space to the row cache. */
  readonly #frequencies: RangeFrequencies;
  /** Most recently used first. */
  readonly #sets: SpaceSet[] = [];
  /** By space, for the current `TableBatches`. Ranges within hash tags would otherwise displace all of `#sets`. */
  readonly #singleSets = new Map<number, SpaceSet>();
  #tables: TableBatches | null = null;

  constructor(blockCache: BlockCache, pages: PagePool | null) {
    this.#pages = pages;
    this.#blockCache = blockCache;
    // Counts are noisy. With the full capacity, many random ranges in a somewhat larger store would count as hot.
    this.#frequencies = new RangeFrequencies((blockCache.capacityBytes * ROW_CACHE_SHARE) / 2);
  }

  /** Adds a cursor unless the memtable is known to have no row of the spaces. */
  openMemtable(memtable: Memtable, range: ScanRange, cursors: Cursor[]): void {
    if (memtable.versionCount === 0) return;
    const { spaces } = range;
    const order = spaces.length === 1 ? new SpaceOrder(memtable, spaces[0]!) : this.#completeOrder(memtable, spaces);
    if (order === null) cursors.push(mergeSpaces(range, (_, children) => children.push(memtable.cursor())));
    else if (order.rowCount > 0) cursors.push(new KeyOrderCursor(order, range.startKey, range.endKey, range.at));
  }

  /** Adds a cursor unless no table can have rows of the range. The caller has pinned the current `view`. */
  openTables(view: TreeView, range: ScanRange, cursors: Cursor[]): void {
    const { newest, cache } = this.#batchesOf(view);
    if (newest < 0) return;
    const fewSpaces = this.#fewSpacesOf(view, range);
    if (fewSpaces !== null) {
      if (fewSpaces.length > 0) cursors.push(mergeTables(view, { ...range, spaces: fewSpaces }));
      return;
    }
    const merge = (): Cursor => mergeTables(view, range);
    const readOnThread = this.#pages?.open(view, range) ?? null;
    // Cached batches lack the older versions that a read at an earlier timestamp may need.
    const isInPast = range.at < newest && !bugPlanted('engine-spans-used-in-the-past');
    if (readOnThread === null && (isInPast || !this.#isWorthBatches(view, range))) cursors.push(merge());
    else {
      const list = isInPast ? new RowBatchList() : this.#setOf(range.spaces).batches;
      const open = readOnThread === null ? () => new VisibleCursor(merge(), NEWEST_VERSIONS) : merge;
      const isBlockCacheFull = this.#blockCache.isFull;
      cursors.push(new RowBatchCursor({ range, cache, list, openTables: open, readOnThread, isBlockCacheFull }));
    }
  }

  /** Drops the batches unless they are of this view. */
  keepOnly(view: TreeView): void {
    if (this.#tables === null || this.#tables.view === view || bugPlanted('engine-spans-outlive-tables')) return;
    this.#tables.cache.close();
    this.#tables = null;
    this.#singleSets.clear();
    for (const set of this.#sets) set.batches = new RowBatchList();
  }

  /** One space needs few seeks, so copying its rows doubles a scan's cost. Only batches that stay cached pay off. */
  #isWorthBatches(view: TreeView, range: ScanRange): boolean {
    const { spaces, firstPage } = range;
    return spaces.length > 1 || (firstPage !== undefined && this.#frequencies.admits(view, range, firstPage));
  }

  /** The spaces whose tables may have the range's index prefix. Null without a prefix, or if many spaces may. */
  #fewSpacesOf(view: TreeView, { spaces, indexPrefix }: ScanRange): number[] | null {
    if (indexPrefix === undefined) return null;
    const { filters } = this.#batchesOf(view);
    const set = this.#setOf(spaces);
    if (!filters.has(set)) filters.set(set, new PrefixFilters(view, spaces));
    return filters.get(set)!.spacesWith(indexPrefix, MAX_SPACES_WITHOUT_BATCHES);
  }

  #batchesOf(view: TreeView): TableBatches {
    this.keepOnly(view);
    const blockCache = this.#blockCache;
    return (this.#tables ??= {
      view,
      filters: new WeakMap(),
      newest: view.levels.flat().reduce((newest, { file }) => Math.max(newest, file.largestRevision), -1),
      cache: new RowCache(
        // Blocks that are too large for the arena need the other half.
        () => Math.min(blockCache.capacityBytes * ROW_CACHE_SHARE, blockCache.lendableBytes / 2),
        (bytes) => blockCache.lend(bytes),
      ),
    });
  }

  /**
   * The memtable's order, or null while it is incomplete. Inserting a row costs about as much as a seek. Scans insert
   * rows only after their seeks have cost as much as inserting all missing rows. If writes far outnumber scans, no
   * order is built. In the worst case, the cost of the seeks doubles.
   */
  #completeOrder(memtable: Memtable, spaces: readonly number[]): KeyOrder | null {
    const { memtables } = this.#setOf(spaces);
    let kept = memtables.get(memtable);
    if (kept === undefined) {
      kept = { order: new KeyOrder(memtable.arena, spaces), credit: 0 };
      memtables.set(memtable, kept);
    }
    const { order } = kept;
    const { rowCount, versionCount } = memtable;
    kept.credit += spaces.length;
    if (kept.credit >= order.backlog(rowCount, versionCount)) kept.credit -= order.catchUp(MAX_CATCH_UP_ROWS);
    return order.backlog(rowCount, versionCount) === 0 || bugPlanted('engine-key-order-lacks-rows') ? order : null;
  }

  #setOf(spaces: readonly number[]): SpaceSet {
    if (spaces.length === 1) {
      if (!this.#singleSets.has(spaces[0]!)) this.#singleSets.set(spaces[0]!, newSet(spaces));
      return this.#singleSets.get(spaces[0]!)!;
    }
    const sets = this.#sets;
    const index = sets.findIndex((set) => areEqual(set.spaces, spaces));
    if (index === 0) return sets[0]!;
    const set = index > 0 ? sets.splice(index, 1)[0]! : newSet(spaces);
    if (sets.unshift(set) > MAX_SPACE_SETS) sets.pop();
    return set;
  }
}

function newSet(spaces: readonly number[]): SpaceSet {
  return { spaces: [...spaces], memtables: new WeakMap(), batches: new RowBatchList() };
}

function mergeTables({ levels }: TreeView, range: ScanRange): Cursor {
  return mergeSpaces(range, (bounds, children) => openTables(levels, bounds, children));
}

function areEqual(a: readonly number[], b: readonly number[]): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}
