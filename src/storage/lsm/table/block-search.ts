import { compareRanges } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Block } from './block.ts';
import { BEHIND_ALL, firstCandidate, LONG_ROW } from './block-directory.ts';
import { EntryHeader } from './entry-header.ts';

/**
 * Finds the first entry of a block at or after (row key, revision), without rebuilding keys. An
 * entry that shares fewer bytes with its predecessor than the target does is after the target. One
 * that shares more is still before it.
 */
export class BlockSearch {
  readonly entry = new EntryHeader();
  /** After `seek` found an entry: whether it belongs to the sought row. */
  sameRow = false;

  /** False when every entry of the block is before the target. */
  seek(block: Block, key: Uint8Array, keyStart: number, keyLength: number, revision: Revision): boolean {
    const bytes = block.bytes;
    const entry = this.entry;
    let at = this.#start(block, key, keyStart, keyLength, revision);
    /**
     * How many leading bytes the target shares with the key of the entry before, which is below the
     * target's. -1 until the first entry is read.
     */
    let matched = -1;
    /**
     * True once an entry's row key was equal to the target's: a row's versions stand next to each
     * other.
     */
    let inRow = false;
    while (at < block.entriesEnd) {
      entry.read(block, at);
      const shared = entry.shared;
      // The target sorts after the previous entry and starts like this entry, so it has their shared prefix.
      if (matched < 0) matched = shared;
      if (inRow) {
        if (shared !== keyLength || entry.unshared !== 0) {
          // A restart within the row repeats the key.
          if (shared !== 0 || !equalsKey(bytes, entry.keyAt, entry.unshared, key, keyStart, keyLength)) {
            this.sameRow = false;
            return true;
          }
        }
        if (entry.revision <= revision) {
          this.sameRow = true;
          return true;
        }
      } else if (shared < matched && shared !== 0) {
        this.sameRow = false;
        return true;
      } else if (shared <= matched) {
        // At a restart (shared 0) the whole key is compared.
        const most = shared + entry.unshared < keyLength ? shared + entry.unshared : keyLength;
        let i = shared;
        let difference = 0;
        for (let from = entry.keyAt; i < most; i++, from++) {
          difference = bytes[from]! - key[keyStart + i]!;
          if (difference !== 0) break;
        }
        if (difference === 0) difference = shared + entry.unshared - keyLength;
        if (difference > 0) {
          this.sameRow = false;
          return true;
        }
        matched = i;
        if (difference === 0) {
          if (entry.revision <= revision) {
            this.sameRow = true;
            return true;
          }
          inRow = true;
        }
      }
      at = entry.end;
    }
    return false;
  }

  /** The offset of an entry from which to search: all entries before it are before the target. */
  #start(block: Block, key: Uint8Array, keyStart: number, keyLength: number, revision: Revision): number {
    const { directory } = block;
    if (directory !== null) {
      const at = firstCandidate(directory, key, keyStart, keyLength);
      if (at !== LONG_ROW) return at === BEHIND_ALL ? block.entriesEnd : at;
    }
    return block.restart(lastRestartBefore(block, this.entry, key, keyStart, keyLength, revision));
  }
}

/** The last run whose first entry is before (key, revision); run 0 when none is. */
export function lastRestartBefore(
  block: Block,
  entry: EntryHeader,
  key: Uint8Array,
  keyStart: number,
  keyLength: number,
  revision: Revision,
): number {
  let low = 0;
  let high = block.restartCount - 1;
  while (low < high) {
    const middle = (low + high + 1) >>> 1;
    entry.read(block, block.restart(middle));
    const difference = compareRanges(block.bytes, entry.keyAt, entry.unshared, key, keyStart, keyLength);
    if (difference < 0 || (difference === 0 && entry.revision > revision)) low = middle;
    else high = middle - 1;
  }
  return low;
}

function equalsKey(
  bytes: Uint8Array,
  start: number,
  length: number,
  key: Uint8Array,
  keyStart: number,
  keyLength: number,
): boolean {
  return length === keyLength && compareRanges(bytes, start, length, key, keyStart, keyLength) === 0;
}
