// A *shared index* has a shorter prefix than the query, so the rows of other keys lie among the wanted rows. No sample
// of the query's keys shows how many they are. So the read itself weighs its work against a scan of the same replicas.
// It gives up once it has cost a part of that scan, unless its remaining rows cost less than the scan, or it advances so
// fast that the whole read does. So a read that stops advancing wastes at most about one scan.

import { CairnError } from '../../../base/errors.ts';
import { spaceOf, USER_DATA } from '../../../storage/lsm/row-key.ts';
import type { Candidates, PlanRead } from '../plan.ts';
import { Sample } from '../planner/sample.ts';
import { startOf } from '../scan-candidates.ts';

/** The query catches this error and scans, so no client sees it. */
export const SCAN_IS_CHEAPER: CairnError = new CairnError('index_refused', 'a scan is cheaper than the index');

/** The unit of these costs is the work for one byte of a value. */
const ROW_COST = 110;
const KEY_COST = 150;
const LOOKUP_COST = 600;
const MISS_COST = 4000;
/** A read that does not advance gives up after it has wasted this share of a scan. */
const MAX_SCAN_SHARE = 0.3;
/** An estimate costs about as much as this many rows, so a shorter read needs none. */
const MIN_ROWS = 256;
const SAMPLED_KEYS = 16;

export class BudgetedCandidates implements Candidates {
  readonly #source: Candidates;
  readonly #read: PlanRead;
  readonly #earlierRows: number;
  #checkAtRows = MIN_ROWS;
  #itemBytes: number | undefined;
  #firstRowsLeft: number | undefined;

  constructor(source: Candidates, read: PlanRead, earlierRows: number) {
    this.#source = source;
    this.#read = read;
    this.#earlierRows = earlierRows;
  }

  get done(): boolean {
    return this.#source.done;
  }

  get position(): Uint8Array {
    return this.#source.position;
  }

  async read(maxKeys: number): Promise<void> {
    const { work } = this.#read;
    if (work.rows >= this.#checkAtRows) {
      const itemBytes = (this.#itemBytes ??= await this.#sampleItemBytes());
      const costPerRow = ROW_COST + (work.lookups * (LOOKUP_COST + itemBytes) + work.misses * MISS_COST) / work.rows;
      const spent = (this.#earlierRows + work.rows) * costPerRow;
      const scan = this.#keysToScan(itemBytes) * (KEY_COST + itemBytes);
      if (spent >= MAX_SCAN_SHARE * scan) {
        const rowsLeft = this.#rowsLeft();
        if (rowsLeft * costPerRow > scan && spent >= this.#progress(rowsLeft) * scan) throw SCAN_IS_CHEAPER;
      }
      this.#firstRowsLeft ??= this.#rowsLeft();
      this.#checkAtRows = work.rows + Math.max(MIN_ROWS, work.rows >> 2);
    }
    await this.#source.read(Math.min(maxKeys, this.#checkAtRows - work.rows));
  }

  close(): void {
    this.#source.close();
  }

  #rowsLeft(): number {
    return this.#source.rowsLeft?.() ?? Infinity;
  }

  /** The share of the read that is done. A read ends before its last row if it fills the page, or seeks over rows. */
  #progress(rowsLeft: number): number {
    const { request, sink } = this.#read;
    const first = this.#firstRowsLeft ?? rowsLeft;
    const passed = rowsLeft < first ? 1 - rowsLeft / first : 0;
    const filled = request.kind === 'query' && this.#source.isInOrder === true ? 1 - sink.room / request.limit : 0;
    return Math.max(passed, filled);
  }

  async #sampleItemBytes(): Promise<number> {
    const sample = new Sample({ ...this.#read, partitions: this.#read.groups.length }, true);
    await sample.countKeys(SAMPLED_KEYS);
    return sample.itemBytes;
  }

  /** A scan in key order reads only the keys between the cursor and the page's bound. */
  #keysToScan(itemBytes: number): number {
    const { engine, groups, range, order, sink } = this.#read;
    const spaces = groups.map(({ replicaId }) => spaceOf(replicaId, USER_DATA));
    const page = {
      startKey: startOf({ ...this.#read, position: range.startKey }),
      endKey: sink.bound?.key ?? range.endKey,
    };
    return engine.estimateRows({ spaces, ...(order.length === 0 ? page : range) }, itemBytes);
  }
}
