// Tells whether one filter matches every value that another filter matches, if the two differ only in their bounds.

import { compareNumbers } from '../decimal.ts';
import { isContainer, operandText, operandTime, type FilterNode, type Operand } from './filter.ts';

/** The text of such times has the order of their instants. */
const UTC_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z$/;

/** Filters have the same shape if they differ only in bounds that are numbers, or times in UTC with the same length. */
export function filterShapeOf(filter: FilterNode): string {
  if ('children' in filter) return `${filter.op}(${filter.children.map(filterShapeOf).join()})`;
  if (filter.op === '$not') return `$not(${filterShapeOf(filter.child)})`;
  const path = JSON.stringify(filter.path.canonical);
  if (filter.op === '$elemMatch') return `${path}${filter.of}(${filterShapeOf(filter.filter)})`;
  if (!('operand' in filter)) return JSON.stringify(filter);
  return path + filter.op + (filter.op === '$eq' ? operandText(filter.operand) : shapeOfBound(filter.operand));
}

function shapeOfBound(bound: Operand): string {
  if (typeof bound === 'string' && UTC_TIME.test(bound) && operandTime(bound) !== null) return `time${bound.length}`;
  return bound !== null && typeof bound === 'object' && !isContainer(bound) ? 'number' : operandText(bound);
}

/** Both filters must have the same shape. */
export function includes(wide: FilterNode, narrow: FilterNode): boolean {
  if ('children' in wide) return wide.children.every((each, i) => includes(each, (narrow as typeof wide).children[i]!));
  if (wide.op === '$not') return includes((narrow as typeof wide).child, wide.child);
  if (wide.op === '$elemMatch') return includes(wide.filter, (narrow as typeof wide).filter);
  if (!('operand' in wide)) return true;
  const [a, b] = [operandText(wide.operand), operandText((narrow as typeof wide).operand)];
  if (a === b) return true;
  // Doubles decide most comparisons, and cost far less than exact digits.
  const order = typeof wide.operand === 'string' ? (a < b ? -1 : 1) : Number(a) - Number(b) || compareNumbers(a, b);
  return wide.op === '$lt' || wide.op === '$lte' ? order >= 0 : order <= 0;
}
