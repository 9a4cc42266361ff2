// A parsed filter. It is plain data, so it can go to a worker, and the planner can inspect it.

import { featureMissing, type Features } from '../../../base/versions.ts';
import { respelledInUtc } from './foreign-time.ts';
import type { Path } from './path.ts';
import { OrderedText } from './time.ts';

/** A number is kept as its JSON text, with all its digits. So is a *container*, which only an equality may have. */
export type Operand = null | boolean | string | { readonly number: string } | Container;

/** An object or an array. */
interface Container {
  readonly json: string;
}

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

/** Appends each condition to `conditions`, including the conditions inside `$elemMatch`. */
export function conditionsOf(filter: FilterNode, conditions: Condition[] = []): Condition[] {
  if ('path' in filter) conditions.push(filter);
  if ('children' in filter) for (const child of filter.children) conditionsOf(child, conditions);
  else if (filter.op === '$not') conditionsOf(filter.child, conditions);
  else if (filter.op === '$elemMatch') conditionsOf(filter.filter, conditions);
  return conditions;
}

export function operandsOf(condition: Condition): readonly Operand[] {
  if (condition.op === '$in') return condition.operands;
  return 'operand' in condition ? [condition.operand] : [];
}

export function isContainer(operand: Operand): operand is Container {
  return operand !== null && typeof operand === 'object' && 'json' in operand;
}

/** Throws `not_implemented` if another node of the cluster might be unable to read the filter. */
export function requireFilterFeatures(features: Features, filter: FilterNode): void {
  if (features.has('container-operands')) return;
  if (conditionsOf(filter).some((condition) => operandsOf(condition).some(isContainer)))
    throw featureMissing('container-operands', 'an equality with an object or an array');
}

/** Returns null unless the operand is a time. */
export function operandTime(operand: Operand): OrderedText | null {
  return typeof operand === 'string' ? OrderedText.ofTime(operand) : null;
}

/** The bounds of ranges that are compared with times by their instants. */
export function timeBoundsOf(filter: FilterNode): OrderedText[] {
  return conditionsOf(filter).flatMap((each) => {
    if (!('operand' in each) || each.op === '$eq' || typeof each.operand !== 'string') return [];
    return OrderedText.ofTime(respelledInUtc(each.operand) ?? each.operand) ?? [];
  });
}

export function operandText(operand: Operand): string {
  if (operand === null || typeof operand !== 'object') return JSON.stringify(operand);
  return isContainer(operand) ? operand.json : operand.number;
}
