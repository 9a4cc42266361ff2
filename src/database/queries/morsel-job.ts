import type { ClockSteps } from '../../base/clock-steps.ts';
import { compareBytes, copyBytes } from '../../base/bytes.ts';
import type { SharedScan } from '../../storage/engine/shared-scan.ts';
import type { Cursor } from '../../storage/lsm/cursor.ts';
import { KeyBuffer } from '../../storage/lsm/key-buffer.ts';
import type { SyncDisk } from '../../ports/disk.ts';
import { CursorItem } from '../reads/record-view.ts';
import type { Reducer, Summary } from '../reads/pool/reductions.ts';
import { reduceMorsel, type ReduceScanOutput } from '../reads/pool/scan-job.ts';
import { yieldCoreIfDue } from '../reads/pool/yield-core.ts';
import { collectorOf, GroupCollector, type Collector, type Task } from './collector.ts';
import type { Rank } from './rank.ts';

export interface QueryMorselInput {
  readonly scan: SharedScan;
  readonly task: Task;
  /** Equal for the morsels of one scan. */
  readonly scanId: number;
  /** The bound of the page when the morsel began. */
  readonly bound: Rank | null;
  /** A cancellation flag in shared memory. Any value other than 0 means that the result is no longer needed. */
  readonly dropped: Int32Array;
}

/** What a worker does for a query or an aggregate. */
export type QueryJobs = { queryMorsel: { input: QueryMorselInput; output: ReduceScanOutput } };

/** The collector of this thread's last morsel, if that was part of an aggregate. */
let spare: { readonly scanId: number; readonly collector: GroupCollector } | null = null;

/** Reduces a morsel of a scan to one partial result. */
export function queryMorsel(disk: SyncDisk, input: QueryMorselInput): ReduceScanOutput {
  const { scan, task, scanId, bound, dropped } = input;
  if (dropped[0] !== 0) return { summaries: [], left: null };
  const collector = spare?.scanId === scanId ? spare.collector : collectorOf(task, bound);
  // A collector that has thrown must not be used again.
  spare = null;
  collector.examined = 0;
  const output = reduceMorsel(disk, scan, new MorselCollector(collector, input));
  if (collector instanceof GroupCollector) spare = { scanId, collector };
  return output;
}

/** A collector takes candidates in any order, so the partitions need no merge. */
class MorselCollector implements Reducer {
  readonly needsOrder = false;
  readonly #collector: Collector;
  readonly #isByKey: boolean;
  readonly #dropped: Int32Array;
  readonly #clockSteps: ClockSteps;
  readonly #item = new CursorItem();
  readonly #last = new KeyBuffer();
  #lastKey: Uint8Array = new Uint8Array(0);

  constructor(collector: Collector, { scan, task, dropped }: QueryMorselInput) {
    this.#collector = collector;
    this.#isByKey = task.plan.order.length === 0;
    this.#dropped = dropped;
    this.#clockSteps = scan.clockSteps;
  }

  take(cursor: Cursor): void {
    const item = this.#item;
    for (; cursor.valid && Atomics.load(this.#dropped, 0) === 0; cursor.next()) {
      item.show(cursor, false, this.#clockSteps);
      this.#last.keep(item);
      yieldCoreIfDue(item.length);
      if (!this.#collector.offer(item) && this.#isByKey) break;
    }
    if (compareBytes(this.#last.view(), this.#lastKey) > 0) this.#lastKey = copyBytes(this.#last.view());
  }

  finish(): Summary[] {
    if (this.#lastKey.length === 0) return [];
    const collector = this.#collector;
    return [{ lastKey: this.#lastKey, count: collector.examined, start: 0, length: 0, bytes: collector.partial() }];
  }
}
