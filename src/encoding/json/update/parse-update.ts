// Checks an update, and turns it into a list of modifiers whose paths do not overlap.

import { errorOrThrow, invalidRequest, type CairnError } from '../../../base/errors.ts';
import { MAX_JSON_DEPTH } from '../../codec/json-scan.ts';
import { safeIntegerOf } from '../decimal.ts';
import { TextValue } from '../draft.ts';
import type { FilterNode } from '../filter/filter.ts';
import { foreignTimeOf } from '../filter/foreign-time.ts';
import { FilterParser } from '../filter/parse-filter.ts';
import type { JsonText } from '../json-text.ts';
import { pointerTo, shortened } from '../pointer.ts';
import type { Modifier } from './operators.ts';
import { addPath, ALL_ELEMENTS, parseUpdatePath, Selector, type PathTree, type UpdatePath } from './update-path.ts';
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
/** Where the options of an update belong. */
const ADVICE: ReadonlyMap<string, string> = new Map([
  ['upsert', 'It is an option of the call, as in ?upsert=true'],
  ['arrayFilters', 'Within an update, its name is $arrayFilters'],
]);
const ARRAY_MODIFIER = /^\$(?:each|slice|position|sort)$/;
const ARRAY_FILTERS = '$arrayFilters';
const SELECTOR_NAME = /^[a-z][a-zA-Z\d]*$/;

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
  /** The conditions of all `$pull` operators and array filters share the limits of one filter. */
  readonly #filters: FilterParser;
  readonly #paths: PathTree = new Map();
  readonly #selectors = new Map<string, Selector>();
  readonly #unusedNames = new Set<string>();

  constructor(text: JsonText) {
    this.#text = text;
    this.#filters = new FilterParser(text, false);
  }

  modifiers(): Modifier[] {
    const text = this.#text;
    if (!text.isObject(0) || text.next(0) === 1) throw this.#unexpected(0, '', 'operators, such as {"$inc":{"n":1}}');
    const modifiers: Modifier[] = [];
    const members = text.children(0);
    for (const member of members) if (text.isAscii(member, ARRAY_FILTERS)) this.#addSelectors(member + 1);
    for (const member of members) {
      if (text.isAscii(member, ARRAY_FILTERS)) continue;
      const op = operatorOf(text.string(member));
      if (!text.isObject(member + 1)) throw this.#unexpected(member + 1, `/${op}`, 'an object of paths');
      for (const name of text.children(member + 1)) {
        if (modifiers.length === MAX_UPDATE_PATHS) throw refusal('', `expected at most ${MAX_UPDATE_PATHS} paths`);
        const path = text.string(name);
        const where = shortened(pointerTo([op, path]));
        modifiers.push(this.#modifier(op, this.#path(path, where), name + 1, where));
      }
    }
    const [unused] = this.#unusedNames;
    if (unused === undefined) return modifiers;
    throw refusal(
      `/${ARRAY_FILTERS}`,
      `no path has the step $[${shortened(unused)}]. Add it to a path, or remove its filter`,
    );
  }

  #addSelectors(list: number): void {
    const text = this.#text;
    if (!text.isArray(list)) throw this.#unexpected(list, `/${ARRAY_FILTERS}`, 'an array of filters');
    for (const [i, value] of text.children(list).entries()) {
      const where = `/${ARRAY_FILTERS}/${i}`;
      const names = new Set<string>();
      const filter = withoutFirstSteps(this.#filters.filter(value, where), names);
      const [name = ''] = names;
      if (names.size !== 1 || !SELECTOR_NAME.test(name)) {
        const rule = 'paths that all begin with one name of letters and digits, whose first letter is lower case';
        throw this.#unexpected(value, where, `${rule}, as in {"line.sku":"tea"}`);
      }
      if (this.#selectors.has(name)) throw refusal(where, `$[${shortened(name)}] has two filters. Join them into one`);
      this.#selectors.set(name, new Selector(name, filter));
      this.#unusedNames.add(name);
    }
  }

  #selector(name: string, where: string): Selector {
    this.#unusedNames.delete(name);
    const selector = name === '' ? ALL_ELEMENTS : this.#selectors.get(name);
    if (selector !== undefined) return selector;
    const remedy = `Pass one whose paths begin with that name, such as {"line.sku":"tea"} for $[line], in the option arrayFilters or the member ${ARRAY_FILTERS}`;
    throw refusal(where, `$[${shortened(name)}] has no array filter. ${remedy}`);
  }

  #path(name: string, where: string): UpdatePath {
    // In a filter this path is the whole value, which an empty variable must not replace.
    if (name === '') throw refusal(where, 'the path is empty. To replace the whole value, use a put');
    const path = parseUpdatePath(name, where, (selector) => this.#selector(selector, where));
    if (!addPath(this.#paths, path.steps)) {
      throw refusal(where, 'the update already changes this path, a parent of it or a part of it');
    }
    return path;
  }

  #modifier(op: Operator, path: UpdatePath, value: number, where: string): Modifier {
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
  #additions(
    op: Operator,
    path: UpdatePath,
    value: number,
    where: string,
  ): { values: TextValue[]; slice: number | null } {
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
    const advice = ADVICE.get(name) ?? 'The operator comes before the path, as in {"$set":{"a":1},"$inc":{"n":1}}';
    throw refusal('', `expected only operators, found the member ${found}. ${advice}`);
  }
  const remedy = REMEDIES.get(name) ?? 'Names are case-sensitive, and Cairn has no other operators';
  throw refusal('', `expected one of ${OPERATORS.join(', ')}, found ${found}. ${remedy}`);
}

/** Makes the paths of an array filter begin at the element, and collects the names that they began with. */
function withoutFirstSteps(filter: FilterNode, names: Set<string>): FilterNode {
  if ('children' in filter)
    return { ...filter, children: filter.children.map((each) => withoutFirstSteps(each, names)) };
  if (filter.op === '$not') return { ...filter, child: withoutFirstSteps(filter.child, names) };
  const [name = '', ...steps] = filter.path.steps;
  names.add(String(name));
  return { ...filter, path: { ...filter.path, steps } };
}

function refusal(where: string, problem: string): CairnError {
  return invalidRequest(where === '' ? problem : `${where}: ${problem}`);
}
