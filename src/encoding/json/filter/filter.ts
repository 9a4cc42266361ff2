// A parsed filter. It is plain data, so it can go to a worker, and the planner can inspect it.

import type { Path } from './path.js';

/** A number is kept as its JSON text, with all its digits. */
export type Operand = null | boolean | string | { readonly number: string };

export type Comparison = '$eq' | '$gt' | '$gte' | '$lt' | '$lte';

/** A condition holds if any value at its path matches. */
export type Condition = { readonly path: Path } & (
  | { readonly op: Comparison; readonly operand: Operand }
  | { readonly op: '$in'; readonly operands: readonly Operand[] }
  | { readonly op: '$size'; readonly size: number }
  | { readonly op: '$exists' }
  | { readonly op: '$regex'; readonly pattern: string }
  /** The paths of `filter` begin at an element. For `values` they are all `''`. */
  | { readonly op: '$elemMatch'; readonly of: 'values' | 'objects'; readonly filter: FilterNode }
);

/** `$ne`, `$nin` and `"$exists":false` become `$not`, and `$all` becomes an `$and` of `$eq`. */
export type FilterNode =
  | { readonly op: '$and' | '$or'; readonly children: readonly FilterNode[] }
  | { readonly op: '$not'; readonly child: FilterNode }
  | Condition;

/** The filter `{}`. */
export const MATCH_ALL: FilterNode = { op: '$and', children: [] };

/** The parts of a filter that must all hold. None of them is an `$and`. */
export function conjuncts(filter: FilterNode): readonly FilterNode[] {
  return filter.op === '$and' ? filter.children : [filter];
}

export function allOf(filters: readonly FilterNode[]): FilterNode {
  const children: FilterNode[] = [];
  for (const filter of filters) children.push(...conjuncts(filter));
  return children.length === 1 ? children[0]! : { op: '$and', children };
}

/** Appends the path of each condition to `paths`, including the conditions inside `$elemMatch`. */
export function pathsOfFilter(filter: FilterNode, paths: Path[] = []): Path[] {
  if ('path' in filter) paths.push(filter.path);
  if ('children' in filter) for (const child of filter.children) pathsOfFilter(child, paths);
  else if (filter.op === '$not') pathsOfFilter(filter.child, paths);
  else if (filter.op === '$elemMatch') pathsOfFilter(filter.filter, paths);
  return paths;
}

export function operandText(operand: Operand): string {
  return operand !== null && typeof operand === 'object' ? operand.number : JSON.stringify(operand);
}
