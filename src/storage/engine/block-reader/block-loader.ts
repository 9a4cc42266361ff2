// The block reader's thread is the cheapest way to load a block, but it reads one block at a time. Reads through
// `Disk` run concurrently, but the main thread has to decode their blocks. So loads wait in a queue. The thread
// takes them while the files are in the page cache, and `Disk` helps when the thread waits for the device.

import { allocateUnfilled } from '../../../base/allocate-unfilled.ts';
import { CairnError, type CorruptionError } from '../../../base/errors.ts';
import { Fifo } from '../../../base/fifo.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { DiskFile } from '../../../ports/disk.ts';
import { readExactly } from '../../../ports/file-io.ts';
import { MAX_REUSED_BLOCK_BYTES, type ReadKind } from '../../lsm/table/block.ts';
import { addDirectory } from '../../lsm/table/block-directory.ts';
import type { BlockHandle } from '../../lsm/table/format.ts';
import { readBlock, type BlockReceiver, type TableReader } from '../../lsm/table/table-reader.ts';
import type { Extent } from '../cache/block-arena.ts';
import type { BlockCache, WantedBlock } from '../cache/block-cache.ts';
import { packedBytes, type BlockContents } from '../cache/packed-block.ts';
import { asCorruption, shouldReadAgain } from '../damage/read-errors.ts';
import type { BlockReader } from './block-reader.ts';

/** If the thread completes no request for this long, the waiting loads go through `Disk`. */
const STALL_MS = 50;
/** Loads leave some of the thread's slots to the searches of point reads. */
const MAX_THREAD_LOADS = 160;
/** How fast `expectedBytes` follows smaller blocks. */
const SHRINK_WEIGHT = 1 / 32;

/** An open table, with the state of its loads. */
export interface LoadableTable {
  file: DiskFile;
  readonly reader: TableReader;
  /** Loads that have not ended, by block. Concurrent readers of a block share one load. */
  readonly loads: Map<number, Load>;
  /**
   * The memory to reserve for a block, whose decoded size is known only after the read. This is about the size of the
   * largest recent block. The main thread copies a block that does not fit.
   */
  expectedBytes: number;
  isClosed: boolean;
  /** Called before the receivers of the block get the error. */
  readonly onDamage: (block: number, error: CorruptionError) => void;
}

interface Load extends WantedBlock {
  readonly table: LoadableTable;
  readonly handle: BlockHandle;
  readonly receivers: BlockReceiver[];
}

/** Loads blocks into the cache. */
export class BlockLoader {
  readonly #cache: BlockCache;
  readonly #reader: BlockReader | null;
  readonly #clock: Clock;
  /**
   * The seek of a new scan can queue a thousand loads at once. Point reads and running scans need one block after
   * another, and must not wait behind these loads for each block. So the queues are served round robin.
   */
  readonly #queues = { point: new Fifo<Load>(), scan: new Fifo<Load>(), seek: new Fifo<Load>() };
  readonly #rotation = Object.values(this.#queues);
  #nextQueue = 0;
  #threadLoads = 0;
  /** Loads that the thread cannot do. */
  readonly #diskQueue = new Fifo<Load>();
  /** Reads through `Disk` must leave part of libuv's pool free, or a manifest sync would wait behind them. */
  #diskPermits: number;
  #isDispatchDue = false;
  #isWatchingThread = false;
  /** The thread's `answerCount` at its last stall. */
  #stalledAt: number | null = null;

  constructor(cache: BlockCache, reader: BlockReader | null, clock: Clock, concurrentDiskReads: number) {
    this.#cache = cache;
    this.#reader = reader;
    this.#clock = clock;
    this.#diskPermits = concurrentDiskReads;
    if (reader !== null) reader.onSlotsFreed = () => this.#dispatch();
  }

  /** Whether a read through `Disk` could start now, and would probably end sooner than a read by the thread. */
  get prefersDisk(): boolean {
    const reader = this.#reader;
    if (this.#diskPermits === 0) return false;
    if (reader === null || reader.hasEnded) return true;
    return reader.isBusy && (reader.readsFromDevice || reader.answerCount === this.#stalledAt);
  }

  /** `receiver` is null for a readahead. */
  load(table: LoadableTable, index: number, kind: ReadKind, receiver: BlockReceiver | null): void {
    const running = table.loads.get(index);
    if (running !== undefined) {
      if (receiver !== null) running.receivers.push(receiver);
      return;
    }
    const { fileNumber, meta } = table.reader;
    const handle = meta.index.handle(index);
    const load = { fileNumber, index, kind, table, handle, receivers: receiver === null ? [] : [receiver] };
    table.loads.set(index, load);
    if (handle.sizeBytes > MAX_REUSED_BLOCK_BYTES) this.#diskQueue.push(load);
    else this.#queues[receiver?.isSeeking === true ? 'seek' : kind].push(load);
    if (this.#isDispatchDue) return;
    this.#isDispatchDue = true;
    // Dispatching reuses memory of which the caller may still have views (rule blocks-in-use-stay-intact).
    void Promise.resolve().then(() => {
      this.#isDispatchDue = false;
      this.#dispatch();
    });
  }

  #dispatch(): void {
    while (this.#diskQueue.length > 0 && this.#diskPermits > 0) void this.#readFromDisk(this.#diskQueue.shift()!);
    const reader = this.#reader;
    const { point, scan, seek } = this.#queues;
    while (point.length + scan.length + seek.length > 0) {
      if (this.prefersDisk) void this.#readFromDisk(this.#takeNext());
      else if (reader?.hasRoom === true && this.#threadLoads < MAX_THREAD_LOADS)
        this.#readOnThread(reader, this.#takeNext());
      else return this.#watchThread();
    }
  }

  /** At least one queue must have a load. */
  #takeNext(): Load {
    for (;;) {
      const load = this.#rotation[this.#nextQueue]!.shift();
      this.#nextQueue = (this.#nextQueue + 1) % this.#rotation.length;
      if (load !== undefined) return load;
    }
  }

  /** A single read that hangs must not hold up all other loads. */
  #watchThread(): void {
    const reader = this.#reader;
    if (reader === null || reader.hasEnded || this.#isWatchingThread || reader.answerCount === this.#stalledAt) return;
    this.#isWatchingThread = true;
    const { answerCount } = reader;
    this.#clock.setTimer(STALL_MS, () => {
      this.#isWatchingThread = false;
      if (reader.answerCount === answerCount) this.#stalledAt = answerCount;
      this.#dispatch();
    });
  }

  #readOnThread(reader: BlockReader, load: Load): void {
    // The thread would open the file again, and so keep the disk space of a removed table.
    if (load.table.isClosed) return this.#fail(load, cancelledRead());
    const extent = this.#cache.reserve(Math.max(load.table.expectedBytes, load.handle.sizeBytes), load.kind);
    this.#threadLoads++;
    reader.read(load.table.reader, load.handle, extent, (contents, isInExtent) => {
      this.#threadLoads--;
      if (extent !== null && !isInExtent) this.#cache.release(extent);
      // The read through `Disk` reports what is wrong.
      if (contents === null) this.#diskQueue.push(load);
      else this.#complete(load, contents, isInExtent ? extent : null);
    });
  }

  async #readFromDisk(load: Load): Promise<void> {
    const { table, handle } = load;
    this.#diskPermits--;
    try {
      const block = readBlock(table.reader.meta, handle, await readFileRange(table.file, handle));
      addDirectory(block);
      this.#complete(load, block, null);
    } catch (error) {
      const corruption = asCorruption(error, table.file.path);
      if (corruption !== null && !table.isClosed) table.onDamage(load.index, corruption);
      this.#fail(load, table.isClosed ? cancelledRead() : (corruption ?? error));
    }
    this.#diskPermits++;
    this.#dispatch();
  }

  #complete(load: Load, contents: BlockContents, filled: Extent | null): void {
    const { table, index } = load;
    const bytes = packedBytes(contents);
    // An outlier, such as the block of a large value, raises the expectation only a little.
    if (bytes > table.expectedBytes) table.expectedBytes = Math.min(bytes, 2 * table.expectedBytes || bytes);
    else table.expectedBytes -= Math.ceil((table.expectedBytes - bytes) * SHRINK_WEIGHT);
    table.loads.delete(index);
    const block = this.#cache.add(load, contents, filled);
    for (const receiver of load.receivers) receiver.blockLoaded(index, block);
  }

  #fail({ table, index, receivers }: Load, error: unknown): void {
    table.loads.delete(index);
    for (const receiver of receivers) receiver.loadFailed(error);
  }
}

function cancelledRead(): CairnError {
  return new CairnError('unavailable', 'the read was cancelled, because its table file was closed');
}

export async function readFileRange(file: DiskFile, range: BlockHandle): Promise<Uint8Array> {
  const bytes = allocateUnfilled(range.sizeBytes);
  for (let attempt = 1; ; attempt++) {
    try {
      await readExactly(file, bytes, range.offset);
      return bytes;
    } catch (error) {
      if (!shouldReadAgain(error, attempt)) throw error;
    }
  }
}
