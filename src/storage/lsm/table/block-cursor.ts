import { assert } from '../../../base/assert.ts';
import { binarySearch } from '../../../base/binary-search.ts';
import { compareRanges, NO_BYTES } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Block } from './block.ts';
import { BlockRun } from './block-run.ts';
import { BlockSearch, lastRestartBefore } from './block-search.ts';
import { EntryHeader, sharedTooLong } from './entry-header.ts';

/** Most keys fit. */
const FIRST_KEY_BYTES = 64;
const SLAB_BYTES = 8192;
/**
 * New cursors allocate their key buffers from this slab. A scan creates hundreds of cursors for a page of a hundred
 * items, so a separate array for each cursor would dominate its allocations.
 */
let slab = new Uint8Array(SLAB_BYTES);
let slabUsed = 0;

/** Scratch, used within one call. */
const scratch = new EntryHeader();
const search = new BlockSearch();

/**
 * A position in one decoded block. Going forward rebuilds each key in place from the one before.
 * Going backward decodes a whole run (the entries between two restarts) once and then walks it.
 */
export class BlockCursor {
  valid = false;
  key: Uint8Array = NO_BYTES;
  keyStart = 0;
  keyLength = 0;
  revision: Revision = 0;
  value: Uint8Array = NO_BYTES;
  valueStart = 0;
  valueLength = 0;

  #block: Block | undefined;
  /** The current entry is `[#offset, #end)` of the block. */
  #offset = 0;
  #end = 0;
  /** `next` rebuilds keys here, from `#keyAt` on. */
  #keyBuffer = NO_BYTES;
  #keyAt = 0;
  #keyRoom = 0;
  /**
   * Null until the cursor goes backward. A run takes more than 1 KB, and a scan makes hundreds of
   * cursors that mostly go forward.
   */
  #run: BlockRun | null = null;
  /** The index of the current entry in `#run` while going backwards; -1 while going forwards. */
  #runPosition = -1;

  get block(): Block | undefined {
    return this.#block;
  }

  /** Switches to `block`, which stays pinned until the next `reset`. The cursor then has no position. */
  reset(block: Block | undefined): void {
    block?.pin();
    this.#block?.unpin();
    this.#block = block;
    this.#runPosition = -1;
    this.valid = false;
    this.value = block === undefined ? NO_BYTES : block.bytes;
  }

  get isFirst(): boolean {
    return this.valid && this.#offset === 0;
  }

  get isLast(): boolean {
    return this.valid && this.#end === this.#held.entriesEnd;
  }

  seekToFirst(): void {
    this.#end = this.#held.restart(0);
    this.#runPosition = -1;
    this.keyLength = 0;
    this.next();
  }

  seekToLast(): void {
    const run = this.#decodeRun(this.#held.restartCount - 1);
    this.#moveInRun(run, run.count - 1);
  }

  /**
   * Moves to the first entry at or after (key, revision); the cursor is not valid when there is
   * none.
   */
  seek(key: Uint8Array, keyStart: number, keyLength: number, revision: Revision): void {
    this.valid = false;
    if (!search.seek(this.#held, key, keyStart, keyLength, revision)) return;
    const { entry } = search;
    if (entry.shared > keyLength) throw sharedTooLong(this.#held, entry, keyLength);
    this.#runPosition = -1;
    this.#reserveKey(entry.shared + entry.unshared, 0);
    // The target sorts between the previous entry and this entry, so it starts with their shared prefix.
    for (let i = 0; i < entry.shared; i++) this.#keyBuffer[this.#keyAt + i] = key[keyStart + i]!;
    this.#take(entry);
  }

  /** Moves to the last entry before (key, revision); the cursor is not valid when there is none. */
  seekBefore(key: Uint8Array, keyStart: number, keyLength: number, revision: Revision): void {
    const run = this.#decodeRun(lastRestartBefore(this.#held, scratch, key, keyStart, keyLength, revision));
    for (let i = run.count - 1; i >= 0; i--) {
      this.#moveInRun(run, i);
      if (this.compareTo(key, keyStart, keyLength, revision) < 0) return;
    }
    this.valid = false;
  }

  /** False, and nothing changed, at the block's last entry. */
  next(): boolean {
    const block = this.#held;
    if (this.#end >= block.entriesEnd) return false;
    const entry = scratch;
    entry.read(block, this.#end);
    if (entry.shared > this.keyLength) throw sharedTooLong(block, entry, this.keyLength);
    const keyLength = entry.shared + entry.unshared;
    if (this.#runPosition >= 0) {
      this.#runPosition = -1;
      this.#reserveKey(keyLength, 0);
      for (let i = 0; i < entry.shared; i++) this.#keyBuffer[this.#keyAt + i] = this.key[this.keyStart + i]!;
    } else if (keyLength > this.#keyRoom) this.#reserveKey(keyLength, entry.shared);
    this.#take(entry);
    return true;
  }

  /** False, and nothing changed, at the block's first entry. */
  previous(): boolean {
    const run = this.#runPosition < 0 ? this.#decodeRunAroundPosition() : this.#run!;
    if (this.#runPosition > 0) {
      this.#moveInRun(run, this.#runPosition - 1);
      return true;
    }
    if (run.index === 0) return false;
    this.#decodeRun(run.index - 1);
    this.#moveInRun(run, run.count - 1);
    return true;
  }

  /** Below 0 when the current entry is before (key, revision). */
  compareTo(key: Uint8Array, keyStart: number, keyLength: number, revision: Revision): number {
    const rows = compareRanges(this.key, this.keyStart, this.keyLength, key, keyStart, keyLength);
    return rows !== 0 ? rows : revision - this.revision;
  }

  get #held(): Block {
    assert(this.#block !== undefined, 'a block cursor without a block');
    return this.#block;
  }

  /** Moves to `entry`. The key buffer has room for its key and holds the shared bytes. */
  #take(entry: EntryHeader): void {
    const keyLength = entry.shared + entry.unshared;
    const bytes = this.#held.bytes;
    const target = this.#keyBuffer;
    const start = this.#keyAt;
    let from = entry.keyAt;
    for (let i = start + entry.shared; i < start + keyLength; i++) target[i] = bytes[from++]!;
    this.key = target;
    this.keyStart = start;
    this.keyLength = keyLength;
    this.revision = entry.revision;
    this.valueStart = from;
    this.valueLength = entry.valueLength;
    this.#offset = entry.offset;
    this.#end = entry.end;
    this.valid = true;
  }

  /** Makes room for a key of this many bytes; the first `kept` ones stay. */
  #reserveKey(bytes: number, kept: number): void {
    if (bytes <= this.#keyRoom) return;
    const old = this.#keyBuffer;
    const oldAt = this.#keyAt;
    if (bytes <= FIRST_KEY_BYTES) {
      if (slabUsed === SLAB_BYTES) {
        slab = new Uint8Array(SLAB_BYTES);
        slabUsed = 0;
      }
      this.#keyBuffer = slab;
      this.#keyAt = slabUsed;
      this.#keyRoom = FIRST_KEY_BYTES;
      slabUsed += FIRST_KEY_BYTES;
    } else {
      this.#keyBuffer = new Uint8Array(bytes * 2);
      this.#keyAt = 0;
      this.#keyRoom = bytes * 2;
    }
    for (let i = 0; i < kept; i++) this.#keyBuffer[this.#keyAt + i] = old[oldAt + i]!;
  }

  #moveInRun(run: BlockRun, position: number): void {
    const entry = scratch;
    entry.read(this.#held, run.offset(position));
    this.#runPosition = position;
    this.key = run.keys;
    this.keyStart = run.keyStart(position);
    this.keyLength = run.keyEnd(position) - this.keyStart;
    this.revision = entry.revision;
    this.valueStart = entry.keyAt + entry.unshared;
    this.valueLength = entry.valueLength;
    this.#offset = entry.offset;
    this.#end = entry.end;
    this.valid = true;
  }

  #decodeRunAroundPosition(): BlockRun {
    const block = this.#held;
    const offset = this.#offset;
    const run = this.#decodeRun(binarySearch(block.restartCount - 1, (i) => block.restart(i + 1) <= offset));
    let position = 0;
    while (position + 1 < run.count && run.offset(position + 1) <= offset) position++;
    this.#moveInRun(run, position);
    return run;
  }

  #decodeRun(index: number): BlockRun {
    this.#run ??= new BlockRun();
    this.#run.decode(this.#held, index);
    return this.#run;
  }
}
