import { CorruptionError } from '../../../base/errors.ts';
import type { Block } from './block.ts';
import { EntryHeader, sharedTooLong } from './entry-header.ts';

/** The entries between two restarts of a block, with whole keys, for going backward. */
export class BlockRun {
  /** The number of the run in its block; -1 when none is decoded. */
  index = -1;
  count = 0;
  /** All keys, one after the other. */
  keys = new Uint8Array(1024);
  #offsets = new Uint32Array(16);
  #keyEnds = new Uint32Array(16);
  readonly #entry = new EntryHeader();

  /** Where entry `position` begins in the block. */
  offset(position: number): number {
    return this.#offsets[position]!;
  }

  keyStart(position: number): number {
    return position === 0 ? 0 : this.#keyEnds[position - 1]!;
  }

  keyEnd(position: number): number {
    return this.#keyEnds[position]!;
  }

  decode(block: Block, index: number): void {
    const bytes = block.bytes;
    const entry = this.#entry;
    const limit = index + 1 < block.restartCount ? block.restart(index + 1) : block.entriesEnd;
    let count = 0;
    let keyStart = 0;
    let keyEnd = 0;
    for (let at = block.restart(index); at < limit; at = entry.end) {
      entry.read(block, at);
      if (entry.shared > keyEnd - keyStart) throw sharedTooLong(block, entry, keyEnd - keyStart);
      const keyLength = entry.shared + entry.unshared;
      this.#reserve(count + 1, keyEnd + keyLength);
      const keys = this.keys;
      for (let i = 0; i < entry.shared; i++) keys[keyEnd + i] = keys[keyStart + i]!;
      for (let i = 0; i < entry.unshared; i++) keys[keyEnd + entry.shared + i] = bytes[entry.keyAt + i]!;
      keyStart = keyEnd;
      keyEnd += keyLength;
      this.#offsets[count] = at;
      this.#keyEnds[count] = keyEnd;
      count++;
    }
    if (count === 0) throw new CorruptionError(block.where, `a run that ends by ${limit}`, 'an empty run');
    this.index = index;
    this.count = count;
  }

  #reserve(count: number, keyBytes: number): void {
    if (count > this.#offsets.length) {
      const offsets = new Uint32Array(count * 2);
      offsets.set(this.#offsets);
      this.#offsets = offsets;
      const ends = new Uint32Array(count * 2);
      ends.set(this.#keyEnds);
      this.#keyEnds = ends;
    }
    if (keyBytes > this.keys.length) {
      const keys = new Uint8Array(keyBytes * 2);
      keys.set(this.keys);
      this.keys = keys;
    }
  }
}
