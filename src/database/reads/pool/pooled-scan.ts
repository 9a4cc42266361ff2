// A count, an export or a query of many keys would keep the main thread from other requests. So the main
// thread reads only the first keys. It then cuts the rest into morsels, which workers reduce to summaries
// over shared memory, and it gives each summary as one item with a `count`.
//
// Each morsel is read as a new cursor of a NodeScan is: after waiting for intents, from the replicas and
// files of that moment, at the pinned timestamp (rule pieces-show-the-timestamp). So it does not matter who
// reads which keys. Whenever the pool is full, late or failing, the main thread reads the next keys, and
// then tries the pool again. It also reports a damaged table in its usual way.

import { compareBytes } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { partitionOfRange } from '../../../base/placement.ts';
import type { Revision } from '../../../base/times.ts';
import type { PartRange } from '../../../encoding/codec/part-protocol.ts';
import { DiskError } from '../../../ports/disk.ts';
import { NodeScan, type NodeScanOptions } from '../node-scan.ts';
import { passIntents, readableSpaces } from '../replica-checks.ts';
import { giveItem } from '../scan-items.ts';
import type { ItemSource, TakeItem } from '../scan.ts';
import { rangeAfter } from '../user-keys.ts';
import type { Reduction, Summary } from './reductions.ts';
import type { ReduceScanOutput } from './scan-job.ts';
import type { Morsel, MorselJob, ScanPool } from './scan-pool.ts';

/**
 * How long a scan waits for a morsel. Giving up wastes the job, on a machine that is short of
 * processor time already. But another node waits only 2 s for its page, and a query has a timeout.
 */
const WORKER_TIMEOUT_MS = 4000;
const SHORT_WORKER_TIMEOUT_MS = 1000;
/** After a late morsel of a query, the main thread reads this many times more keys than before it. */
const LATE_MORSEL_FACTOR = 8;
/** Counting the keys of one placement key merges no partitions, and is often done before a worker has started. */
const ONE_PARTITION_FACTOR = 8;
/** If values are larger than this, the main thread reads fewer keys before it tries the pool. */
const OWN_BYTES_PER_KEY = 1024;
/** Larger values cost little but their copy, and each morsel would read many of them twice. */
const MAX_MEAN_VALUE_BYTES = 16 << 10;
/** Morsels are sized to fill this part of their output, so that few of them overflow. */
const AIMED_FILL = 0.7;
const MIN_MORSEL_PART = 1 / 64;

export interface PooledScanOptions extends NodeScanOptions {
  /** The range may be given as lines (`ScanOptions.lines`). */
  readonly isLines?: boolean;
  /** Another node waits for this read, in the middle of a long scan. */
  readonly isLaterPage?: boolean;
}

/** Reads the local replicas, with workers if they can help. The caller pins the timestamp. */
export function scanReplicas(pool: ScanPool | undefined, options: PooledScanOptions): NodeScan | PooledScan {
  const { countOnly, keysOnly, reverse, groups } = options.scan;
  if (pool === undefined || reverse || groups !== undefined) return new NodeScan(options);
  if (countOnly) return new PooledScan(pool, options, { kind: 'count' });
  if (options.isLines !== true) return new NodeScan(options);
  return new PooledScan(pool, options, { kind: 'lines', keysOnly, summaryBytes: pool.limits.summaryBytes });
}

function isInOnePartition({ startKey, endKey }: PartRange): boolean {
  return partitionOfRange(startKey, endKey, 1) >= 0;
}

/** Keys that one thread reads in a row. */
interface Tally {
  keys: number;
  bytes: number;
}

export class PooledScan implements ItemSource {
  readonly revision: Revision;
  done = false;
  readonly #pool: ScanPool;
  readonly #options: PooledScanOptions;
  readonly #reduction: Reduction | MorselJob;
  /** What is left to give, unless `#own` reads. */
  #rest: PartRange;
  /** Null while workers read. */
  #own: NodeScan | null = null;
  #tally: Tally = { keys: 0, bytes: 0 };
  /** Under way or finished, in the order of their keys and without gaps. */
  readonly #morsels: Morsel[] = [];
  /** What the first morsel has not given yet; null until it is finished. */
  #finished: { readonly summaries: Summary[]; readonly left: Uint8Array | null } | null = null;
  #morselBytes: number;
  /** How many keys the main thread reads before it tries the pool. */
  #ownKeys: number;
  #isClosed = false;

  constructor(pool: ScanPool, options: PooledScanOptions, reduction: Reduction | MorselJob) {
    this.revision = options.revision;
    this.#pool = pool;
    this.#options = options;
    this.#reduction = reduction;
    this.#rest = options.scan;
    const isCheap = options.scan.countOnly === true && isInOnePartition(options.scan);
    this.#ownKeys = pool.limits.ownKeys * (isCheap ? ONE_PARTITION_FACTOR : 1);
    this.#morselBytes = pool.limits.maxMorselBytes / (options.isLaterPage === true ? 4 : 8);
    if (options.isLaterPage !== true) this.#leavePool();
  }

  /** What is left to read, also after an error. */
  get rest(): PartRange {
    return this.#own?.rest ?? this.#rest;
  }

  async read(limit: number, maxBytes: number, take: TakeItem): Promise<void> {
    if (this.done || this.#isClosed) return;
    if (this.#own === null && this.#finished === null) await this.#awaitMorsel();
    if (this.#own !== null) await this.#readOwn(this.#own, limit, maxBytes, take);
    else if (this.#finished !== null) this.#give(limit, maxBytes, take);
  }

  close(): void {
    this.#isClosed = true;
    this.#own?.close();
    this.#dropMorsels();
  }

  async #readOwn(own: NodeScan, limit: number, maxBytes: number, take: TakeItem): Promise<void> {
    const { keys } = this.#pool;
    const tally = this.#tally;
    const skipsValues = this.#reduction.kind === 'job' && this.#reduction.skipsValues === true;
    await own.read(Math.min(limit, this.#ownKeys - tally.keys), maxBytes, (item) => {
      keys.main++;
      tally.keys++;
      if (!skipsValues) tally.bytes += item.length;
      take(item);
    });
    this.done = own.done;
    const isEnough = tally.keys >= this.#ownKeys || tally.bytes >= this.#ownKeys * OWN_BYTES_PER_KEY;
    if (this.done || !isEnough) return;
    this.#tally = { keys: 0, bytes: 0 };
    if (!suitsWorkers(tally)) return;
    this.#rest = own.rest;
    this.#own = null;
    own.close();
  }

  /** Ends with a finished morsel that has keys, or with the main thread reading, or closed. */
  async #awaitMorsel(): Promise<void> {
    const passing = bugPlanted('scan-piece-ignores-intents') ? null : passIntents(this.#options, this.#rest);
    if (passing !== null) await passing;
    if (this.#isClosed) return;
    this.#beginMorsels();
    const [morsel] = this.#morsels;
    if (morsel === undefined) return this.#leavePool();
    const result = await this.#resultOf(morsel);
    if (this.#isClosed) return;
    if (result instanceof CairnError || result instanceof DiskError) return this.#leavePool();
    if (result instanceof Error) throw result;
    if (result === null) {
      this.#resize(morsel, 0.5);
      if (this.#reduction.kind === 'job') this.#ownKeys *= LATE_MORSEL_FACTOR;
      return this.#leavePool();
    }
    const { summaries, left } = result;
    const last = summaries.at(-1);
    // The main thread has room for any value, and knows the tombstone runs.
    if (last === undefined) return this.#leavePool();
    const used = last.start + last.length;
    this.#resize(
      morsel,
      left !== null ? 0.5 : used === 0 ? 2 : Math.min(2, (AIMED_FILL * morsel.output.length) / used),
    );
    this.#ownKeys = this.#pool.limits.ownKeys;
    this.#tally = { keys: 0, bytes: used };
    this.#finished = { summaries: [...summaries], left };
  }

  #beginMorsels(): void {
    const pool = this.#pool;
    const morsels = this.#morsels;
    const { endKey } = this.#rest;
    // The later page of a count is one morsel. The step of a query continues for some time.
    const wanted = this.#options.isLaterPage === true && this.#reduction.kind !== 'job' ? 1 : pool.morselsAhead;
    while (morsels.length < wanted && pool.hasRoom(morsels.length > 0)) {
      const before = morsels.at(-1);
      if (before !== undefined && this.#isEnd(before.endKey)) return;
      const startKey = before?.endKey ?? this.#rest.startKey;
      const range = { spaces: readableSpaces(this.#options), startKey, endKey, at: this.revision };
      morsels.push(pool.begin(range, this.#morselBytes, this.#reduction));
    }
  }

  /** Null if it takes too long. */
  #resultOf(morsel: Morsel): Promise<ReduceScanOutput | Error | null> {
    const { clock, isLaterPage = false } = this.#options;
    const timeoutMs = isLaterPage || this.#reduction.kind === 'job' ? SHORT_WORKER_TIMEOUT_MS : WORKER_TIMEOUT_MS;
    return new Promise((resolve) => {
      const timer = clock.setTimer(timeoutMs, () => resolve(null));
      void morsel.result.then((result) => {
        timer.cancel();
        resolve(result);
      });
    });
  }

  #resize(morsel: Morsel, factor: number): void {
    const { maxMorselBytes } = this.#pool.limits;
    this.#morselBytes = Math.min(maxMorselBytes, Math.max(MIN_MORSEL_PART * maxMorselBytes, factor * morsel.bytes));
  }

  #give(limit: number, maxBytes: number, take: TakeItem): void {
    const { summaries, left } = this.#finished!;
    const { output, endKey } = this.#morsels[0]!;
    const { revision } = this;
    let items = 0;
    let bytes = 0;
    do {
      const { lastKey, count, start, length, bytes: own } = summaries.shift()!;
      const value = own ?? output.subarray(start, start + length);
      giveItem({ key: lastKey, value, revision, expiresAtMs: 0, contentType: '', count }, take);
      this.#rest = rangeAfter(this.#rest, lastKey);
      this.#pool.keys.worker += count;
      this.#tally.keys += count;
      bytes += length;
    } while (summaries.length > 0 && ++items < limit && bytes + summaries[0]!.length <= maxBytes);
    if (summaries.length === 0) this.#endMorsel(left, endKey);
  }

  #endMorsel(left: Uint8Array | null, endKey: Uint8Array | null): void {
    this.#finished = null;
    this.#morsels.shift()!.release();
    const next = left ?? endKey;
    this.done = this.#isEnd(next);
    if (this.done) return;
    this.#rest = { ...this.#rest, startKey: next! };
    // The morsels ahead do not begin where this one has stopped.
    if (left !== null && !bugPlanted('scan-piece-rest-lost')) this.#dropMorsels();
    if (!suitsWorkers(this.#tally)) this.#leavePool();
  }

  #isEnd(key: Uint8Array | null): boolean {
    const { endKey } = this.#rest;
    return key === null || (endKey !== null && compareBytes(key, endKey) >= 0);
  }

  #leavePool(): void {
    this.#dropMorsels();
    this.#tally = { keys: 0, bytes: 0 };
    this.#own = new NodeScan({ ...this.#options, scan: this.#rest });
  }

  #dropMorsels(): void {
    this.#finished = null;
    for (const morsel of this.#morsels.splice(0)) morsel.release();
  }
}

function suitsWorkers({ keys, bytes }: Tally): boolean {
  return bytes <= keys * MAX_MEAN_VALUE_BYTES;
}
