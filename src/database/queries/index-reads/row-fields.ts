// An aggregate needs no value if the index rows decide its filter, and have all of its paths. An index has no row of a
// value that the read timestamp does not show (rule no-row-outlives-its-value). So the order keys of a row are turned
// back into JSON text, which takes the place of what a pass over the value would find.

import { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { isKeyOfTime, orderKeyEnd, writeJsonOfKey } from '../../../encoding/json/filter/order-key.ts';
import type { PathValues } from '../../../encoding/json/filter/path-values.ts';
import type { Path } from '../../../encoding/json/filter/path.ts';
import { SECONDS_BYTES } from '../../../encoding/json/filter/time.ts';
import type { AggregateRequest } from '../../../encoding/json/query/request.ts';
import { INDEX_HEADER_BYTES, IRREGULAR_ROW, REGULAR_ROW } from '../../../storage/lsm/table/index-prefixes.ts';
import type { Index } from '../../commands/index-rows.ts';
import type { GroupSink } from '../plan.ts';
import { rowsDecide } from '../planner/restrictions.ts';

/** The part of an `AccessPath` that is needed here. */
interface AdmittedRows {
  readonly index: Index;
  readonly admitsOneRow: boolean;
  readonly isTight: boolean;
  sectionOf(row: Uint8Array, start: number): { readonly header: Uint8Array; readonly isExact: boolean } | null;
}

/** A field of the index that the aggregate groups by, or computes with. */
interface Input {
  readonly path: Path;
  /** False if only groups use the field, and cut it to the date and the time of day, or shorter. */
  readonly needsWholeTime: boolean;
}

/** Scratch: the JSON texts of the row that was read last, and where each field's text ends. */
const text = new ByteWriter(256);
const textEnds: number[] = [];

export class RowFields {
  readonly #path: AdmittedRows;
  /** By field, up to the last field that is an input. */
  readonly #inputs: readonly (Input | undefined)[];

  /** Null if the aggregate needs every value. Earlier releases have written the rows of a text index. */
  static of(path: AdmittedRows, { filter, groupBy, compute, sizes }: AggregateRequest): RowFields | null {
    const { ordersTimes, paths, arrayField } = path.index;
    if (!ordersTimes || sizes !== undefined || !rowsDecide(path, filter)) return null;
    const inputs: (Input | undefined)[] = [];
    for (const each of [...groupBy, ...compute]) {
      const field = paths.findIndex(({ canonical }) => canonical === each.path.canonical);
      if (field < 0 || field === arrayField) return null;
      const isCut = 'chars' in each && (each.chars ?? Infinity) <= SECONDS_BYTES;
      inputs[field] = { path: each.path, needsWholeTime: !isCut || inputs[field]?.needsWholeTime === true };
    }
    return new RowFields(path, inputs);
  }

  private constructor(path: AdmittedRows, inputs: readonly (Input | undefined)[]) {
    this.#path = path;
    this.#inputs = inputs;
  }

  get hasFirstField(): boolean {
    return this.#inputs[0] !== undefined;
  }

  /** Takes a row that the access path admits. Returns false if the aggregate needs the value of this row. */
  read(row: Uint8Array, start: number): boolean {
    const kind = row[start + INDEX_HEADER_BYTES - 1];
    if (kind === IRREGULAR_ROW) return false;
    const { header, isExact } = this.#path.sectionOf(row, start)!;
    if (!isExact) return false;
    const inputs = this.#inputs;
    text.length = 0;
    for (let field = 0, at = start + header.length; field < inputs.length; field++) {
      const input = inputs[field];
      const end = orderKeyEnd(row, at);
      if (input !== undefined) {
        // All spellings of an instant share a key. Those in regular rows have the same text up to the second.
        if ((input.needsWholeTime || kind !== REGULAR_ROW) && isKeyOfTime(row, at, end)) return false;
        if (!writeJsonOfKey(row, at, end, text)) return false;
      }
      textEnds[field] = text.length;
      at = end;
    }
    return true;
  }

  /** Returns a function that adds the row to the groups, directly after `read` has accepted it. */
  adderTo(groups: GroupSink): () => void {
    const values: (PathValues | undefined)[] = Array.from(this.#inputs, (each) => each && groups.valuesOf(each.path));
    return () => {
      for (let field = 0; field < values.length; field++) {
        values[field]?.reset(text.room(0));
        values[field]?.addValue(field === 0 ? 0 : textEnds[field - 1]!, textEnds[field]!);
      }
      groups.addValues();
    };
  }
}
