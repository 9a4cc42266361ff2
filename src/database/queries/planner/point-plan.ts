// A point query fixes every field of the only index that it can use, and asks for the first page without a sort. Its
// plan follows from this shape alone, so it needs no access path and no estimates. index-reads/point-query.ts runs it.

import { startsWith } from '../../../base/bytes.ts';
import type { KeyRange } from '../../../base/key-ranges.ts';
import { conjuncts } from '../../../encoding/json/filter/filter.ts';
import type { QueryRequest } from '../../../encoding/json/query/request.ts';
import { MAX_INDEXED_KEY_BYTES, type Index } from '../../commands/index-rows.ts';
import { agreesWith, joined } from './access-path.ts';
import { isExclusion, restrictionsOf, rowsDecide, type Restriction } from './restrictions.ts';

export interface PointPlan {
  readonly request: QueryRequest;
  readonly index: Index;
  /** The keys of the query's prefix. */
  readonly range: KeyRange;
  /** Each wanted regular row consists of these bytes and a key. */
  readonly head: Uint8Array;
  /** Whether a value matches the filter if it has such a row. */
  readonly rowsProve: boolean;
}

/** Returns null unless the request is a point query. */
export function pointPlanOf(request: QueryRequest, range: KeyRange, known: readonly Index[]): PointPlan | null {
  const { filter, sort, cursor, explain, index: demand } = request;
  if (known.length === 0 || sort.length > 0 || cursor !== null || explain || demand === false) return null;
  if (range.startKey.length > MAX_INDEXED_KEY_BYTES) return null;
  const restrictions = restrictionsOf(filter, request.ordersTimes === true);
  const usable = known.filter(
    (index) =>
      (typeof demand !== 'string' || demand === index.name) &&
      startsWith(range.startKey, index.prefix) &&
      restrictions.some((each) => each.path.canonical === index.paths[0]!.canonical && !isExclusion(each)) &&
      agreesWith(index, request),
  );
  if (usable.length !== 1) return null;
  const index = usable[0]!;
  const head = headOf(index, restrictions);
  if (head === null) return null;
  const hasOtherConditions = conjuncts(filter).length > index.paths.length;
  return {
    request,
    index,
    range,
    head,
    rowsProve: !hasOtherConditions && rowsDecide({ index, admitsOneRow: true, isTight: true }, filter),
  };
}

/** Returns null unless each field has exactly one restriction, which is an equality with one value in a regular row. */
function headOf({ regularStart, paths }: Index, restrictions: readonly Restriction[]): Uint8Array | null {
  const parts = [regularStart];
  for (const { canonical } of paths) {
    const own = restrictions.filter(({ path }) => path.canonical === canonical);
    if (own.length !== 1) return null;
    const { kind, mayBeDisplaced, keys } = own[0]!;
    if (kind !== 'equality' || mayBeDisplaced || keys.points?.length !== 1) return null;
    parts.push(keys.points[0]!);
  }
  return joined(parts);
}
