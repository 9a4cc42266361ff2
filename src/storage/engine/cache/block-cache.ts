import type { Block } from '../../lsm/table/block.js';

/** About the size of an entry and the block's view objects. */
const ENTRY_OVERHEAD_BYTES = 256;

/**
 * The cache remembers about a quarter as many recent misses as it has blocks. Remembering four times as many admits 18%
 * of uniformly random misses, and raises the main thread's time per read from 8.4 us to between 10.0 and 11.6 us. The
 * hit rate of skewed loads is the same for both sizes (0.573 and 0.575).
 */
const WINDOW_BYTES_PER_MISS = 16 * 1024;

interface Entry {
  readonly block: Block;
  readonly fileNumber: number;
  readonly index: number;
  readonly bytes: number;
  /** Set by a hit, cleared when the clock's hand passes. */
  used: boolean;
  previous: Entry;
  next: Entry;
}

/**
 * Decoded blocks by file number and block number, limited by their bytes. Eviction uses CLOCK: a
 * hit only sets a bit, where LRU would write six links, and the hand spares entries that were used
 * since it last passed. A new entry starts unused, just behind the hand, so the blocks of a scan go
 * before blocks that were read twice. File numbers are never reused, so an entry may be useless but
 * never wrong (rule numbers-never-reused).
 */
export class BlockCache {
  readonly capacityBytes: number;
  /**
   * The blocks of each file, in an array that uses 8 bytes per block, cached or not. A scan makes hundreds of lookups,
   * and a Map would add two CPU cache misses to each.
   */
  readonly #files = new Map<number, (Entry | undefined)[]>();
  #hand: Entry | null = null;
  readonly #recentMisses: RecentMisses;
  /** Includes `#lentBytes`. */
  #bytes = 0;
  #lentBytes = 0;
  #count = 0;
  #lastAddedBytes = 0;
  hits = 0;
  misses = 0;

  constructor(capacityBytes: number) {
    this.capacityBytes = capacityBytes;
    this.#recentMisses = new RecentMisses(capacityBytes / WINDOW_BYTES_PER_MISS);
  }

  get bytes(): number {
    return this.#bytes;
  }

  get count(): number {
    return this.#count;
  }

  get(fileNumber: number, index: number): Block | undefined {
    const entry = this.#files.get(fileNumber)?.[index];
    if (entry === undefined) {
      this.misses++;
      return undefined;
    }
    this.hits++;
    if (!entry.used) entry.used = true;
    return entry.block;
  }

  /** Whether the block is cached. This does not count as a use. */
  has(fileNumber: number, index: number): boolean {
    return this.#files.get(fileNumber)?.[index] !== undefined;
  }

  /**
   * The admission policy: a missed block is cached if there is room, or if it was also missed recently. Otherwise,
   * caching and evicting the block would cost more than searching it on the block reader's thread.
   */
  wants(fileNumber: number, index: number, storedBytes: number): boolean {
    const again = this.#recentMisses.add(fileNumber, index);
    // Blocks are cached uncompressed. Their stored size alone could make a full cache appear to have room.
    const bytes = Math.max(storedBytes + ENTRY_OVERHEAD_BYTES, this.#lastAddedBytes);
    return again || this.#bytes + bytes <= this.capacityBytes;
  }

  /** Adds the block, unless it alone is larger than the cache. */
  add(fileNumber: number, index: number, block: Block): void {
    const bytes = block.sizeBytes + ENTRY_OVERHEAD_BYTES;
    if (bytes > this.capacityBytes - this.#lentBytes) return;
    const blocks = this.#files.get(fileNumber);
    // A read may end after its file was dropped.
    if (blocks === undefined || blocks[index] !== undefined) return;
    while (this.#bytes + bytes > this.capacityBytes) this.#evict();
    const entry = { block, fileNumber, index, bytes, used: false } as Entry;
    blocks[index] = entry;
    this.#link(entry);
    this.#bytes += bytes;
    this.#lastAddedBytes = bytes;
    this.#count++;
  }

  /** Reserves part of the capacity for another cache. A negative number returns the capacity. */
  lend(bytes: number): void {
    this.#lentBytes += bytes;
    this.#bytes += bytes;
    while (this.#bytes > this.capacityBytes) this.#evict();
  }

  /** Call it before blocks of the file are added. */
  addFile(fileNumber: number, blockCount: number): void {
    this.#files.set(fileNumber, Array.from<Entry | undefined>({ length: blockCount }));
  }

  /** Forgets a file and its blocks. */
  dropFile(fileNumber: number): void {
    const blocks = this.#files.get(fileNumber);
    if (blocks === undefined) return;
    this.#files.delete(fileNumber);
    for (const entry of blocks) if (entry !== undefined) this.#unlink(entry);
  }

  #evict(): void {
    let hand = this.#hand!;
    while (hand.used) {
      hand.used = false;
      hand = hand.next;
    }
    this.#hand = hand;
    this.#files.get(hand.fileNumber)![hand.index] = undefined;
    this.#unlink(hand);
  }

  #link(entry: Entry): void {
    const hand = this.#hand;
    if (hand === null) {
      entry.previous = entry;
      entry.next = entry;
      this.#hand = entry;
      return;
    }
    entry.previous = hand.previous;
    entry.next = hand;
    hand.previous.next = entry;
    hand.previous = entry;
  }

  #unlink(entry: Entry): void {
    this.#bytes -= entry.bytes;
    this.#count--;
    if (entry.next === entry) {
      this.#hand = null;
      return;
    }
    entry.previous.next = entry.next;
    entry.next.previous = entry.previous;
    if (this.#hand === entry) this.#hand = entry.next;
  }
}

/** A slot takes 4 bytes, so this is 1 MiB. */
const MAX_SLOTS = 1 << 18;
const MIN_SLOTS = 64;

/**
 * Remembers blocks that were missed a short time ago, as a table of hashes. A new hash replaces the
 * old one in its slot, so old misses are forgotten. The table may forget a miss early, or take one
 * block for another (1 in 2^32).
 */
export class RecentMisses {
  readonly #fingerprints: Int32Array;

  /** `window`: about how many misses are remembered. */
  constructor(window: number) {
    let slots = MIN_SLOTS;
    while (slots < window && slots < MAX_SLOTS) slots *= 2;
    this.#fingerprints = new Int32Array(slots);
  }

  /** Remembers a miss. True when the block was missed a short time ago. */
  add(fileNumber: number, block: number): boolean {
    const high = Math.floor(block / 0x1_0000_0000);
    let hash = Math.imul(fileNumber ^ Math.imul(high + 1, 0x85ebca6b), 0x9e3779b1) ^ Math.imul(block | 0, 0xc2b2ae35);
    hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
    hash ^= hash >>> 13;
    const fingerprints = this.#fingerprints;
    const slot = hash & (fingerprints.length - 1);
    if (fingerprints[slot] === hash) return true;
    fingerprints[slot] = hash;
    return false;
  }
}
