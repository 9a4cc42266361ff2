import { assert } from '../../../base/assert.ts';
import { binarySearch } from '../../../base/binary-search.ts';
import { compareBytes, NO_BYTES } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../cursor.ts';
import { LoadBatch } from '../load-batch.ts';
import type { TableReader } from '../table/table-reader.ts';
import { TableCursor } from './table-cursor.ts';

/**
 * Reads the tables of one level, which are sorted and don't overlap, as one run. It makes a table's
 * cursor when it reaches the table.
 */
export class LevelCursor implements Cursor {
  readonly #tables: readonly TableReader[];
  #current: TableCursor | undefined;
  #tableIndex = -1;
  /** The cursor of the next table while a move is in progress. It becomes current once it is positioned. */
  #arriving: TableCursor | undefined;
  #arrivingIndex = -1;
  #blocked: TableCursor | undefined;

  constructor(tables: readonly TableReader[]) {
    this.#tables = tables;
  }

  get valid(): boolean {
    return this.#current !== undefined && this.#current.valid;
  }
  get key(): Uint8Array {
    return this.#current === undefined ? NO_BYTES : this.#current.key;
  }
  get keyStart(): number {
    return this.#current === undefined ? 0 : this.#current.keyStart;
  }
  get keyLength(): number {
    return this.#current === undefined ? 0 : this.#current.keyLength;
  }
  get revision(): Revision {
    return this.#current === undefined ? 0 : this.#current.revision;
  }
  get value(): Uint8Array {
    return this.#current === undefined ? NO_BYTES : this.#current.value;
  }
  get valueStart(): number {
    return this.#current === undefined ? 0 : this.#current.valueStart;
  }
  get valueLength(): number {
    return this.#current === undefined ? 0 : this.#current.valueLength;
  }

  seek(rowKey: Uint8Array, revision: Revision): boolean {
    // The first table whose last entry is at or after the target.
    const index = binarySearch(this.#tables.length, (i) => endsBefore(this.#tables[i]!, rowKey, revision));
    if (index === this.#tables.length) return this.#leave();
    const cursor = this.#cursorOn(index);
    return this.#arrive(cursor, index, cursor.seek(rowKey, revision));
  }

  seekBefore(rowKey: Uint8Array, revision: Revision): boolean {
    // The last table whose first entry is before the target.
    const index = binarySearch(this.#tables.length, (i) => beginsBefore(this.#tables[i]!, rowKey, revision)) - 1;
    if (index < 0) return this.#leave();
    const cursor = this.#cursorOn(index);
    return this.#arrive(cursor, index, cursor.seekBefore(rowKey, revision));
  }

  seekToFirst(): boolean {
    return this.#tables.length === 0 ? this.#leave() : this.#moveToFirstOf(0);
  }

  seekToLast(): boolean {
    return this.#tables.length === 0 ? this.#leave() : this.#moveToLastOf(this.#tables.length - 1);
  }

  next(): boolean {
    const current = this.#positioned();
    // Checked before moving: a cursor that has left its table could not come back when the next
    // table's block is missing.
    if (!current.isLast) return this.#arrive(current, this.#tableIndex, current.next());
    const index = this.#tableIndex + 1;
    return index < this.#tables.length ? this.#moveToFirstOf(index) : this.#leave();
  }

  previous(): boolean {
    const current = this.#positioned();
    if (!current.isFirst) return this.#arrive(current, this.#tableIndex, current.previous());
    const index = this.#tableIndex - 1;
    return index >= 0 ? this.#moveToLastOf(index) : this.#leave();
  }

  load(): Promise<void> {
    return LoadBatch.run((batch) => this.loadIn(batch));
  }

  loadIn(batch: LoadBatch): void {
    this.#blocked?.loadIn(batch);
  }

  close(): void {
    this.unpin();
  }

  unpin(): void {
    this.#current?.close();
    this.#arriving?.close();
    this.#current = undefined;
    this.#arriving = undefined;
    this.#blocked = undefined;
    this.#tableIndex = -1;
  }

  #positioned(): TableCursor {
    assert(this.#current !== undefined && this.#current.valid, 'moving a level cursor without a position');
    return this.#current;
  }

  #moveToFirstOf(index: number): boolean {
    const cursor = this.#cursorOn(index);
    return this.#arrive(cursor, index, cursor.seekToFirst());
  }

  #moveToLastOf(index: number): boolean {
    const cursor = this.#cursorOn(index);
    return this.#arrive(cursor, index, cursor.seekToLast());
  }

  #cursorOn(index: number): TableCursor {
    if (this.#current !== undefined && this.#tableIndex === index) return this.#current;
    if (this.#arriving === undefined || this.#arrivingIndex !== index) {
      this.#arriving?.close();
      this.#arriving = new TableCursor(this.#tables[index]!);
      this.#arrivingIndex = index;
    }
    return this.#arriving;
  }

  #arrive(cursor: TableCursor, index: number, moved: boolean): boolean {
    if (!moved) {
      this.#blocked = cursor;
      return false;
    }
    this.#blocked = undefined;
    if (cursor !== this.#current) {
      this.#current?.close();
      this.#current = cursor;
      this.#tableIndex = index;
      this.#arriving = undefined;
    } else if (this.#arriving !== undefined) {
      this.#arriving.close();
      this.#arriving = undefined;
    }
    return true;
  }

  #leave(): boolean {
    this.unpin();
    return true;
  }
}

function beginsBefore(table: TableReader, rowKey: Uint8Array, revision: Revision): boolean {
  return (compareBytes(table.smallestRowKey, rowKey) || revision - table.smallestRevision) < 0;
}

function endsBefore(table: TableReader, rowKey: Uint8Array, revision: Revision): boolean {
  return (compareBytes(table.largestRowKey, rowKey) || revision - table.largestRevision) < 0;
}
