// The reserve of a disk is only free space, so another program can take it. The node could then neither start nor take
// deletes (rule full-disks-can-be-emptied). So the node holds a part of the reserve as files, the *ballast*.
//
// Removing a file may free nothing: after root has filled ext4, freed blocks first refill the share that only root may
// use. So the ballast consists of *pieces* of several sizes, each of which can be renamed and overwritten as a table or
// a log segment. The *start piece* is held even while space is ample, and is kept for the next start.

import { Semaphore } from '../../base/semaphore.ts';
import { DiskError, isOutOfSpace, type Disk } from '../../ports/disk.ts';
import { fileSize, fileSizeSync, readFully, writeFully } from '../../ports/file-io.ts';
import type { Random } from '../../ports/random.ts';

/** Operators keep files named `ballast` for the same purpose, and the node must not remove those. */
const NAME = 'cairn.ballast';
const START_PIECE = `${NAME}.start`;
const PIECE_PATTERN = /^cairn\.ballast(\.start|\.\d+)?$/;
/** The pieces that together have the size of a log segment. Tables of tombstones need many small pieces. */
const SEGMENT_DIVISORS = [2, 4, 8, 64, 64, 64, 64, 64, 64, 64, 64];
/** Each slice is synced, so that the write-ahead log never waits behind a whole piece. */
const SLICE_BYTES = 1024 * 1024;

export interface BallastOptions {
  readonly disk: Disk;
  readonly dataDir: string;
  readonly random: Random;
  readonly memtableSizeBytes: number;
  readonly logSegmentSizeBytes: number;
}

export class Ballast {
  /** The size of the whole ballast without the start piece: room to flush a memtable, and to log the deletes. */
  readonly fullBytes: number;
  readonly startBytes: number;
  readonly #options: BallastOptions;
  /** The sizes of the pieces that `fill` writes, by name. */
  readonly #wanted: ReadonlyMap<string, number>;
  /** The sizes of the pieces that exist and are not being written, by name. */
  readonly #held = new Map<string, number>();
  readonly #permit = new Semaphore(1);

  constructor(options: BallastOptions) {
    const { disk, dataDir, memtableSizeBytes, logSegmentSizeBytes } = options;
    this.#options = options;
    this.fullBytes = memtableSizeBytes + logSegmentSizeBytes;
    this.startBytes = Math.min(SLICE_BYTES, logSegmentSizeBytes);
    const numbered = SEGMENT_DIVISORS.map((divisor, i) => [`${NAME}.${i}`, logSegmentSizeBytes / divisor] as const);
    this.#wanted = new Map([...numbered, [NAME, memtableSizeBytes]]);
    for (const name of disk.blocking.list(dataDir)) {
      if (PIECE_PATTERN.test(name)) this.#held.set(name, fileSizeSync(disk.blocking, this.#path(name)));
    }
  }

  /** The space that `release` would free. */
  get bytes(): number {
    return this.#pieces.reduce((sum, [, bytes]) => sum + bytes, 0);
  }

  /** The name and size of each piece but the start piece, smallest first. */
  get #pieces(): [string, number][] {
    return [...this.#held].filter(([name]) => name !== START_PIECE).sort(([, a], [, b]) => a - b);
  }

  /** Writes the missing pieces, and removes the adopted pieces. */
  fill(): Promise<void> {
    return this.#permit.run(async () => {
      for (const [name] of this.#pieces) if (!this.#wanted.has(name)) await this.#remove(name);
      for (const [name, bytes] of this.#wanted) await this.#create(name, bytes);
    });
  }

  fillStartPiece(): Promise<void> {
    return this.#permit.run(() => this.#create(START_PIECE, this.startBytes));
  }

  /** Removes all pieces but the start piece. Resolves to whether there were any. */
  release(): Promise<boolean> {
    return this.#permit.run(async () => {
      const pieces = this.#pieces;
      for (const [name] of pieces) await this.#remove(name);
      return pieces.length > 0;
    });
  }

  releaseStartPiece(): Promise<void> {
    return this.#permit.run(() => this.#remove(START_PIECE));
  }

  /** Renames the smallest piece with `wantedBytes`, or else the largest piece. Returns its size, or 0 without a piece. */
  moveTo(path: string, wantedBytes: number): Promise<number> {
    const { disk, dataDir } = this.#options;
    return this.#permit.run(async () => {
      for (const [name, bytes] of this.#piecesFor(wantedBytes)) {
        // `moveForStart` needs no permit, and may have taken the piece.
        if (!(await this.#isOwn(this.#path(name))) || !this.#held.delete(name)) continue;
        try {
          await disk.rename(this.#path(name), path);
        } catch (error) {
          this.#held.set(name, bytes);
          if (isImmovable(error)) return 0;
          throw error;
        }
        // If a crash brought the old name back, the file could be overwritten while it holds data.
        await disk.syncDirectory(dataDir);
        return bytes;
      }
      return 0;
    });
  }

  /** Like `moveTo`, but blocks, and prefers the start piece. */
  moveForStart(path: string): number {
    const { disk, dataDir } = this.#options;
    const names = [START_PIECE, ...this.#piecesFor(this.startBytes).map(([name]) => name)];
    const name = names.find((each) => this.#held.has(each) && this.#isOwnSync(this.#path(each)));
    if (name === undefined) return 0;
    const bytes = this.#held.get(name)!;
    try {
      disk.blocking.rename(this.#path(name), path);
    } catch (error) {
      if (isImmovable(error)) return 0;
      throw error;
    }
    this.#held.delete(name);
    disk.blocking.syncDirectory(dataDir);
    return bytes;
  }

  /** Makes an obsolete file a piece. Its data is erased first, because key rotation does not look at the ballast. */
  adopt(path: string): Promise<boolean> {
    const { disk } = this.#options;
    return this.#permit.run(async () => {
      const bytes = await fileSize(disk, path);
      if (bytes < this.startBytes / 16 || !(await this.#isOwn(path))) return false;
      if (!(await this.#overwrite(path, bytes, new Uint8Array(this.startBytes)))) return false;
      let number = SEGMENT_DIVISORS.length;
      while (this.#held.has(`${NAME}.${number}`)) number++;
      await disk.rename(path, this.#path(`${NAME}.${number}`));
      this.#held.set(`${NAME}.${number}`, bytes);
      return true;
    });
  }

  /** False on a full copy-on-write file system, such as btrfs, which needs free space even to overwrite a file. */
  async isReusable(): Promise<boolean> {
    const piece = [...this.#held].find(
      ([name, bytes]) => bytes >= this.startBytes && this.#isOwnSync(this.#path(name)),
    );
    if (piece === undefined) return true;
    // The same bytes are written back, so that a start that is refused later changes no file.
    const slice = new Uint8Array(this.startBytes);
    const file = await this.#options.disk.open(this.#path(piece[0]), 'read');
    try {
      await readFully(file, slice, 0);
    } finally {
      await file.close();
    }
    return this.#overwrite(this.#path(piece[0]), slice.length, slice);
  }

  /** Gives up the piece that is being written, and resolves when the earlier calls have ended. */
  interrupt(): Promise<void> {
    return this.#permit.run(() => Promise.resolve());
  }

  /** An operator may have deleted the file, or have linked it into a copy of the data directory. */
  async #isOwn(path: string): Promise<boolean> {
    const { disk } = this.#options;
    return (await disk.exists(path)) && !(await disk.hasOtherNames(path));
  }

  /** Blocks, so it is only for the start. */
  #isOwnSync(path: string): boolean {
    const { blocking } = this.#options.disk;
    return blocking.exists(path) && !blocking.hasOtherNames(path);
  }

  /** The pieces that are large enough, smallest first, and then the other pieces, largest first. */
  #piecesFor(wantedBytes: number): [string, number][] {
    const tooSmall = this.#pieces.filter(([, bytes]) => bytes < wantedBytes);
    return [...this.#pieces.slice(tooSmall.length), ...tooSmall.reverse()];
  }

  async #create(name: string, bytes: number): Promise<void> {
    const isHeld = this.#held.get(name) === bytes && (await this.#options.disk.exists(this.#path(name)));
    if (isHeld || this.#permit.hasWaiters) return;
    await this.#remove(name);
    await (await this.#options.disk.open(this.#path(name), 'create')).close();
    if (await this.#overwrite(this.#path(name), bytes, this.#randomSlice(), true)) this.#held.set(name, bytes);
    else await this.#remove(name);
  }

  /** Repeats the slice. Resolves to false if there is no space, or if it `yields` and other work is waiting. */
  async #overwrite(path: string, bytes: number, slice: Uint8Array, yields = false): Promise<boolean> {
    const file = await this.#options.disk.open(path, 'write');
    try {
      for (let at = 0; at < bytes; at += slice.length) {
        if (yields && this.#permit.hasWaiters) return false;
        await writeFully(file, slice.subarray(0, bytes - at), at);
        await file.sync();
      }
      return true;
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
      return false;
    } finally {
      await file.close();
    }
  }

  async #remove(name: string): Promise<void> {
    const { disk, dataDir } = this.#options;
    this.#held.delete(name);
    if (!(await disk.exists(this.#path(name)))) return;
    await disk.remove(this.#path(name));
    await disk.syncDirectory(dataDir);
  }

  /** A file system that compresses would store zeros in no space. */
  #randomSlice(): Uint8Array {
    const slice = new Uint8Array(this.startBytes);
    this.#options.random.fill(slice);
    return slice;
  }

  #path(name: string): string {
    return `${this.#options.dataDir}/${name}`;
  }
}

/** The new name of a piece may need space too, or be on another file system. */
function isImmovable(error: unknown): boolean {
  return error instanceof DiskError && (error.code === 'ENOSPC' || error.code === 'EXDEV');
}
