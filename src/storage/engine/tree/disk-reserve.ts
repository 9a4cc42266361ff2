// Freeing space in an LSM tree takes space: a delete is a write, and a compaction writes before it removes. So a node
// counts as full while it still has a reserve. It then rejects the writes that add data, and leaves the reserve to
// deletes and to the purge (rule full-disks-can-be-emptied).

import { totalBytes } from '../../lsm/version/table-file.js';
import type { Retry } from '../retry.js';
import type { VersionSet } from './version-set.js';

/** On a small disk, the reserve is at most this share of the space that the node can use. */
const MAX_SHARE = 1 / 3;
const CHECK_MS = 1000;

export interface DiskReserveContext {
  readonly versions: VersionSet;
  readonly retry: Retry;
  readonly reserveBytes: number;
  readonly freeBytes: () => Promise<number>;
  /** The space that the write-ahead log and the ballast give back when tables need it. */
  readonly releasableBytes: () => number;
  /** The memtables that are waiting for their flush. */
  readonly frozenBytes: () => number;
  readonly isMerging: () => boolean;
}

export class DiskReserve {
  /** Less than the reserve is free. It changes at flushes and compactions, and is checked each second while true. */
  isReached = false;
  readonly #context: DiskReserveContext;
  /** The size that the tables could reach. Only other programs change it, so a flush needs no new measurement. */
  #capacityBytes = Infinity;
  #isWatching = false;

  constructor(context: DiskReserveContext) {
    this.#context = context;
  }

  /** The space that is left for new tables, including the reserve. */
  get roomBytes(): number {
    return this.#capacityBytes - this.#tableBytes - this.#context.frozenBytes();
  }

  get #tableBytes(): number {
    return totalBytes(this.#context.versions.current.version.levels.flat());
  }

  measured(freeBytes: number): void {
    const { versions, releasableBytes, frozenBytes, isMerging } = this.#context;
    const leastBytes = freeBytes + versions.heldBytes + releasableBytes();
    // The files of a running flush or compaction are neither free space nor tables, and must not count as lost.
    const mostBytes = isMerging() || versions.isRemoving ? Infinity : leastBytes + frozenBytes();
    this.#capacityBytes = Math.max(leastBytes, Math.min(this.#capacityBytes, mostBytes));
    this.update();
  }

  /** Call it when a flush has added a table. */
  update(): void {
    this.isReached = this.roomBytes < Math.min(this.#context.reserveBytes, MAX_SHARE * this.#capacityBytes);
    if (this.isReached && !this.#isWatching) void this.#watch();
  }

  async #watch(): Promise<void> {
    const { retry, freeBytes } = this.#context;
    this.#isWatching = true;
    while (this.isReached) {
      await retry.sleep(CHECK_MS);
      if (retry.closing) return;
      this.measured(await freeBytes());
    }
    this.#isWatching = false;
  }
}
