import { NO_BYTES } from '../../../base/bytes.ts';
import { MAX_USER_KEY_BYTES, readSpace } from '../row-key.ts';
import type { Arena } from './arena.ts';
import { NO_LEAF, type RowOrder } from './key-order.ts';
import { ROW_HEADER_WORDS, WORD_BYTES } from './layout.ts';
import type { Memtable } from './memtable.ts';
import type { RowTree } from './row-tree.ts';

/** The memtable's tree already sorts the rows of one space by user key, so this order is only a view of the tree. */
export class SpaceOrder implements RowOrder {
  readonly arena: Arena;
  leaf: number = NO_LEAF;
  slot = 0;
  readonly #memtable: Memtable;
  readonly #tree: RowTree;
  readonly #space: number;

  constructor(memtable: Memtable, space: number) {
    this.arena = memtable.arena;
    this.#memtable = memtable;
    this.#tree = memtable.tree;
    this.#space = space;
  }

  get rowCount(): number {
    return this.#memtable.rowCount;
  }

  find(key: Uint8Array | null): void {
    const { search } = this.arena;
    if (key === null) search.load(this.#space + 1, NO_BYTES, 0, 0);
    else search.load(this.#space, key, 0, Math.min(key.length, MAX_USER_KEY_BYTES + 1));
    this.#search();
  }

  findRow(row: number): void {
    this.arena.search.loadRow(this.arena.words, row);
    this.#search();
  }

  rowsOf(leaf: number): ArrayLike<number> {
    return this.#tree.rowsOf(leaf);
  }

  nextLeaf(leaf: number): number {
    return this.#tree.nextLeaf(leaf) || NO_LEAF;
  }

  previousLeaf(leaf: number): number {
    return this.#tree.previousLeaf(leaf) || NO_LEAF;
  }

  includes(row: number): boolean {
    return readSpace(this.arena.bytes, (row + ROW_HEADER_WORDS) * WORD_BYTES) === this.#space;
  }

  #search(): void {
    const tree = this.#tree;
    tree.seek();
    const isBehindLastRow = tree.leaf === 0 && tree.lastLeaf !== 0;
    this.leaf = tree.leaf || tree.lastLeaf || NO_LEAF;
    this.slot = isBehindLastRow ? tree.count(tree.lastLeaf) : tree.slot;
  }
}
