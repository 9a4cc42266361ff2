// A table has no checksum, so only the shape of a row shows that it is damaged. A delimiter outside of quotes moves text
// into the next column, and adds a cell to the row. That cell may be empty. Some programs end every row with a
// delimiter, so empty extra cells are an error only if another complete row has fewer of them.

import { DAMAGED } from '../../../../encoding/import/json-splitter.ts';
import { UsageError } from '../../../exit-code.ts';
import type { Layout } from '../table/layout.ts';
import type { Row } from '../table/rows.ts';
import type { Source } from './format.ts';

export const ONLY_ONCE = 'Further lines like it get no warning';
/** A lost disk sector. Fewer zero bytes may be the padding of a text with a fixed width. */
const ZERO_BLOCK = '\0'.repeat(512);

export class RowShapes {
  readonly #layout: Layout;
  readonly #warn: Source['warn'];
  /** The first of the narrowest rows that have a cell for each column. */
  #narrowest: Row | null = null;
  /** The first of the widest rows that have extra cells. */
  #widest: Row | null = null;

  constructor(layout: Layout, { warn }: Source) {
    this.#layout = layout;
    this.#warn = warn;
  }

  /** Throws a UsageError for a row that is wrong whatever the other rows are. */
  check(row: Row): void {
    const { line, cells } = row;
    const { header } = this.#layout;
    if (cells.some((cell) => cell.includes(ZERO_BLOCK)) || (cells.length === 1 && cells[0]!.startsWith('\0')))
      throw new UsageError(`line ${line}: expected text, found zero bytes. ${DAMAGED}`);
    if (cells.length < header.length) {
      if (cells.length <= header.findLastIndex((name) => name !== ''))
        this.#warn('short', `${this.#counts(row)}. The missing cells are treated as empty. ${ONLY_ONCE}`);
      return;
    }
    if (cells.length < (this.#narrowest?.cells.length ?? Infinity)) this.#narrowest = row;
    if (cells.length === header.length) return;
    if (cells.slice(header.length).some((cell) => cell.trim() !== ''))
      throw this.#tooWide(row, 'if the file uses another delimiter, pass --delimiter');
    if (cells.length > (this.#widest?.cells.length ?? 0)) this.#widest = row;
  }

  /** Call this after the last row. Throws a UsageError. */
  finish(): void {
    const widest = this.#widest;
    if (widest === null) return;
    const { line, cells } = this.#narrowest!;
    if (cells.length < widest.cells.length)
      throw this.#tooWide(
        widest,
        `if no text has moved, end this row like line ${line}, which has ${cells.length} cells`,
      );
    this.#warn('long', `${this.#counts(widest)}. All complete rows end with these empty cells, which are left out`);
  }

  #counts({ line, cells }: Row): string {
    return `line ${line}: expected ${this.#layout.header.length} cells, as in the header, found ${cells.length}`;
  }

  #tooWide(row: Row, remedy: string): UsageError {
    const delimiter = JSON.stringify(this.#layout.delimiter);
    return new UsageError(`${this.#counts(row)}. A cell with ${delimiter} needs quotes; ${remedy}`);
  }
}
