// A query normally parses each value that an index finds, to check the filter and to compute the value's position in the
// sort order (its rank). Often the index row makes that needless, because a regular row contains the order key of each
// indexed field.
//
// `rowsProve` decides once for a query whether the indexed fields settle the whole filter and the whole order. `rankOf`
// then builds each rank from a row alone. The caller must know that the row belongs to the version of the value that the
// query reads, because an index may also have rows of other versions (rule rows-are-hints).

import type { FilterNode } from '../../../encoding/json/filter/filter.ts';
import { MAX_ORDER_KEY_BYTES, MIN_CUT_KEY_BYTES, isCut, orderKeyEnd } from '../../../encoding/json/filter/order-key.ts';
import type { AccessPath } from '../planner/access-path.ts';
import { rowsDecide } from '../planner/restrictions.ts';
import { RankView } from '../rank.ts';

/** Scratch, valid until the next call of `rankOf`. */
const rank = new RankView();
const fieldStarts: number[] = [];

/** Whether each value with a regular row that the access path admits matches, and ranks by that row. */
export function rowsProve(path: AccessPath, filter: FilterNode): boolean {
  return path.orderFields.every((field) => field >= 0 && field !== path.index.arrayField) && rowsDecide(path, filter);
}

/**
 * The rank of the value whose regular row is `row[start .. end)`. It is valid until the next call. Null if the rank
 * needs more of a long value than the row has, or if a text bound may exclude the value.
 */
export function rankOf(path: AccessPath, row: Uint8Array, start: number, end: number): RankView | null {
  const { index, order, orderFields } = path;
  const { header, isExact } = path.sectionOf(row, start)!;
  if (!isExact) return null;
  let at = start + header.length;
  for (let field = 0; field < index.paths.length; field++) {
    fieldStarts[field] = at;
    at = orderKeyEnd(row, at);
  }
  fieldStarts[index.paths.length] = at;
  const maxBytes = order.length * MAX_ORDER_KEY_BYTES;
  if (rank.fields.length < maxBytes) rank.fields = new Uint8Array(maxBytes);
  const { fields } = rank;
  let length = 0;
  for (let i = 0; i < order.length; i++) {
    const field = orderFields[i]!;
    const isLong = fieldStarts[field + 1]! - fieldStarts[field]! > MIN_CUT_KEY_BYTES;
    if (isLong && order[i]!.isExact === true && isCut(row, fieldStarts[field])) return null;
    const inversion = order[i]!.isDescending ? 0xff : 0;
    for (let from = fieldStarts[field]!, to = fieldStarts[field + 1]!; from < to; from++)
      fields[length++] = row[from]! ^ inversion;
  }
  rank.fieldsLength = length;
  rank.key = row;
  rank.keyStart = at;
  rank.keyLength = end - at;
  return rank;
}
