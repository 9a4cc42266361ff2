// Freeing space in an LSM tree takes space: a delete is a write, and a compaction writes before it removes. So a node
// counts as full while it still has a *reserve*. It then rejects the writes that add data, and leaves the reserve to
// deletes and to the purge (rule full-disks-can-be-emptied).
//
// This class measures the disk for the whole node, and decides which space is given up when a write finds none:
// 1. the spare segments of the write-ahead log, and the segments that a flush releases;
// 2. the ballast (ballast.ts);
// 3. the ballast's start piece, but only for the manifest or for a start.
// While the disk is *exhausted*, with not a byte free, freed blocks may never come back. Files are then reused instead.

import { errorMessage } from '../../base/error-message.ts';
import type { Logger } from '../../base/logger.ts';
import { DiskError, isOutOfSpace, type Disk } from '../../ports/disk.ts';
import type { Ballast } from './ballast.ts';

/** On a small disk, the reserve is at most this share of the space that the node can use. */
const MAX_SHARE = 1 / 3;
/**
 * History is held for consumers only while this multiple of the reserve is left. The second reserve gives compactions
 * the time to drop that history before the node counts as full.
 */
export const MIN_RESERVES_FOR_HOLDS = 2;
const CHECK_MS = 1000;
/** Free space is low below this multiple of the ballast's size. A disk with more space gets only the start piece. */
const LOW_SPACE_FACTOR = 32;
const AMPLE_SPACE_FACTOR = 2 * LOW_SPACE_FACTOR;

export interface DiskSpaceOptions {
  readonly disk: Disk;
  /** The folder of the tables. */
  readonly directory: string;
  readonly logger?: Logger;
  /** Default: no reserve. */
  readonly reserveBytes?: number;
  readonly ballast?: Ballast;
}

/** How the LSM tree uses the disk. */
export interface TreeUsage {
  readonly versions: {
    readonly tableBytes: number;
    readonly heldBytes: number;
    readonly isRemoving: boolean;
    readonly waitsForSpace: boolean;
    preallocateManifest(bytes: number): void;
  };
  readonly retry: { readonly needsSpace: boolean; readonly closing: boolean; sleep(ms: number): Promise<void> };
  /** The memtables that are waiting for their flush. */
  readonly frozenBytes: () => number;
  readonly isMerging: () => boolean;
}

/** How the write-ahead log uses the disk. */
export interface LogUsage {
  /** `heldBytes` omits the files that are being made or removed. Tables can get all of it but the current segment. */
  readonly usage: { readonly heldBytes: number; readonly currentBytes: number; readonly isChanging: boolean };
  readonly isDiskFull: boolean;
  readonly isStalled: boolean;
  giveSpaceBack(): Promise<boolean>;
}

export class DiskSpace {
  /** The engine and the log enter themselves when they open. */
  tree: TreeUsage | null = null;
  log: LogUsage | null = null;
  readonly #options: DiskSpaceOptions;
  /** The space for tables and log. Only other programs change it, so a flush needs no new measurement. */
  #capacityBytes = Infinity;
  #wasExhausted = false;
  #isInReserve = false;
  #isWatching = false;
  #reviewing: Promise<unknown> | null = null;
  #isClosed = false;

  constructor(options: DiskSpaceOptions) {
    this.#options = options;
  }

  // --- The measure.

  /** Resolves with `fallback` if the disk does not tell. The log may be on another disk than the tables. */
  freeBytes(fallback = 0, directory = this.#options.directory): Promise<number> {
    return this.#options.disk.freeBytes(directory).catch(() => fallback);
  }

  /** Blocks, so it is only for the start. */
  freeBytesSync(directory: string): number {
    return this.#options.disk.blocking.freeBytes(directory);
  }

  /** Like `freeBytes`, and updates `roomBytes` and `isInReserve`. */
  async measure(): Promise<number> {
    const freeBytes = await this.freeBytes(Infinity);
    // A failed measurement must not look like a full disk, which ends the retention holds.
    if (freeBytes === Infinity) return 0;
    if (this.tree === null) return freeBytes;
    const { versions, frozenBytes, isMerging } = this.tree;
    const log = this.log?.usage;
    const leastBytes = freeBytes + versions.heldBytes + (log?.heldBytes ?? 0) + this.ballastBytes;
    // Files that are being written or removed are neither free nor held, and must not count as lost.
    const mostBytes =
      isMerging() || versions.isRemoving || log?.isChanging === true ? Infinity : leastBytes + frozenBytes();
    this.#capacityBytes = Math.max(leastBytes, Math.min(this.#capacityBytes, mostBytes));
    this.#wasExhausted = freeBytes === 0;
    this.update();
    return freeBytes;
  }

  /** Call it when a flush has added a table. */
  update(): void {
    this.#isInReserve = this.surplusBytes < 0 || (this.#wasExhausted && this.#isBallastNeededForDeletes);
    if (this.#isInReserve && !this.#isWatching) void this.#watch(this.tree!);
  }

  get ballastBytes(): number {
    return this.#options.ballast?.bytes ?? 0;
  }

  /** Less than the reserve is free. It changes at flushes and compactions, and is checked each second while true. */
  get isInReserve(): boolean {
    return this.#isInReserve;
  }

  /** The space that is left for new tables, including the reserve. */
  get roomBytes(): number {
    return this.tree === null
      ? Infinity
      : this.#maxTableBytes - this.tree.versions.tableBytes - this.tree.frozenBytes();
  }

  /** The room beyond the reserve. */
  get surplusBytes(): number {
    return this.roomBytes - this.#reserveBytes;
  }

  /** The room beyond this multiple of the reserve. A node that counts as full has no room. */
  roomBeyond(reserves: number): number {
    return (this.#isInReserve ? 0 : this.roomBytes) - reserves * Math.max(0, this.#reserveBytes);
  }

  /** Shrinks a safety margin to fit a small disk, in the same way as the reserve. */
  fitMargin(bytes: number): number {
    return Math.min(bytes, MAX_SHARE * this.#maxTableBytes);
  }

  get #reserveBytes(): number {
    return this.fitMargin(this.#options.reserveBytes ?? -Infinity);
  }

  get #maxTableBytes(): number {
    return this.#capacityBytes - (this.log?.usage.currentBytes ?? 0);
  }

  /** True while a write of the tree or of the log is short of space. Nothing may be preallocated then. */
  get isNeeded(): boolean {
    return this.tree?.retry.needsSpace === true || this.log?.isStalled === true;
  }

  /** New data may use only the files that deletes have added to the ballast, unless little is left to delete. */
  get #isBallastNeededForDeletes(): boolean {
    const { ballast } = this.#options;
    const neededBytes = this.tree!.versions.tableBytes / MAX_SHARE;
    return ballast !== undefined && ballast.bytes <= ballast.fullBytes && ballast.bytes < neededBytes;
  }

  async #watch({ retry }: TreeUsage): Promise<void> {
    this.#isWatching = true;
    while (this.#isInReserve) {
      await retry.sleep(CHECK_MS);
      if (retry.closing) return;
      await this.measure();
    }
    this.#isWatching = false;
    await this.review();
  }

  // --- The release of space.

  /** Resolves to whether the write that found no space is worth another try. `isEssential`: the write cannot give up. */
  async release(isEssential: boolean): Promise<boolean> {
    if ((await this.log?.giveSpaceBack()) === true) return true;
    return this.#withBallast(async (ballast) => (isEssential || !(await this.#isExhausted())) && ballast.release());
  }

  /** Call it before the first write of a start. */
  async prepareStart(): Promise<void> {
    await this.#withBallast(async (ballast) => {
      if (!(await ballast.isReusable()) && !(await ballast.release())) await ballast.releaseStartPiece();
    });
  }

  /** Some starts must write new files, for example after a split. */
  async releaseAfterFailedStart(): Promise<void> {
    const hasFreed = await this.#withBallast((ballast) => ballast.release());
    const remedy = hasFreed ? 'the node has removed its ballast, so start it again' : 'free some space';
    this.#options.logger?.warn({}, `the disk is too full for this start: ${remedy}`);
  }

  /** Call it periodically, because another program may fill the disk of an idle node. */
  async review(): Promise<void> {
    if (this.#isClosed) return;
    await (this.#reviewing ??= this.#withBallast((ballast) => this.#review(ballast)).finally(
      () => (this.#reviewing = null),
    ));
  }

  async #review(ballast: Ballast): Promise<void> {
    const { tree, log } = this;
    const { fullBytes, startBytes } = ballast;
    const freeBytes = await this.measure();
    // On an exhausted disk, a log without a spare takes a piece instead.
    const isLogStuck = log !== null && (log.isStalled || (log.isDiskFull && freeBytes > 0));
    if (isLogStuck || freeBytes >= AMPLE_SPACE_FACTOR * fullBytes) await ballast.release();
    // Without an edit of the manifest, not even a table of garbage can be dropped.
    if (tree?.versions.waitsForSpace === true) await ballast.releaseStartPiece();
    if (this.isNeeded || freeBytes < 2 * startBytes) return;
    await ballast.fillStartPiece();
    const leavesReserve = freeBytes + ballast.bytes >= fullBytes + (this.#options.reserveBytes ?? Infinity);
    if (isLogStuck || !leavesReserve || freeBytes >= LOW_SPACE_FACTOR * fullBytes) return;
    tree?.versions.preallocateManifest(startBytes);
    if (!this.#isClosed) await ballast.fill();
  }

  // --- The reuse of files.

  /** On an exhausted disk, moves a piece of the ballast to `path`. Resolves to the piece's size, or to 0. */
  async preallocate(path: string, wantedBytes: number): Promise<number> {
    const { ballast } = this.#options;
    return ballast !== undefined && (await this.#isExhausted()) ? ballast.moveTo(path, wantedBytes) : 0;
  }

  /** Like `preallocate`, for the log segment of a start that has found no space. */
  preallocateForStart(path: string): number {
    return this.#options.ballast?.moveForStart(path) ?? 0;
  }

  /** Removes an obsolete file as `Disk.remove` does, or adds the file to the ballast if the disk is exhausted. */
  async discard(path: string, pause?: () => Promise<void>): Promise<void> {
    const { disk, reserveBytes = 0 } = this.#options;
    const isAdopted = await this.#withBallast(
      async (ballast) => ballast.bytes < reserveBytes && (await this.#isExhausted()) && ballast.adopt(path),
    );
    if (!isAdopted) await disk.remove(path, pause);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#options.ballast?.interrupt();
    await this.#reviewing;
  }

  async #isExhausted(): Promise<boolean> {
    return (await this.freeBytes(Infinity)) === 0;
  }

  /** The ballast holds no data, so its disk errors are only logged. */
  async #withBallast(work: (ballast: Ballast) => Promise<boolean | void>): Promise<boolean> {
    const { ballast, logger } = this.#options;
    try {
      return ballast !== undefined && (await work(ballast)) === true;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (!isOutOfSpace(error))
        logger?.warn({ reason: errorMessage(error) }, 'could not write or remove the ballast file');
      return false;
    }
  }
}
