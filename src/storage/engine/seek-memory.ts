// A scan merges its partitions, so its first seek loads a block of each. With values of 1 MiB that is 64 MiB, however
// few items the scan returns. So a scan estimates these blocks from the tables' indexes, and waits until they fit into
// a limit. The limit is separate from the node's memory budget, because a waiting scan may hold a share of that budget.
//
// Concurrent loads of a block share their memory. So scans that wait for the same seek are admitted together.

import type { Clock } from '../../ports/clock.js';
import { MemoryBudget, type MemoryShare } from '../../ports/memory-budget.js';
import { LATEST, makeRowKey, writeSpace } from '../lsm/row-key.js';
import { RangePrefix } from '../lsm/table/key-prefixes.js';
import { firstBehind, mayHaveRows, type ScanRange } from './range-cursors.js';
import type { OpenTable } from './tree/table-store.js';
import type { TreeView } from './tree/version-set.js';

/** Tables with smaller blocks on average are not counted. */
const LARGE_BLOCK_BYTES = 32 << 10;
/** A seek often reads the block before its target too, which takes memory until the next garbage collection. */
const BLOCKS_PER_SEEK = 2;
/** Smaller seeks never wait. */
const MIN_SEEK_BYTES = 4 << 20;

/** The tables of a run are sorted, and do not overlap. */
type Runs = readonly (readonly OpenTable[])[];
type SeekRange = Pick<ScanRange, 'spaces' | 'startKey' | 'endKey'>;

export interface SeekReservation {
  /** Null if there is no need to wait. Rejects with `overloaded`. */
  readonly granted: Promise<void> | null;
  /** Call it once, after the wait has ended in either way. */
  release(): void;
}

class SharedReservation implements SeekReservation {
  granted: Promise<void> | null = null;
  holders = 1;
  readonly share: MemoryShare;

  constructor(share: MemoryShare) {
    this.share = share;
  }

  release(): void {
    if (--this.holders === 0) this.share.release();
  }
}

export class SeekMemory {
  readonly #budget: MemoryBudget;
  readonly #versions: { readonly current: TreeView };
  readonly #largeRuns = new WeakMap<TreeView, Runs>();
  readonly #waiting = new Map<string, SharedReservation>();

  constructor(versions: { readonly current: TreeView }, maxBytes: number, clock: Clock) {
    this.#versions = versions;
    this.#budget = new MemoryBudget(maxBytes, clock);
  }

  /** False if no seek needs a reservation. */
  get hasLargeBlocks(): boolean {
    return this.#runs().length > 0;
  }

  /** Returns null for a small seek. The holder of a reservation must not wait for a client or a lock. */
  reserve(range: SeekRange, isReverse: boolean, maxWaitMs: number): SeekReservation | null {
    const bytes = seekBytes(this.#runs(), range, isReverse);
    if (bytes < MIN_SEEK_BYTES) return null;
    const name = [maxWaitMs, isReverse, range.spaces, isReverse ? range.endKey : range.startKey].join(' ');
    const same = this.#waiting.get(name);
    if (same !== undefined) {
      same.holders++;
      return same;
    }
    const reservation = new SharedReservation(this.#budget.share('response'));
    const growing = reservation.share.grow(bytes, { maxWaitMs });
    if (growing === null) return reservation;
    this.#waiting.set(name, reservation);
    reservation.granted = growing.finally(() => this.#waiting.delete(name));
    return reservation;
  }

  #runs(): Runs {
    const view = this.#versions.current;
    let runs = this.#largeRuns.get(view);
    if (runs === undefined) {
      const [levelZero = [], ...deeper] = view.levels.map((tables) => tables.filter(hasLargeBlocks));
      runs = [...levelZero.map((table) => [table]), ...deeper.filter((tables) => tables.length > 0)];
      this.#largeRuns.set(view, runs);
    }
    return runs;
  }
}

function hasLargeBlocks({ reader: { meta } }: OpenTable): boolean {
  // A lost table has no data.
  return meta.index.dataBytes > 0 && meta.properties.rawBytes >= meta.index.count * LARGE_BLOCK_BYTES;
}

function seekBytes(runs: Runs, { spaces, startKey, endKey }: SeekRange, isReverse: boolean): number {
  const lower = makeRowKey(0, startKey);
  const upper = makeRowKey(0, endKey ?? new Uint8Array(0));
  const bounds = { lower, upper, prefix: RangePrefix.of(startKey, endKey) };
  const target = isReverse ? upper : lower;
  let bytes = 0;
  for (const space of spaces) {
    writeSpace(lower, 0, space);
    writeSpace(upper, 0, endKey === null ? space + 1 : space);
    for (const run of runs) {
      const at = firstBehind(run, target);
      const table = [run[at], run[at - 1]].find((each) => each !== undefined && mayHaveRows(each, bounds));
      if (table !== undefined) bytes += bytesAround(table, target);
    }
  }
  return bytes;
}

/** The index has only the stored sizes, so this assumes that all blocks of the table are equally compressed. */
function bytesAround({ reader: { meta } }: OpenTable, target: Uint8Array): number {
  const { index, properties } = meta;
  const { offsets } = index.arrays;
  const first = Math.max(0, index.find(target, 0, target.length, LATEST));
  const storedBytes = offsets[Math.min(index.count, first + BLOCKS_PER_SEEK)]! - offsets[first]!;
  return Math.ceil((storedBytes * properties.rawBytes) / index.dataBytes);
}
