import { compareBytes } from '../../base/bytes.ts';
import type { ItemView } from '../../encoding/codec/versions.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Executor } from '../../ports/executor.ts';
import type { TimeSlice } from '../../ports/slice.ts';
import { PooledScan } from '../reads/pool/pooled-scan.ts';
import type { MorselJob, ScanPool } from '../reads/pool/scan-pool.ts';
import { keyAfter } from '../reads/user-keys.ts';
import { mergePartial, type Collector, type Task } from './collector.ts';
import type { QueryJobs } from './morsel-job.ts';
import type { Candidates, PlanRead } from './plan.ts';
import { SizeCollector } from './size-collector.ts';

export interface ScanCandidatesOptions {
  readonly clock: Clock;
  readonly scanPool: ScanPool;
  readonly executor: Executor<QueryJobs>;
}

export interface ScanRead extends PlanRead {
  readonly sink: Collector;
  readonly task: Task;
  /** Another node waits for this step, and it is not the first. */
  readonly isLaterStep: boolean;
}

let scanCount = 0;

/**
 * All keys of the prefix. The main thread offers the first ones. Workers reduce the rest to partial
 * results (reads/pool/), which are merged. The position is the least key that is left.
 */
export class ScanCandidates implements Candidates {
  done: boolean;
  readonly #scan: PooledScan;
  readonly #collector: Collector;
  readonly #slice: TimeSlice;
  /** The page is in the order of keys, so the scan ends when the page is full. */
  readonly #isByKey: boolean;
  /** The results of workers that the last read has brought. */
  readonly #partials: Uint8Array[] = [];
  #offered = 0;

  constructor({ clock, scanPool, executor }: ScanCandidatesOptions, read: ScanRead) {
    const { engine, groups, indexes, revision, gate, slice, sink, task, isLaterStep } = read;
    this.#collector = sink;
    this.#slice = slice;
    this.#isByKey = read.order.length === 0;
    const startKey = startOf(read);
    const { endKey } = read.range;
    this.done = endKey !== null && compareBytes(startKey, endKey) >= 0;
    const scan = { startKey, endKey, reverse: false, keysOnly: false };
    const scanId = ++scanCount;
    const job: MorselJob = {
      kind: 'job',
      skipsValues: sink instanceof SizeCollector,
      run: (morsel, dropped) =>
        executor.run('queryMorsel', { scan: morsel, task, scanId, bound: sink.bound, dropped }, 'query'),
    };
    const options = { engine, clock, groups, indexes, revision, gate, slice, scan };
    this.#scan = new PooledScan(scanPool, { ...options, kind: 'query', isLaterPage: isLaterStep }, job);
  }

  get position(): Uint8Array {
    return this.#scan.rest.startKey;
  }

  async read(maxKeys: number): Promise<void> {
    const collector = this.#collector;
    // Few keys may match. Then the reads grow, and at most half of their keys are read in vain.
    const enough = this.#isByKey ? Math.max(1, collector.room, this.#offered) : maxKeys;
    // Cutting a morsel for a worker takes time too.
    if (this.#slice.isOver) await this.#slice.turn();
    await this.#scan.read(Math.min(maxKeys, enough), Infinity, this.#take);
    while (this.#partials.length > 0) await mergePartial(collector, this.#partials.pop()!, this.#slice);
    this.done = this.#scan.done || (this.#isByKey && this.#isBehindPage());
  }

  close(): void {
    this.#scan.close();
  }

  readonly #take = (item: ItemView): void => {
    if (item.count === undefined) {
      this.#offered++;
      this.#collector.offer(item);
    } else {
      this.#collector.examined += item.count;
      this.#partials.push(item.bytes);
    }
  };

  #isBehindPage(): boolean {
    const { bound } = this.#collector;
    return bound !== null && compareBytes(bound.key, this.position) < 0;
  }
}

/** The key of a cursor may lie outside of the prefix, as a client can make one. */
export function startOf({ range, order, after, position }: PlanRead): Uint8Array {
  const behind = order.length === 0 && after !== null ? keyAfter(after.key) : range.startKey;
  return [behind, position].reduce((a, b) => (compareBytes(a, b) < 0 ? b : a), range.startKey);
}
