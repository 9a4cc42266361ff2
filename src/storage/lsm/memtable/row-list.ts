// Another thread can't walk the tree of the active memtable, because inserts change its nodes. But
// keys and versions of rows with a history never change or move. So the writer's thread lists where
// they lie, which costs a cache miss for each, and the other thread reads them in place.

import { assert } from '../../../base/assert.ts';
import { binarySearch } from '../../../base/binary-search.ts';
import { compareRanges, copyBytes } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../cursor.ts';
import { ROW_HEADER_WORDS, WORD_BYTES } from './layout.ts';
import type { Memtable } from './memtable.ts';
import { recordWord, VersionChains } from './version-chains.ts';

/** Some rows of a memtable in their order, each with one version. */
export interface RowList {
  /** The arena. It must not be zeroed while the list is read. */
  readonly buffer: SharedArrayBuffer;
  /** Pairs of a row and its version, as word numbers. */
  readonly handles: Int32Array;
}

/** The size charged for a row, in addition to its record. */
const ROW_BYTES = 64;

/** Makes a RowList on the writer's thread. */
export class RowLister {
  readonly #memtable: Memtable;
  readonly #chains: VersionChains;
  #handles = new Int32Array(1024);
  #length = 0;

  constructor(memtable: Memtable) {
    this.#memtable = memtable;
    this.#chains = new VersionChains(memtable.arena.words);
  }

  /**
   * Adds the rows in [lower, upper), each with its newest version at or below `at`. They must be after the rows that
   * were added before. Stops after `maxBytes` or `maxRows`, but not before the second row, and then returns the key of
   * the first row that is left.
   */
  add(lower: Uint8Array, upper: Uint8Array, at: Revision, maxBytes: number, maxRows: number): Uint8Array | null {
    const { tree, arena } = this.#memtable;
    const { words, search } = arena;
    search.loadRowKey(upper);
    tree.seek();
    const end = tree.leaf === 0 ? 0 : tree.rowAt(tree.leaf, tree.slot);
    search.loadRowKey(lower);
    tree.seek();
    let bytes = 0;
    let rows = 0;
    for (let { leaf, slot } = tree; leaf !== 0; leaf = tree.nextLeaf(leaf), slot = 0) {
      for (const count = tree.count(leaf); slot < count; slot++) {
        const row = tree.rowAt(leaf, slot);
        if (row === end) return null;
        if (bytes > maxBytes || rows++ >= maxRows) return copyBytes(arena.bytes, keyStartOf(row), words[row + 1]);
        const version = this.#chains.find(words[row]!, at);
        bytes += ROW_BYTES;
        if (version === 0) continue;
        bytes += this.#memtable.recordLength(version);
        this.#push(row, version);
      }
    }
    return null;
  }

  finish(): RowList {
    return { buffer: this.#memtable.buffer, handles: this.#handles.slice(0, this.#length) };
  }

  #push(row: number, version: number): void {
    if (this.#length === this.#handles.length) {
      const grown = new Int32Array(4 * this.#length);
      grown.set(this.#handles);
      this.#handles = grown;
    }
    this.#handles[this.#length++] = row;
    this.#handles[this.#length++] = version;
  }
}

/** Reads a RowList on any thread. */
export class RowListCursor implements Cursor {
  valid = false;
  readonly key: Uint8Array;
  keyStart = 0;
  keyLength = 0;
  revision: Revision = 0;
  readonly value: Uint8Array;
  valueStart = 0;
  valueLength = 0;

  readonly #words: Int32Array;
  readonly #chains: VersionChains;
  readonly #handles: Int32Array;
  readonly #count: number;
  #position = 0;

  constructor({ buffer, handles }: RowList) {
    this.key = this.value = new Uint8Array(buffer);
    this.#words = new Int32Array(buffer, 0, Math.floor(buffer.byteLength / WORD_BYTES));
    this.#chains = new VersionChains(this.#words);
    this.#handles = handles;
    this.#count = handles.length / 2;
  }

  seek(rowKey: Uint8Array, revision: Revision): boolean {
    return this.#show(this.#find(rowKey, revision));
  }

  seekBefore(rowKey: Uint8Array, revision: Revision): boolean {
    return this.#show(this.#find(rowKey, revision) - 1);
  }

  seekToFirst(): boolean {
    return this.#show(0);
  }

  seekToLast(): boolean {
    return this.#show(this.#count - 1);
  }

  next(): boolean {
    assert(this.valid, 'next on a cursor without an entry');
    return this.#show(this.#position + 1);
  }

  previous(): boolean {
    assert(this.valid, 'previous on a cursor without an entry');
    return this.#show(this.#position - 1);
  }

  load(): Promise<void> {
    return Promise.resolve();
  }

  close(): void {
    this.valid = false;
  }

  /** The position of the first entry at or after (rowKey, revision). */
  #find(rowKey: Uint8Array, revision: Revision): number {
    return binarySearch(this.#count, (position) => {
      this.#show(position);
      const order = compareRanges(this.key, this.keyStart, this.keyLength, rowKey, 0, rowKey.length);
      return order < 0 || (order === 0 && this.revision > revision);
    });
  }

  #show(position: number): boolean {
    this.#position = position;
    this.valid = position >= 0 && position < this.#count;
    if (!this.valid) return true;
    const words = this.#words;
    const row = this.#handles[2 * position]!;
    const version = this.#handles[2 * position + 1]!;
    this.keyStart = keyStartOf(row);
    this.keyLength = words[row + 1]!;
    this.revision = this.#chains.revision(version);
    this.valueStart = recordWord(words, version) * WORD_BYTES;
    this.valueLength = words[version + 2]!;
    return true;
  }
}

function keyStartOf(row: number): number {
  return (row + ROW_HEADER_WORDS) * WORD_BYTES;
}
