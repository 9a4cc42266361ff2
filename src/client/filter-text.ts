// Filters and updates have the encoder of values, so a filter finds what a put has stored. That encoder leaves out a
// member that is undefined. A filter that loses a condition in this way matches more values than its author meant, and
// a program may go on to change or show them. So a condition or an operator that JSON would leave out is a TypeError.

import { isUint8Array } from 'node:util/types';
import { jsonProblem } from '../encoding/codec/json-scan.ts';
import { invalid } from './errors.ts';
import { found, typeTagOf } from './found.ts';
import { jsonText, ownJson, pointerToken } from './json-value.ts';
import type { UpdateOperators } from './update-types.ts';

/** A path may begin with `$` too, as `$.tags[0]` does. */
const OPERATOR = /^\$\w+$/;

/** The JSON text of a filter, which is given as an object or as JSON text in bytes. */
export function filterText(filter: unknown, where = 'options.filter'): string {
  if (isUint8Array(filter)) {
    const problem = jsonProblem(filter, 0, filter.length);
    if (problem !== null) throw invalid('invalid_request', `${where}: ${problem.message}`);
    return Buffer.from(filter.buffer, filter.byteOffset, filter.length).toString('utf8');
  }
  // The encoder comes first, because it refuses an object that contains itself.
  const text = jsonText(filter, where);
  checkConditions(filter, `${where} at `);
  return text;
}

/** The JSON text of an update. A path of `$set` that is undefined is left out, as a member of a value is. */
export function updateText(update: UpdateOperators, where: string): string {
  if (!isObject(update) || typeTagOf(update) !== 'Object') {
    throw new TypeError(`${where}: expected an object such as { $set: { city: "Oslo" } }, found ${found(update)}`);
  }
  // JSON leaves out `{ $set: undefined }`, and a node refuses an update without operators.
  const operators = Object.entries(update).map(([name, paths]) => [name, paths === undefined ? {} : paths]);
  const text = jsonText(Object.fromEntries(operators), where);
  const filters = '$arrayFilters' in update && Array.isArray(update.$arrayFilters) ? update.$arrayFilters : [];
  for (const [i, filter] of filters.entries()) checkConditions(filter, `${where} at /$arrayFilters/${i}`);
  keptMembers(update.$unset, `${where} at /$unset`);
  for (const { value, place } of keptMembers(update.$pull, `${where} at /$pull`)) checkConditions(value, place);
  for (const operator of ['$push', '$addToSet'] as const) {
    for (const [path, operand] of Object.entries(update[operator] ?? {})) {
      if (!isObject(operand) || !('$each' in operand) || Array.isArray(ownJson(operand.$each, '$each'))) continue;
      // JSON may leave `$each` out, and the rest of the operand would then be added as an element.
      const place = `${where} at /${operator}/${pointerToken(path)}/$each`;
      throw new TypeError(`${place}: expected an array, found ${found(operand.$each)}; pass [] to add nothing`);
    }
  }
  return text;
}

/** Checks an object of conditions or operators. It does not look into their operands, which are values. */
function checkConditions(conditions: unknown, parent: string): void {
  for (const { name, value, place } of keptMembers(conditions, parent)) {
    if ((name === '$and' || name === '$or') && Array.isArray(value)) {
      for (const [i, filter] of value.entries()) checkConditions(filter, `${place}/${i}`);
    } else if (OPERATOR.test(name) ? name === '$not' || name === '$elemMatch' : hasOperators(value)) {
      checkConditions(value, place);
    }
  }
}

/** Some query builders use symbols as operators. */
function hasOperators(condition: unknown): boolean {
  if (!isObject(condition)) return false;
  if (Object.keys(condition).some((name) => OPERATOR.test(name))) return true;
  return !isInstance(condition) && Object.getOwnPropertySymbols(condition).length > 0;
}

interface Member {
  readonly name: string;
  /** The result of `toJSON`, if the member has that method. */
  readonly value: unknown;
  /** Names the member in errors. */
  readonly place: string;
}

/** Returns the members of an object, and throws if JSON would leave one out. Other values have no members. */
function keptMembers(object: unknown, parent: string): Member[] {
  if (!isObject(object)) return [];
  // JSON does not see the getters of a class.
  if (isInstance(object) || Object.getOwnPropertySymbols(object).length > 0) {
    const what = 'an instance of a class, or an object with a symbol as a name';
    throw new TypeError(`${parent.replace(/ at $/, '')}: found ${what}; give a plain object`);
  }
  return Object.entries(object).map(([name, given]) => {
    const value = ownJson(given, name);
    const place = `${parent}/${pointerToken(name)}`;
    if (value !== undefined && typeof value !== 'function' && typeof value !== 'symbol') return { name, value, place };
    const remedy = 'leave the member out, or write null for a missing value';
    throw new TypeError(`${place}: expected a JSON-serializable value, found ${found(value)}; ${remedy}`);
  });
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** A plain object may be of another realm, as in Jest. */
function isInstance(object: object): boolean {
  const prototype = Object.getPrototypeOf(object) as object | null;
  return prototype !== null && Object.getPrototypeOf(prototype) !== null;
}
