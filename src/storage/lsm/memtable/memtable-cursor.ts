import { assert } from '../../../base/assert.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../cursor.ts';
import type { Arena } from './arena.ts';
import { ROW_HEADER_WORDS, WORD_BYTES } from './layout.ts';
import type { RowTree } from './row-tree.ts';
import { recordWord, type VersionChains } from './version-chains.ts';

/**
 * Iterates over the rows in the tree and the versions in their chains. Rows and versions never move, but an insert
 * between two calls can change a row's position (leaf, slot). The cursor detects this and finds the row again.
 */
export class MemtableCursor implements Cursor {
  valid = false;
  readonly key: Uint8Array;
  keyStart = 0;
  keyLength = 0;
  revision: Revision = 0;
  readonly value: Uint8Array;
  valueStart = 0;
  valueLength = 0;

  readonly #arena: Arena;
  readonly #words: Int32Array;
  readonly #tree: RowTree;
  readonly #chains: VersionChains;
  #leaf = 0;
  #slot = 0;
  #row = 0;
  #version = 0;

  constructor(arena: Arena, tree: RowTree, chains: VersionChains) {
    this.#arena = arena;
    this.#words = arena.words;
    this.#tree = tree;
    this.#chains = chains;
    this.key = arena.bytes;
    this.value = arena.bytes;
  }

  seek(rowKey: Uint8Array, revision: Revision): boolean {
    const equal = this.#seekRow(rowKey);
    if (this.#row === 0) return this.#end();
    const newest = this.#words[this.#row]!;
    if (!equal) return this.#show(newest);
    const version = this.#chains.find(newest, revision);
    return version === 0 ? this.#showNextRow() : this.#show(version);
  }

  seekBefore(rowKey: Uint8Array, revision: Revision): boolean {
    const equal = this.#seekRow(rowKey);
    if (this.#row === 0) return this.seekToLast();
    if (!equal) return this.#showPreviousRow();
    const version = this.#chains.find(this.#words[this.#row]!, revision);
    if (version === 0) return this.#show(this.#chains.oldest(this.#row));
    const newer = this.#chains.newer(this.#row, version);
    return newer === 0 ? this.#showPreviousRow() : this.#show(newer);
  }

  seekToFirst(): boolean {
    const leaf = this.#tree.firstLeaf;
    if (leaf === 0) return this.#end();
    this.#moveTo(leaf, 0);
    return this.#show(this.#words[this.#row]!);
  }

  seekToLast(): boolean {
    const leaf = this.#tree.lastLeaf;
    if (leaf === 0) return this.#end();
    this.#moveTo(leaf, this.#tree.count(leaf) - 1);
    return this.#show(this.#chains.oldest(this.#row));
  }

  next(): boolean {
    assert(this.valid, 'next on a cursor without an entry');
    const older = this.#chains.older(this.#version);
    return older === 0 ? this.#showNextRow() : this.#show(older);
  }

  previous(): boolean {
    assert(this.valid, 'previous on a cursor without an entry');
    const newer = this.#chains.newer(this.#row, this.#version);
    return newer === 0 ? this.#showPreviousRow() : this.#show(newer);
  }

  load(): Promise<void> {
    return Promise.resolve();
  }

  close(): void {
    this.#end();
  }

  /** Moves to the first row at or after the key (0: none). True when its key is equal. */
  #seekRow(rowKey: Uint8Array): boolean {
    const { search } = this.#arena;
    search.loadRowKey(rowKey);
    this.#tree.seek();
    if (this.#tree.leaf === 0) {
      this.#row = 0;
      return false;
    }
    this.#moveTo(this.#tree.leaf, this.#tree.slot);
    return search.equals(this.#words, this.#row);
  }

  #moveTo(leaf: number, slot: number): void {
    this.#leaf = leaf;
    this.#slot = slot;
    this.#row = this.#tree.rowAt(leaf, slot);
  }

  /** Finds the row's position again if inserts have changed it. */
  #refresh(): void {
    if (this.#slot < this.#tree.count(this.#leaf) && this.#tree.rowAt(this.#leaf, this.#slot) === this.#row) return;
    this.#arena.search.loadRow(this.#words, this.#row);
    this.#tree.seek();
    this.#moveTo(this.#tree.leaf, this.#tree.slot);
  }

  #showNextRow(): boolean {
    this.#refresh();
    if (this.#slot + 1 < this.#tree.count(this.#leaf)) {
      this.#moveTo(this.#leaf, this.#slot + 1);
    } else {
      const next = this.#tree.nextLeaf(this.#leaf);
      if (next === 0) return this.#end();
      this.#moveTo(next, 0);
    }
    return this.#show(this.#words[this.#row]!);
  }

  #showPreviousRow(): boolean {
    this.#refresh();
    if (this.#slot > 0) {
      this.#moveTo(this.#leaf, this.#slot - 1);
    } else {
      const previous = this.#tree.previousLeaf(this.#leaf);
      if (previous === 0) return this.#end();
      this.#moveTo(previous, this.#tree.count(previous) - 1);
    }
    return this.#show(this.#chains.oldest(this.#row));
  }

  #show(version: number): boolean {
    const words = this.#words;
    const row = this.#row;
    this.#version = version;
    this.valid = true;
    this.keyStart = (row + ROW_HEADER_WORDS) * WORD_BYTES;
    this.keyLength = words[row + 1]!;
    this.revision = this.#chains.revision(version);
    this.valueStart = recordWord(words, version) * WORD_BYTES;
    this.valueLength = words[version + 2]!;
    return true;
  }

  #end(): boolean {
    this.valid = false;
    return true;
  }
}
