import { keyHead } from '../key-head.ts';
import type { Block, BlockDirectory } from './block.ts';
import { EntryHeader } from './entry-header.ts';

/** Scratch, used within one call. */
const entry = new EntryHeader();

/** Word offsets of a directory's header, which precedes the common prefix. */
const AT_COUNT = 0;
const AT_COMMON = 1;
const HEADER_WORDS = 2;

/** Prepares a block for the cache. A block with a single restart point has too few entries to need a directory. */
export function addDirectory(block: Block, scratch?: Int32Array): void {
  if (block.restartCount > 1) block.directory = directoryOf(block, scratch);
}

/** The result is a view of `scratch` if it fits there. */
export function directoryOf(block: Block, scratch?: Int32Array): BlockDirectory {
  const { bytes, entriesEnd } = block;
  entry.read(block, 0);
  const firstKey = entry.keyAt;
  let common = entry.unshared;
  let count = 0;
  for (let at = 0; at < entriesEnd; at = entry.end) {
    entry.read(block, at);
    count++;
    let shared = entry.shared;
    // At a restart the key is whole.
    if (shared === 0) while (shared < common && bytes[entry.keyAt + shared] === bytes[firstKey + shared]) shared++;
    if (shared < common) common = shared;
  }
  const commonWords = (common + 3) >>> 2;
  const size = HEADER_WORDS + commonWords + 2 * count;
  const words = scratch !== undefined && size <= scratch.length ? scratch.subarray(0, size) : new Int32Array(size);
  words[AT_COUNT] = count;
  words[AT_COMMON] = common;
  for (let i = 0; i < commonWords; i++) words[HEADER_WORDS + i] = keyHead(bytes, firstKey + 4 * i, firstKey + common);
  // Bytes that an entry shares with the one before stay as they are.
  const head = new Uint8Array(4);
  let position = HEADER_WORDS + commonWords;
  for (let at = 0; at < entriesEnd; at = entry.end, position += 2) {
    entry.read(block, at);
    const length = entry.shared + entry.unshared - common;
    for (let i = Math.max(0, entry.shared - common); i < 4; i++) {
      head[i] = i < length ? bytes[entry.keyAt + common + i - entry.shared]! : 0;
    }
    words[position] = keyHead(head, 0, 4);
    words[position + 1] = at;
  }
  return words;
}

/** All entries are before the key. */
export const BEHIND_ALL = -1;
/** Too many entries may share the key's head, as the versions of a row do. Searching the restart points is faster. */
export const LONG_ROW = -2;
const LONG_ROW_ENTRIES = 16;

/**
 * The offset of the first entry whose common bytes and head do not sort before those of the key, or
 * one of the two codes above. Entries with an equal head may be before the key as well.
 */
export function firstCandidate(words: BlockDirectory, key: Uint8Array, keyStart: number, keyLength: number): number {
  const count = words[AT_COUNT]!;
  const common = words[AT_COMMON]!;
  const commonWords = (common + 3) >>> 2;
  const commonEnd = keyStart + (common < keyLength ? common : keyLength);
  for (let i = 0; i < commonWords; i++) {
    const difference = keyHead(key, keyStart + 4 * i, commonEnd) - words[HEADER_WORDS + i]!;
    if (difference !== 0) return difference < 0 ? 0 : BEHIND_ALL;
  }
  const head = keyHead(key, keyStart + common, keyStart + keyLength);
  const first = HEADER_WORDS + commonWords;
  let low = 0;
  let high = count;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (words[first + 2 * middle]! < head) low = middle + 1;
    else high = middle;
  }
  if (low === count) return BEHIND_ALL;
  const at = first + 2 * low;
  // Most rows have one version, which the next head shows without a further cache line.
  const isLong =
    low + LONG_ROW_ENTRIES < count && words[at] === words[at + 2] && words[at] === words[at + 2 * LONG_ROW_ENTRIES];
  return isLong ? LONG_ROW : words[at + 1]!;
}
