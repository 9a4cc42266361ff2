// Reading, checking and decompressing a block takes a worker longer than matching its values. So the main thread lends
// a worker the cached blocks of a morsel. They stay pinned until the job has ended (rule blocks-in-use-stay-intact).

import { Block } from '../../lsm/table/block.ts';
import type { CachedBlock } from './eviction-order.ts';

/** The number of a block, and the buffer, start and length of its bytes. */
const LOCATION_FIELDS = 4;

/** Some cached blocks of one table, as plain data. */
export interface LentBlocks {
  readonly buffers: readonly SharedArrayBuffer[];
  readonly locations: Int32Array;
}

/** The blocks must be in the arena that has these buffers. */
export function lentBlocks(buffers: readonly SharedArrayBuffer[], blocks: readonly CachedBlock[]): LentBlocks {
  const locations = new Int32Array(LOCATION_FIELDS * blocks.length);
  let at = 0;
  for (const { index, extent, bytes } of blocks) {
    locations[at++] = index;
    locations[at++] = extent!.bufferIndex;
    locations[at++] = extent!.start;
    locations[at++] = bytes.length;
  }
  return { buffers, locations };
}

/** A worker's view of lent blocks. */
export class BorrowedBlocks {
  readonly #lent: LentBlocks;
  /** The offset in `locations`, by the number of the block. */
  readonly #offsets = new Map<number, number>();

  constructor(lent: LentBlocks) {
    this.#lent = lent;
    for (let at = 0; at < lent.locations.length; at += LOCATION_FIELDS) this.#offsets.set(lent.locations[at]!, at);
  }

  has(index: number): boolean {
    return this.#offsets.has(index);
  }

  get(index: number): Block | undefined {
    const at = this.#offsets.get(index);
    if (at === undefined) return undefined;
    const { buffers, locations } = this.#lent;
    const bytes = new Uint8Array(buffers[locations[at + 1]!]!, locations[at + 2], locations[at + 3]);
    return new Block(bytes, 'a cached block');
  }
}
