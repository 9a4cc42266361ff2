// Keys often grow with an indexed field, such as a time. The look-ups of an index read then miss one block of a table
// after the other, and each miss would wait for the disk alone. So a run of adjacent misses reads ahead, like a cursor.

import { readSpace } from '../lsm/row-key.ts';
import type { Lookup } from './lookup.ts';

const FIRST_BLOCKS = 2;
const MAX_BLOCKS = 16;

/** Adjacent blocks of a table that were missed or requested. */
interface Run {
  low: number;
  high: number;
  /** The size of the next readahead. It doubles, so at most about as many blocks are read in vain as were needed. */
  nextBlocks: number;
}

/** Belongs to one series of look-ups. */
export class LookupReadahead {
  /** By table and space, because a table may hold several partitions. */
  readonly #runs = new Map<string, Run>();

  /** Call this for a look-up that is BLOCKED, after the read of its own block has begun. */
  missed({ table, block, row, rowStart }: Lookup): void {
    const id = `${table!.fileNumber} ${readSpace(row, rowStart)}`;
    const run = this.#runs.get(id);
    if (run === undefined || block < run.low - 1 || block > run.high + 1) {
      this.#runs.set(id, { low: block, high: block, nextBlocks: FIRST_BLOCKS });
      return;
    }
    if (block >= run.low && block <= run.high) return;
    const count = block > run.high ? run.nextBlocks : -run.nextBlocks;
    table!.source.prefetch?.(table!, block, count);
    run.low = Math.min(run.low, block + count);
    run.high = Math.max(run.high, block + count);
    run.nextBlocks = Math.min(MAX_BLOCKS, 2 * run.nextBlocks);
  }
}
