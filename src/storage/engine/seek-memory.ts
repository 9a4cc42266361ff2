// A scan merges its partitions, so its cursor holds a block of each. With values of 1 MiB that is 64 MiB, however few
// items the scan returns. So a scan estimates these blocks from the tables' indexes, waits until they fit into a limit,
// and holds that reservation until it closes its cursor (rule cursors-are-budgeted). The limit is separate from the
// node's memory budget, because a waiting scan may hold a share of that budget.
//
// Concurrent loads of a block share their memory. So scans that wait for the same seek are admitted together.

import type { Clock } from '../../ports/clock.ts';
import { MemoryBudget, type MemoryShare } from '../../ports/memory-budget.ts';
import { LATEST, makeRowKey, writeSpace } from '../lsm/row-key.ts';
import { RangePrefix } from '../lsm/table/key-prefixes.ts';
import type { TableMeta } from '../lsm/table/table-meta.ts';
import { firstAtOrAfter, mayHaveRows, type ScanRange } from './range-cursors.ts';
import type { OpenTable } from './tree/table-store.ts';
import type { TreeView } from './tree/version-set.ts';

/** Smaller values make blocks that are not counted. */
export const LARGE_BLOCK_BYTES: number = 16 << 10;
/** A seek often reads the block before its target too, which takes memory until the next garbage collection. */
const BLOCKS_PER_SEEK = 2;
/** Smaller seeks never wait. */
const MIN_SEEK_BYTES = 1 << 20;
/** Keys are hashed to partitions. If this many partitions have no large block at a key, the others are not examined. */
const SAMPLED_SPACES = 16;
/** The cursors of queries stay open and drift apart, so only a few may share a reservation. */
const MAX_SHARING_QUERIES = 4;
/** The limit of queries, as a share of the limit of ranges and exports. */
const QUERY_SHARE = 1 / 2;

/** The tables of a run are sorted, and do not overlap. */
type Runs = readonly (readonly OpenTable[])[];
export type SeekRange = Pick<ScanRange, 'spaces' | 'startKey' | 'endKey'> & { readonly reverse: boolean };

/**
 * A scan of `pages` pauses while its client reads. A `query` waits for no client, but may read for minutes. Each kind
 * has its own limit, so that a page never waits for a query.
 */
export type ScanKind = 'pages' | 'query';

export interface SeekLimits {
  readonly maxBytes: number;
  readonly largeBlockBytes: number;
  readonly minSeekBytes: number;
}

export function seekLimits(cacheBytes: number): SeekLimits {
  const maxBytes = Math.max(cacheBytes, MIN_SEEK_BYTES);
  return { maxBytes, largeBlockBytes: LARGE_BLOCK_BYTES, minSeekBytes: MIN_SEEK_BYTES };
}

export class SeekReservation {
  /** Null if there is no need to wait. Rejects with `overloaded`. */
  readonly granted: Promise<void> | null;
  holders = 1;
  readonly #budget: MemoryBudget;
  readonly #share: MemoryShare;
  readonly #pausedBytes: number;

  constructor(budget: MemoryBudget, seekBytes: number, maxWaitMs: number) {
    this.#budget = budget;
    this.#share = budget.share('response');
    // One cursor of any size may pause. Otherwise a lone export would repeat its seek for each page.
    this.#pausedBytes = Math.ceil(Math.min(seekBytes / BLOCKS_PER_SEEK, budget.maxBytes / 2));
    this.granted = this.#share.grow(seekBytes, { maxWaitMs });
  }

  get hasWaiters(): boolean {
    return this.#budget.isScarce;
  }

  /**
   * Returns false if the cursor must be closed before its scan waits for a client. A paused cursor never has the
   * budget's overdraft, so a waiting scan is admitted whatever the clients of other scans do.
   */
  tryPause(): boolean {
    if (this.holders > 1) return false;
    this.#share.resize(this.#pausedBytes);
    return !this.#share.hasOverdraft;
  }

  /** Each holder calls it once, after the wait has ended in either way. */
  release(): void {
    if (--this.holders === 0) this.#share.release();
  }
}

export class SeekMemory {
  readonly budgets: Readonly<Record<ScanKind, MemoryBudget>>;
  readonly #limits: SeekLimits;
  readonly #versions: { readonly current: TreeView };
  readonly #largeRuns = new WeakMap<TreeView, Runs>();
  readonly #waiting = new Map<string, SeekReservation>();

  constructor(versions: { readonly current: TreeView }, limits: SeekLimits, clock: Clock) {
    const { maxBytes } = limits;
    this.#limits = limits;
    this.#versions = versions;
    this.budgets = {
      pages: new MemoryBudget(maxBytes, clock),
      query: new MemoryBudget(QUERY_SHARE * maxBytes, clock),
    };
  }

  /** False if no seek needs a reservation. */
  get hasLargeBlocks(): boolean {
    return this.#runs().length > 0;
  }

  needsReservation(range: SeekRange): boolean {
    return seekBytes(this.#runs(), range, this.#limits) > 0;
  }

  /** Returns null for a small seek. The holder must not wait for an intent, nor for a client without `tryPause`. */
  reserve(range: SeekRange, kind: ScanKind, maxWaitMs: number): SeekReservation | null {
    const bytes = seekBytes(this.#runs(), range, this.#limits);
    if (bytes === 0) return null;
    const name = [kind, maxWaitMs, range.reverse, range.spaces, range.reverse ? range.endKey : range.startKey].join(
      ' ',
    );
    const same = this.#waiting.get(name);
    if (same !== undefined && (kind === 'pages' || same.holders < MAX_SHARING_QUERIES)) {
      same.holders++;
      return same;
    }
    const reservation = new SeekReservation(this.budgets[kind], bytes, maxWaitMs);
    if (reservation.granted === null) return reservation;
    this.#waiting.set(name, reservation);
    const forget = (): boolean => this.#waiting.get(name) === reservation && this.#waiting.delete(name);
    reservation.granted.then(forget, forget);
    return reservation;
  }

  #runs(): Runs {
    const view = this.#versions.current;
    let runs = this.#largeRuns.get(view);
    if (runs === undefined) {
      const isLarge = (table: OpenTable): boolean => typicalBlockBytes(table) >= this.#limits.largeBlockBytes;
      const [levelZero = [], ...deeper] = view.levels.map((tables) => tables.filter(isLarge));
      runs = [...levelZero.map((table) => [table]), ...deeper.filter((tables) => tables.length > 0)];
      this.#largeRuns.set(view, runs);
    }
    return runs;
  }
}

const typicalSizes = new WeakMap<TableMeta, number>();

/** Weights each block by its size, because the small values of a table would hide its large values in a plain mean. */
function typicalBlockBytes({ reader: { meta } }: OpenTable): number {
  const known = typicalSizes.get(meta);
  if (known !== undefined) return known;
  const { count, dataBytes, arrays } = meta.index;
  let squares = 0;
  for (let i = 0; i < count; i++) squares += (arrays.offsets[i + 1]! - arrays.offsets[i]!) ** 2;
  // A lost table has no data.
  const bytes = dataBytes === 0 ? 0 : rawBytesOf(meta, squares / dataBytes);
  typicalSizes.set(meta, bytes);
  return bytes;
}

/** Returns 0 for a small seek. */
function seekBytes(runs: Runs, { spaces, startKey, endKey, reverse }: SeekRange, limits: SeekLimits): number {
  const lower = makeRowKey(0, startKey);
  const upper = makeRowKey(0, endKey ?? new Uint8Array(0));
  const bounds = { lower, upper, prefix: RangePrefix.of(startKey, endKey) };
  const target = reverse ? upper : lower;
  let bytes = 0;
  for (const [i, space] of spaces.entries()) {
    if (i === SAMPLED_SPACES && bytes === 0) break;
    writeSpace(lower, 0, space);
    writeSpace(upper, 0, endKey === null ? space + 1 : space);
    for (const run of runs) {
      const at = firstAtOrAfter(run, target);
      const table = [run[at], run[at - 1]].find((each) => each !== undefined && mayHaveRows(each, bounds));
      const blockBytes = table === undefined ? 0 : bytesAround(table, target);
      if (blockBytes >= limits.largeBlockBytes) bytes += blockBytes;
    }
  }
  return bytes < limits.minSeekBytes ? 0 : bytes;
}

function bytesAround({ reader: { meta } }: OpenTable, target: Uint8Array): number {
  const { index } = meta;
  const { offsets } = index.arrays;
  const first = Math.max(0, index.find(target, 0, target.length, LATEST));
  return rawBytesOf(meta, offsets[Math.min(index.count, first + BLOCKS_PER_SEEK)]! - offsets[first]!);
}

/** The index has only the stored sizes, so this assumes that all blocks of the table are equally compressed. */
function rawBytesOf({ index, properties }: TableMeta, storedBytes: number): number {
  return Math.ceil((storedBytes * properties.rawBytes) / index.dataBytes);
}
