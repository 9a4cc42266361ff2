import type { KeyId } from '../../base/key-id.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import { type Disk, DiskError, isOutOfSpace } from '../../ports/disk.ts';
import { writeFully } from '../../ports/file-io.ts';
import { segmentPath, sparePath, unfinishedPath } from './file-names.ts';
import { affordableBytes, fittingBytes, roundDown, type SegmentSizing } from './segment-size.ts';
import type { Segment } from './segment.ts';

/** Zeros are written in slices, so that the log's own writes find the disk free in between. */
const FILL_SLICE_BYTES = 1024 * 1024;
const FILL_SYNC_BYTES = 8 * 1024 * 1024;
const RETRY_DELAY_MS = 1000;

export interface Spare {
  readonly number: number;
  readonly sizeBytes: number;
}

export interface SparesOptions extends SegmentSizing {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly directory: string;
  readonly urgentSegmentBytes: number;
  /** The number of spare segment files to preallocate. */
  readonly spareCount: number;
  /** How many released segments are kept as spares; more are removed. */
  readonly maxSpareCount: number;
  /** The key of new segments. A released one with another key is removed. */
  readonly keyId: KeyId;
  readonly ready: number[];
  readonly isDiskFull: boolean;
  /** No spare has this number or a higher one. */
  readonly nextNumber: number;
  /** False while a released segment may still come in time to become the next spare. */
  readonly isSpareDue: () => boolean;
  /** True if the log will soon reject writes unless it gets a spare. */
  readonly isSpareLate: () => boolean;
  /** The size of the segment that is being written. */
  readonly currentBytes: () => number;
  /** Called when a spare was removed or made, or the disk became full or has space again. */
  readonly onChange: () => void;
  /** Called once for each attempt that finds no space for a spare. */
  readonly onNoSpace: () => void;
  readonly onReleased: (segment: Segment) => void;
  readonly onFatal: (error: Error) => void;
}

/**
 * Preallocates the files that the log's writer turns into segments, so that a synced write never has to grow a file.
 * Also recycles released segments, oldest first. The work runs sequentially in the background.
 */
export class Spares {
  /** The segment size that a rejected record needs, or 0. */
  neededBytes = 0;
  /** During an erasure, segments up to this number are *stale*: they are removed instead of recycled. Otherwise 0. */
  lastStaleSegment = 0;
  /** Spares below this number are stale too, because they may contain the records of a released segment. */
  #firstFreshSpare = 0;
  readonly #options: SparesOptions;
  /** The largest spare comes first. */
  readonly #ready: Spare[];
  #nextNumber: number;
  #released: Segment[] = [];
  #running: Promise<void> | null = null;
  #givingBack: Promise<boolean> | null = null;
  #retry: Timer | null = null;
  #closed = false;
  #diskFull: boolean;
  /** Stays true when the sync fails: it is then unknown which names a crash would leave. */
  #isSyncingDirectory = false;

  constructor(options: SparesOptions) {
    this.#options = options;
    this.#ready = options.ready.map((number) => ({ number, sizeBytes: options.segmentBytes }));
    this.#diskFull = options.isDiskFull;
    this.#nextNumber = options.nextNumber;
  }

  get isWorking(): boolean {
    return this.#running !== null;
  }

  get readyCount(): number {
    return this.#ready.length;
  }

  get readyBytes(): number {
    return this.#ready.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }

  /** Size of the spare that `take` would return; 0 when there is none. */
  get nextBytes(): number {
    return this.#ready[0]?.sizeBytes ?? 0;
  }

  /** True while a spare could not be made for lack of space. */
  get isDiskFull(): boolean {
    return this.#diskFull;
  }

  get hasStale(): boolean {
    return this.#ready.some((spare) => this.isStale(spare));
  }

  isStale({ number }: Spare): boolean {
    return number < this.#firstFreshSpare;
  }

  /** Makes all present files stale. A stale spare is removed only when its replacement is ready, so no write waits. */
  beginErasure(currentSegment: number): void {
    this.lastStaleSegment = currentSegment;
    this.#firstFreshSpare = this.#nextNumber;
  }

  endErasure(): void {
    this.lastStaleSegment = this.#firstFreshSpare = 0;
  }

  /** Takes one of the ready spares; null when there is none. */
  take(): Spare | null {
    return this.#ready.shift() ?? null;
  }

  /** Recycles or removes a released segment. All older segments must already be released. */
  release(segment: Segment): void {
    this.#released.push(segment);
    // It may free the space that a retry waits for.
    this.#runNow();
  }

  /** Removes all spares, once `DiskSpace.isNeeded` is true. Resolves to whether there was anything to remove. */
  giveBack(): Promise<boolean> {
    this.#givingBack ??= this.#giveBack().finally(() => {
      this.#givingBack = null;
    });
    return this.#givingBack;
  }

  /** Makes missing spares, if they are due. */
  run(): void {
    if (this.#running !== null || this.#closed || this.#retry !== null) return;
    this.#running = this.#work().finally(() => {
      this.#running = null;
    });
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#retry?.cancel();
    this.#retry = null;
    await this.#running;
  }

  async #giveBack(): Promise<boolean> {
    if (this.#running === null && this.#ready.length === 0) return false;
    // A spare that is being made is given up at its next slice.
    await this.#running;
    this.#runNow();
    await this.#running;
    return true;
  }

  #runNow(): void {
    this.#retry?.cancel();
    this.#retry = null;
    this.run();
  }

  /** The number of full-size spares that are not stale. */
  get #wholeCount(): number {
    return this.#ready.filter((spare) => spare.sizeBytes === this.#options.segmentBytes && !this.isStale(spare)).length;
  }

  async #work(): Promise<void> {
    const { spareCount, isSpareDue, space } = this.#options;
    try {
      for (;;) {
        if (this.#closed) return;
        if (this.#released.length > 0) await this.#takeBack(this.#released[0]!);
        else if (this.#ready.length > 0 && space.isNeeded) await this.#removeSpare();
        else if (this.#wholeCount > 0 && this.#wholeCount < this.#ready.length) await this.#removeSpare();
        else if (this.#wholeCount < spareCount && isSpareDue()) await this.#makeSpare();
        else break;
      }
      this.#setDiskFull(false);
    } catch (error) {
      this.#failed(error instanceof Error ? error : new Error(String(error)));
    }
  }

  #failed(error: Error): void {
    if (!(error instanceof DiskError) || error.code === 'EIO' || this.#isSyncingDirectory) {
      this.#options.onFatal(error);
      return;
    }
    if (this.#closed) return;
    this.#retry = this.#options.clock.setTimer(RETRY_DELAY_MS, () => {
      this.#retry = null;
      this.run();
    });
    if (error.code !== 'ENOSPC') return;
    this.#setDiskFull(true);
    this.#options.onNoSpace();
  }

  #setDiskFull(full: boolean): void {
    if (this.#diskFull === full) return;
    this.#diskFull = full;
    this.#options.onChange();
  }

  /**
   * If there is too little space for a full-size spare, creates a small spare from half of the free space. Once the log
   * has moved on to it, the current segment can be released. On an exhausted disk, a piece of the ballast is the spare.
   */
  async #makeSpare(): Promise<void> {
    const number = this.#nextNumber++;
    const { space, directory, segmentBytes, smallSegmentBytes, urgentSegmentBytes, isSpareLate } = this.#options;
    const path = unfinishedPath(directory, number);
    const freeBytes = await space.freeBytes(0, directory);
    const usableBytes = freeBytes >= segmentBytes ? segmentBytes : roundDown(freeBytes / 2, smallSegmentBytes);
    const wantsPiece = freeBytes === 0 && isSpareLate() && !space.isNeeded;
    const pieceBytes = wantsPiece ? await space.preallocate(path, segmentBytes / 8) : 0;
    const sizeBytes =
      pieceBytes > 0 ? fittingBytes(this.#options, pieceBytes) : Math.min(usableBytes, this.#affordableBytes);
    const secondBytes = this.neededBytes > this.nextBytes ? Math.min(this.neededBytes, segmentBytes) : segmentBytes;
    if (sizeBytes < (this.#ready.length > 0 ? secondBytes : 2 * urgentSegmentBytes)) {
      if (pieceBytes > 0) await this.#options.disk.remove(path);
      throw new DiskError('ENOSPC', 'write', path);
    }
    await this.#fill(number, sizeBytes, pieceBytes > 0);
    this.#addReady({ number, sizeBytes });
    this.#diskFull = false;
    this.#options.onChange();
  }

  get #affordableBytes(): number {
    const { currentBytes, smallSegmentBytes } = this.#options;
    return affordableBytes(this.#options, Math.max(currentBytes(), this.neededBytes + smallSegmentBytes));
  }

  #addReady(spare: Spare): void {
    if (spare.sizeBytes >= this.nextBytes) this.#ready.unshift(spare);
    else this.#ready.push(spare);
  }

  async #removeSpare(): Promise<void> {
    const { space, directory, onChange } = this.#options;
    await space.discard(sparePath(directory, this.#ready.pop()!.number));
    await this.#syncDirectory();
    onChange();
  }

  /** Writes a file of zeros. They are durable before the file gets its name. */
  async #fill(number: number, sizeBytes: number, isPreallocated: boolean): Promise<void> {
    const { disk, directory, space, isSpareLate } = this.#options;
    const path = unfinishedPath(directory, number);
    const file = await disk.open(path, isPreallocated ? 'write' : 'create');
    try {
      try {
        if (isPreallocated) await file.truncate(sizeBytes);
        const zeros = new Uint8Array(Math.min(FILL_SYNC_BYTES, sizeBytes));
        for (let at = 0; at < sizeBytes;) {
          if (space.isNeeded && !isPreallocated) throw new DiskError('ENOSPC', 'write', path);
          // Each write waits for a loop turn. On a busy node, small slices would limit the rate of a growing log.
          const sliceBytes = isSpareLate() ? FILL_SYNC_BYTES - (at % FILL_SYNC_BYTES) : FILL_SLICE_BYTES;
          await writeFully(file, zeros.subarray(0, Math.min(sliceBytes, sizeBytes - at)), at);
          at += sliceBytes;
          if (at % FILL_SYNC_BYTES === 0 && at < sizeBytes) await file.sync();
        }
        await file.sync();
      } finally {
        await file.close();
      }
      await disk.rename(path, sparePath(directory, number));
    } catch (error) {
      // Remove the partial file to free its space. If that fails too, the next start removes it.
      await disk.remove(path).catch(() => undefined);
      throw error;
    }
    await this.#syncDirectory();
  }

  async #syncDirectory(): Promise<void> {
    this.#isSyncingDirectory = true;
    await this.#options.disk.syncDirectory(this.#options.directory);
    this.#isSyncingDirectory = false;
  }

  /**
   * Turns a released segment into a spare, or removes it. The directory is synced after each one.
   * If two names changed at once, a crash could keep only the later change and leave a gap.
   */
  async #takeBack(segment: Segment): Promise<void> {
    const { disk, directory, segmentBytes, maxSpareCount, keyId, space } = this.#options;
    const path = segmentPath(directory, segment.number);
    const isWanted = this.#wholeCount < maxSpareCount && !space.isNeeded && this.#affordableBytes === segmentBytes;
    const hasSameKey = segment.keyId === keyId || bugPlanted('log-old-segment-recycled');
    const isStale = segment.number <= this.lastStaleSegment;
    const isRecycled = isWanted && hasSameKey && !isStale && segment.fileBytes === segmentBytes;
    const number = this.#nextNumber++;
    // `discard` may erase the file, which must not have a segment's name then.
    const newPath = (isRecycled ? sparePath : unfinishedPath)(directory, number);
    const isRenamed = await renameOrRemove(disk, path, newPath);
    this.#released.shift();
    await this.#syncDirectory();
    if (isRenamed && isRecycled) this.#addReady({ number, sizeBytes: segmentBytes });
    else if (isRenamed) {
      await space.discard(newPath).catch(this.#options.onFatal);
      await this.#syncDirectory();
    }
    this.#options.onReleased(segment);
    this.#options.onChange();
  }
}

/** Resolves to false if the file is gone: somebody has deleted it, or the file system had no space for its new name. */
async function renameOrRemove(disk: Disk, from: string, to: string): Promise<boolean> {
  try {
    await disk.rename(from, to);
    return true;
  } catch (error) {
    if (isOutOfSpace(error)) await disk.remove(from);
    else if (await disk.exists(from)) throw error;
    return false;
  }
}
