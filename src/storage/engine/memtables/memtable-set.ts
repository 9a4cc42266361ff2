import { assert } from '../../../base/assert.ts';
import { failpoint } from '../../../base/failpoints.ts';
import { arenaWords, indexSlots, maxRows, WORD_BYTES } from '../../lsm/memtable/layout.ts';
import { Memtable } from '../../lsm/memtable/memtable.ts';
import { SPACE_BYTES } from '../../lsm/row-key.ts';

const MAX_SPARE_ARENAS = 2;

/** A memtable with a reference count. Its arena is reused when the count reaches 0. */
export interface HeldMemtable {
  readonly memtable: Memtable;
  pins: number;
}

/**
 * The active memtable, and the frozen ones that are not in tables yet. A spare arena is kept ready
 * for the next rotation, so that the main thread has no page faults and no zeroing. There may be a
 * second spare: the one that a flush gives back, for the rotation after that.
 *
 * Writes to indexed keys read the values that they replace. After a flush each of them would load a block that is of no
 * use once its keys are overwritten. For these writes, the flushed memtable stays readable until the next rotation,
 * instead of the second spare.
 */
export class MemtableSet {
  readonly #sizeBytes: number;
  readonly #prepareArena: (buffer: SharedArrayBuffer, recycled: boolean) => Promise<void>;
  #active: HeldMemtable;
  readonly #frozen: HeldMemtable[] = [];
  #flushed: HeldMemtable | null = null;
  /** Whether `wantFlushed` was called since the last flush. */
  #isFlushedWanted = false;
  /** Zeroed arenas that nobody uses. */
  readonly #spares: SharedArrayBuffer[] = [];
  #preparing = 0;
  #arenaBytes: number;
  #rotationCount = 0;

  constructor(sizeBytes: number, prepareArena: (buffer: SharedArrayBuffer, recycled: boolean) => Promise<void>) {
    this.#sizeBytes = sizeBytes;
    this.#prepareArena = prepareArena;
    this.#active = { memtable: Memtable.create(sizeBytes), pins: 1 };
    this.#arenaBytes = sizeBytes;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  get active(): HeldMemtable {
    return this.#active;
  }

  /** The memtables are numbered from 0, so this is also the number of the active one. */
  get rotationCount(): number {
    return this.#rotationCount;
  }

  /** The number of the oldest memtable that is not flushed yet. */
  get oldestNumber(): number {
    return this.#rotationCount - this.#frozen.length;
  }

  /** Oldest first. */
  get frozen(): readonly HeldMemtable[] {
    return this.#frozen;
  }

  /** Returns the previous memtable if it was flushed and retained. Also requests that the next one is retained. */
  wantFlushed(): Memtable | null {
    this.#isFlushedWanted = true;
    return this.#flushed === null ? null : this.#flushed.memtable;
  }

  /** The arenas of all memtables, including spare ones and those that only a reader still holds. */
  get arenaBytes(): number {
    return this.#arenaBytes;
  }

  /** How full the active memtable is, 0 to 1. */
  get fill(): number {
    const { memtable } = this.#active;
    const free = memtable.arena.freeWords;
    return 1 - free / (free + memtable.arena.usedWords);
  }

  /** Whether less than a tenth is left after `pendingBytes` of further writes, so that the next rotation is near. */
  isNearlyFull(pendingBytes: number): boolean {
    return !this.hasRoom(pendingBytes + this.#sizeBytes / 10, 1);
  }

  hasRoom(bytes: number, count: number): boolean {
    const { memtable } = this.#active;
    // The arena for a large entry is sized for the worst case. Its unused part takes no memory unless writes fill it.
    if (memtable.sizeBytes > this.#sizeBytes && this.#isBeyondSize(memtable)) return false;
    return hasRoom(memtable, bytes, count);
  }

  #isBeyondSize({ arena, versionCount }: Memtable): boolean {
    return versionCount > 0 && arena.usedWords * WORD_BYTES > this.#sizeBytes;
  }

  /** Freezes the active memtable and starts one that has room for the coming inserts. */
  rotate(bytes: number, count: number): HeldMemtable {
    const full = this.#active;
    full.memtable.freeze();
    this.#frozen.push(full);
    this.#rotationCount++;
    failpoint('engine-memtable-frozen');
    this.#active = { memtable: this.#newMemtable(sizeFor(bytes, count)), pins: 1 };
    const flushed = this.#flushed;
    this.#flushed = null;
    if (flushed !== null) this.unpin(flushed);
    return full;
  }

  /** Call it when the oldest frozen memtable is in the tables. */
  removeOldest(held: HeldMemtable): void {
    assert(this.#frozen[0] === held, 'memtables are flushed in the order in which they were filled');
    this.#frozen.shift();
    const canRetain = this.#frozen.length === 0 && this.#spares.length + this.#preparing < MAX_SPARE_ARENAS;
    if (this.#isFlushedWanted && canRetain && held.memtable.sizeBytes === this.#sizeBytes) this.#flushed = held;
    else this.unpin(held);
    this.#isFlushedWanted = false;
  }

  pin(held: HeldMemtable): void {
    held.pins++;
  }

  unpin(held: HeldMemtable): void {
    assert(held.pins > 0, 'a memtable is unpinned more often than pinned');
    if (--held.pins === 0) this.#recycle(held.memtable.buffer);
  }

  /**
   * Prepares an arena ahead of need. Called when the active memtable fills. Allocates nothing while a flush or a reader
   * holds another arena, because that arena is usually free again before the next rotation.
   */
  prepareSpare(): void {
    const retainedBytes = this.#flushed === null ? 0 : this.#sizeBytes;
    if (this.#arenaBytes > this.#active.memtable.sizeBytes + retainedBytes) return;
    this.#arenaBytes += this.#sizeBytes;
    this.#prepare(new SharedArrayBuffer(this.#sizeBytes), false);
  }

  #newMemtable(leastBytes: number): Memtable {
    // The spares are too small for such entries, and a node with small memtables is short of memory.
    if (leastBytes > this.#sizeBytes) this.#arenaBytes -= this.#spares.splice(0).length * this.#sizeBytes;
    const spare = this.#spares.pop();
    if (spare !== undefined) return Memtable.createIn(spare);
    const sizeBytes = Math.max(leastBytes, this.#sizeBytes);
    this.#arenaBytes += sizeBytes;
    return Memtable.create(sizeBytes);
  }

  #recycle(buffer: SharedArrayBuffer): void {
    const idle = this.#spares.length + this.#preparing + (this.#flushed === null ? 0 : 1);
    const keep = buffer.byteLength === this.#sizeBytes && idle < MAX_SPARE_ARENAS;
    if (keep) this.#prepare(buffer, true);
    else this.#arenaBytes -= buffer.byteLength;
  }

  #prepare(buffer: SharedArrayBuffer, recycled: boolean): void {
    this.#preparing++;
    this.#prepareArena(buffer, recycled).then(
      () => {
        this.#preparing--;
        this.#spares.push(buffer);
      },
      // The worker died or the pool is closed. The next rotation makes a new arena.
      () => {
        this.#preparing--;
        this.#arenaBytes -= buffer.byteLength;
      },
    );
  }
}

/** Headers of row and version, and the padding of key and record. */
const ENTRY_OVERHEAD_BYTES = 40;
/**
 * A leaf and the inner nodes that one insert may split, up to a height of 10
 * (memtable/row-tree.ts).
 */
const SPLIT_BYTES = (128 + 12 * 192) * WORD_BYTES;
/** Every leaf has more rows than this, except leaves created by the inserts being estimated. */
const MIN_ROWS_IN_LEAF = 16;

/**
 * Whether `count` inserts with `bytes` of keys and records are guaranteed to fit. The estimate is conservative: it
 * assumes that every existing and new leaf splits. It must never be too optimistic, because an entry cannot span two
 * memtables (rule data-and-index-together).
 */
function hasRoom(memtable: Memtable, bytes: number, count: number): boolean {
  const { arena, rowCount } = memtable;
  const rows = maxRows(indexSlots(arenaWords(memtable.buffer)));
  return rowCount + count <= rows && neededBytes(bytes, count, rowCount) <= arena.freeWords * WORD_BYTES;
}

/** The arena size for these inserts. An arena has one index slot per 64 bytes, so the slots suffice too. */
function sizeFor(bytes: number, count: number): number {
  return Memtable.minSizeBytes(0, neededBytes(bytes, count, 0));
}

function neededBytes(bytes: number, count: number, rowCount: number): number {
  const splits = Math.min(count, Math.ceil((rowCount + count) / MIN_ROWS_IN_LEAF)) + 1;
  return bytes + count * (SPACE_BYTES + ENTRY_OVERHEAD_BYTES) + splits * SPLIT_BYTES;
}
