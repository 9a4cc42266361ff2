// Checks an update, and turns it into a list of modifiers whose paths do not overlap.

import { errorOrThrow, invalidRequest, type CairnError } from '../../../base/errors.ts';
import { MAX_JSON_DEPTH } from '../../codec/json-scan.ts';
import { safeIntegerOf } from '../decimal.ts';
import { TextValue } from '../draft.ts';
import { foreignTimeOf } from '../filter/foreign-time.ts';
import { FilterParser } from '../filter/parse-filter.ts';
import { parsePath, type Path } from '../filter/path.ts';
import type { JsonText } from '../json-text.ts';
import { pointerTo, shortened } from '../pointer.ts';
import type { Modifier } from './operators.ts';
import { spend } from '../work-budget.ts';

/** The limit for all operators of an update together. */
export const MAX_UPDATE_PATHS = 1000;

const OPERATORS = ['$set', '$unset', '$inc', '$min', '$max', '$push', '$addToSet', '$pull', '$setOnInsert'] as const;
type Operator = (typeof OPERATORS)[number];

/** What to write in place of an operator of MongoDB that Cairn does not have. */
const REMEDIES: ReadonlyMap<string, string> = new Map([
  ['$pop', 'To keep the first or last elements, use $push with "$each":[] and $slice'],
  ['$pullAll', 'Use $pull with $in'],
  ['$rename', 'Use the operation "move" of a JSON patch'],
  ['$currentDate', 'Use $set or $max with the time'],
]);
const ARRAY_MODIFIER = /^\$(?:each|slice|position|sort)$/;

/** The steps of the paths so far. Null marks the end of a path. */
type PathTree = Map<string, PathTree | null>;

/** Throws `invalid_request`. */
export function parseUpdate(text: JsonText): Modifier[] {
  try {
    return new UpdateParser(text).modifiers();
  } catch (error) {
    // The parsers of paths and filters speak of a query.
    const { message } = errorOrThrow(error);
    throw invalidRequest(`the update: ${message}`);
  }
}

class UpdateParser {
  readonly #text: JsonText;
  /** The conditions of all `$pull` operators share the limits of one filter. */
  readonly #filters: FilterParser;
  readonly #paths: PathTree = new Map();

  constructor(text: JsonText) {
    this.#text = text;
    this.#filters = new FilterParser(text, false);
  }

  modifiers(): Modifier[] {
    const text = this.#text;
    if (!text.isObject(0) || text.next(0) === 1) throw this.#unexpected(0, '', 'operators, such as {"$inc":{"n":1}}');
    const modifiers: Modifier[] = [];
    for (const member of text.children(0)) {
      const op = operatorOf(text.string(member));
      if (!text.isObject(member + 1)) throw this.#unexpected(member + 1, `/${op}`, 'an object of paths');
      for (const name of text.children(member + 1)) {
        if (modifiers.length === MAX_UPDATE_PATHS) throw refusal('', `expected at most ${MAX_UPDATE_PATHS} paths`);
        const path = text.string(name);
        const where = shortened(pointerTo([op, path]));
        modifiers.push(this.#modifier(op, this.#path(path, where), name + 1, where));
      }
    }
    return modifiers;
  }

  #path(name: string, where: string): Path {
    // In a filter this path is the whole value, which an empty variable must not replace.
    if (name === '') throw refusal(where, 'the path is empty. To replace the whole value, use a put');
    const path = parsePath(name, where);
    if (!addPath(this.#paths, path)) {
      throw refusal(where, 'the update already changes this path, a parent of it or a part of it');
    }
    return path;
  }

  #modifier(op: Operator, path: Path, value: number, where: string): Modifier {
    const text = this.#text;
    const operand = new TextValue(text, value);
    switch (op) {
      case '$set':
      case '$setOnInsert':
        this.#checkDepth(path.steps.length, value, where);
        return { op, path, operand };
      case '$unset':
        return { op, path, operand };
      case '$inc':
        if (!text.isNumber(value)) throw this.#unexpected(value, where, 'a number');
        return { op, path, operand };
      case '$min':
      case '$max': {
        if (text.isObject(value) || text.isArray(value))
          throw this.#unexpected(value, where, 'a value with an order, such as a number or a string');
        const problem = text.isString(value) ? foreignTimeOf(text.string(value)) : null;
        if (problem !== null) throw refusal(where, problem);
        return { op, path, operand };
      }
      case '$push':
      case '$addToSet':
        return { op, path, ...this.#additions(op, path, value, where) };
      case '$pull':
        return { op, path, operand, condition: text.isObject(value) ? this.#filters.element(value, where) : null };
    }
  }

  /** Reads one value, or `$each` with its modifiers. */
  #additions(op: Operator, path: Path, value: number, where: string): { values: TextValue[]; slice: number | null } {
    const text = this.#text;
    const names = text.isObject(value) ? [...text.children(value)] : [];
    if (!names.some((name) => ARRAY_MODIFIER.test(text.string(name)))) {
      this.#checkDepth(path.steps.length + 1, value, where);
      return { values: [new TextValue(text, value)], slice: null };
    }
    const each = names.find((name) => text.isAscii(name, '$each'));
    const limit = op === '$push' ? names.find((name) => text.isAscii(name, '$slice')) : undefined;
    const other = names.find((name) => name !== each && name !== limit);
    if (other !== undefined) {
      throw this.#unexpected(other, where, op === '$push' ? 'only $each and $slice' : 'only $each');
    }
    if (each === undefined) throw refusal(where, '$slice needs $each, which may be []');
    if (!text.isArray(each + 1)) throw this.#unexpected(each + 1, `${where}/$each`, 'an array');
    this.#checkDepth(path.steps.length, each + 1, where);
    const elements = text.children(each + 1);
    spend(6 * elements.length);
    const values = Array.from(elements, (element) => new TextValue(text, element));
    if (limit === undefined) return { values, slice: null };
    const slice = text.isNumber(limit + 1) ? safeIntegerOf(text.source(limit + 1)) : null;
    if (slice === null) throw this.#unexpected(limit + 1, `${where}/$slice`, 'a whole number');
    return { values, slice };
  }

  #checkDepth(parents: number, value: number, where: string): void {
    if (parents + this.#text.depth(value) <= MAX_JSON_DEPTH) return;
    throw refusal(where, `the result would be nested more than ${MAX_JSON_DEPTH} levels deep`);
  }

  #unexpected(value: number, where: string, expected: string): CairnError {
    return refusal(where, `expected ${expected}, found ${shortened(this.#text.source(value))}`);
  }
}

function operatorOf(name: string): Operator {
  const op = OPERATORS.find((each) => each === name);
  if (op !== undefined) return op;
  const found = JSON.stringify(shortened(name));
  if (!name.startsWith('$')) {
    const advice =
      name === 'upsert'
        ? 'It is an option of the call, as in ?upsert=true'
        : 'The operator comes before the path, as in {"$set":{"a":1},"$inc":{"n":1}}';
    throw refusal('', `expected only operators, found the member ${found}. ${advice}`);
  }
  const remedy = REMEDIES.get(name) ?? 'Names are case-sensitive, and Cairn has no other operators';
  throw refusal('', `expected one of ${OPERATORS.join(', ')}, found ${found}. ${remedy}`);
}

/** Returns false if the path equals an earlier path, or if one of the two leads into the other. */
function addPath(paths: PathTree, { steps }: Path): boolean {
  spend(24 * (steps.length - 1));
  let tree = paths;
  const names = steps.map(String);
  for (const name of names.slice(0, -1)) {
    const child = tree.get(name);
    if (child === null) return false;
    const next: PathTree = child ?? new Map();
    tree.set(name, next);
    tree = next;
  }
  const last = names.at(-1)!;
  if (tree.has(last)) return false;
  tree.set(last, null);
  return true;
}

function refusal(where: string, problem: string): CairnError {
  return invalidRequest(where === '' ? problem : `${where}: ${problem}`);
}
