// A range reads a hundred blocks where a point read needs one. In a single queue, a few scans would evict all blocks
// of point reads. So each kind of read has its own FIFO queue with second chances (CLOCK), and scans replace their own
// blocks. A hit only sets a bit, where LRU would write six links.

import { Block, type ReadKind } from '../../lsm/table/block.ts';
import type { Extent } from './block-arena.ts';

/** Scans do not evict the blocks of point reads while those take at most this share of the memory. */
const PROTECTED_SHARE = 3 / 4;
/** A block loses that protection if nobody reads it while this many times the cache's size is loaded. */
const PROTECTED_TURNOVERS = 16;

/** A block with its entry in the cache. */
export class CachedBlock extends Block {
  /** The cached blocks of its table, and its position among them. */
  siblings: (CachedBlock | undefined)[] | null = null;
  index = 0;
  /** Null if the block has an ArrayBuffer of its own. */
  extent: Extent | null = null;
  chargedBytes = 0;
  kind: ReadKind = 'scan';
  /** Set by a hit, cleared when the block gets its second chance. */
  used = false;
  /** How many bytes had been loaded when the block went to the end of its queue. */
  queuedAtBytes = 0;
  older: CachedBlock | null = null;
  newer: CachedBlock | null = null;
}

interface Queue {
  oldest: CachedBlock | null;
  newest: CachedBlock | null;
  bytes: number;
}

/** Chooses the blocks to evict. */
export class EvictionOrder {
  readonly #points: Queue = { oldest: null, newest: null, bytes: 0 };
  readonly #scans: Queue = { oldest: null, newest: null, bytes: 0 };
  #loadedBytes = 0;

  get bytes(): number {
    return this.#points.bytes + this.#scans.bytes;
  }

  add(block: CachedBlock): void {
    this.#loadedBytes += block.chargedBytes;
    this.#append(block);
  }

  remove(block: CachedBlock): void {
    const queue = this.#queueOf(block);
    const { older, newer } = block;
    if (older === null) queue.oldest = newer;
    else older.newer = newer;
    if (newer === null) queue.newest = older;
    else newer.older = older;
    block.older = null;
    block.newer = null;
    queue.bytes -= block.chargedBytes;
  }

  /** Moves the block to the end of the queue for `kind`. */
  requeue(block: CachedBlock, kind: ReadKind): void {
    this.remove(block);
    block.kind = kind;
    this.#append(block);
  }

  /** The block that should make room for a read of `kind`. Null if that read may evict no block. */
  victim(kind: ReadKind, capacityBytes: number): CachedBlock | null {
    for (;;) {
      const block = this.#candidate(kind, capacityBytes);
      if (block === null || !block.used) return block;
      block.used = false;
      this.requeue(block, block.kind);
    }
  }

  #candidate(kind: ReadKind, capacityBytes: number): CachedBlock | null {
    const point = this.#points.oldest;
    const scan = this.#scans.oldest;
    if (point === null) return scan;
    if (this.#loadedBytes - point.queuedAtBytes > PROTECTED_TURNOVERS * capacityBytes) return point;
    const isProtected = this.#points.bytes <= PROTECTED_SHARE * capacityBytes;
    if (scan === null) return kind === 'scan' && isProtected ? null : point;
    if (isProtected && (kind === 'scan' || !scan.used)) return scan;
    return scan.queuedAtBytes < point.queuedAtBytes ? scan : point;
  }

  #append(block: CachedBlock): void {
    const queue = this.#queueOf(block);
    block.queuedAtBytes = this.#loadedBytes;
    block.older = queue.newest;
    if (queue.newest === null) queue.oldest = block;
    else queue.newest.newer = block;
    queue.newest = block;
    queue.bytes += block.chargedBytes;
  }

  #queueOf({ kind }: CachedBlock): Queue {
    return kind === 'point' ? this.#points : this.#scans;
  }
}
