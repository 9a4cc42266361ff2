// A range of 100 keys needs about a hundred blocks, because its keys are spread over all partitions. If these blocks
// are not cached, loading them one by one costs several times more in queues, cache entries and cursors than reading
// them. So a thread reads and merges the whole *page* of such a range as one job, past the cache.
//
// Pages are only a faster way to the same rows (rule pages-equal-cursors). Any page may be *declined*, and the scan
// continues with cursors. Damage, slow devices and failed threads therefore need no handling of their own here.

import { detour } from '../../../base/failpoints.ts';
import type { Logger } from '../../../base/logger.ts';
import type { BlockCache } from '../cache/block-cache.ts';
import { RowBatch, SPARE_ROWS } from '../key-order/row-batch.ts';
import type { ReadRowBatch } from '../key-order/row-batch-cursor.ts';
import type { ScanRange } from '../range-cursors.ts';
import type { TreeView } from '../tree/version-set.ts';
import type { PageRequest } from './page-protocol.ts';
import { PageThread, type PageThreadOptions } from './page-thread.ts';
import { RangeFrequencies } from './range-frequencies.ts';

/** Each page seeks in all partitions again. A longer scan continues with cursors, which seek once and read ahead. */
const MAX_PAGES = 3;
const PAGE_GROWTH = 4;
/** For each thread. Further pages are declined. */
const MAX_QUEUED_PAGES = 256;
/** Another thread starts when each thread has this many pages. */
const BUSY_PAGES = 2;
/** Each declined page in a row doubles the number of scans that do not ask for a page, up to this number. */
const MAX_SKIPPED_SCANS = 63;
/** After a thread has failed, no thread starts for this long. */
const RESTART_DELAY_MS = 10_000;
/**
 * Shared memory is freed only after each thread has collected its references, and V8 does not count that memory when it
 * schedules a collection. So a thread is replaced when it may hold this many bytes of obsolete tables.
 */
const MAX_FORGOTTEN_BYTES = 32 * 1024 * 1024;

export interface PagePoolOptions extends PageThreadOptions {
  readonly cache: Pick<BlockCache, 'capacityBytes' | 'misses'>;
  readonly logger: Logger;
}

/** Decides which scans read pages, and spreads the pages over threads, which start on demand. */
export class PagePool {
  readonly #options: PagePoolOptions;
  readonly #frequencies: RangeFrequencies;
  readonly #threads = new Set<PageThread>();
  #nextStartMs = -Infinity;
  #isClosed = false;
  #backoffScans = 0;
  #scansToSkip = 0;

  constructor(options: PagePoolOptions) {
    this.#options = options;
    this.#frequencies = new RangeFrequencies(options.cache.capacityBytes);
  }

  /** Reads one scan's pages from the pinned `view`. Null if the range should be read through the block cache. */
  open(view: TreeView, range: ScanRange): ReadRowBatch | null {
    const { spaces, at, firstPage } = range;
    if (firstPage === undefined) return null;
    if (this.#frequencies.admits(view, range, firstPage) && !detour('engine-range-as-page')) return null;
    if (this.#scansToSkip > 0) {
      this.#scansToSkip--;
      return null;
    }
    // The size bounds the memory that a slow reader holds. Twice the caller's limit leaves room for spare rows.
    const fullBytes = 2 * (firstPage.maxBytes ?? Infinity);
    let pages = 0;
    return ({ startKey, endKey, isForward }) => {
      if (pages === MAX_PAGES) return Promise.resolve(null);
      const rows = (firstPage.rows + SPARE_ROWS) * PAGE_GROWTH ** pages++;
      return this.#read(view, { spaces, startKey, endKey, at, isForward, rows, fullBytes });
    };
  }

  /** Makes the threads close a file, so that its disk space can be freed. */
  forget(fileNumber: number): void {
    for (const thread of this.#threads) {
      thread.forget(fileNumber);
      if (thread.forgottenBytes > MAX_FORGOTTEN_BYTES) void thread.stop();
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#threads].map((thread) => thread.stop()));
  }

  async #read(view: TreeView, request: PageRequest): Promise<RowBatch | null> {
    const page = (await this.#chooseThread()?.read(view, request)) ?? null;
    this.#options.cache.misses += page?.blocksRead ?? 0;
    this.#scansToSkip = page === null ? this.#backoffScans : 0;
    this.#backoffScans = page === null ? Math.min(MAX_SKIPPED_SCANS, 2 * this.#backoffScans + 1) : 0;
    return page === null ? null : new RowBatch(request, page);
  }

  #chooseThread(): PageThread | null {
    let best: PageThread | null = null;
    for (const thread of this.#threads) {
      if (thread.queuedPages < (best?.queuedPages ?? MAX_QUEUED_PAGES)) best = thread;
    }
    return best !== null && best.queuedPages < BUSY_PAGES ? best : (this.#startThread() ?? best);
  }

  #startThread(): PageThread | null {
    const { maxThreads, clock } = this.#options;
    if (this.#isClosed || this.#threads.size >= maxThreads || clock.monotonicMs() < this.#nextStartMs) return null;
    try {
      const thread: PageThread = new PageThread(this.#options, (error) => {
        this.#threads.delete(thread);
        if (error !== null) this.#threadFailed(error);
      });
      this.#threads.add(thread);
      return thread;
    } catch (error) {
      this.#threadFailed(error);
      return null;
    }
  }

  #threadFailed(error: unknown): void {
    const { clock, logger } = this.#options;
    this.#nextStartMs = clock.monotonicMs() + RESTART_DELAY_MS;
    logger.warn(
      { error: String(error) },
      'a thread that reads ranges has failed; ranges may be slower until it is restarted',
    );
  }
}
