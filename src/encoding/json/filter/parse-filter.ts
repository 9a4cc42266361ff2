import { errorOrThrow } from '../../../base/errors.ts';
import { validateJson } from '../../codec/json-scan.ts';
import { safeIntegerOf } from '../decimal.ts';
import { JsonText } from '../json-text.ts';
import { pointerTo, shortened } from '../pointer.ts';
import { foreignSyntaxOf } from '../schema/foreign-syntax.ts';
import { unicodeClassCount } from '../schema/pattern.ts';
import { allOf, type FilterNode, type Operand } from './filter.ts';
import { foreignTimeOf } from './foreign-time.ts';
import { isJsonPath, jsonPathTo, parsePath, parseStoredPath, type Path } from './path.ts';
import { invalidQuery, queryTooLarge } from './refusal.ts';
import { compileRegex, MAX_REGEX_INSTRUCTIONS, MAX_UNICODE_CLASSES } from './regex.ts';
import { spend } from '../work-budget.ts';

export const MAX_QUERY_BYTES = 64 * 1024;
export const MAX_CONDITIONS = 100;
export const MAX_IN_VALUES = 1000;

const WHOLE_VALUE = parsePath('', '');
const OPERATORS = '$eq, $ne, $gt, $gte, $lt, $lte, $in, $nin, $all, $size, $exists, $regex, $not or $elemMatch';
const OPERATOR_NAMES = OPERATORS.split(/, | or /);

/** What to write in place of an operator of MongoDB that Cairn does not have. */
const REMEDIES: ReadonlyMap<string, string> = new Map([
  ['$options', 'To ignore case, begin the pattern with (?i)'],
  ['$nor', 'Write each condition with $ne, $nin or $not'],
  ['$type', 'A range matches only values of its type: {"$gte":""} finds all strings'],
  ['$text', 'Search a string with $regex'],
  ['$mod', 'Use `cairn sql` to compute with values'],
  ['$expr', 'Use `cairn sql` to compute with values'],
  ['$where', 'Use `cairn sql` to compute with values'],
  ['$date', 'Write a time as a string, such as "2026-11-01T00:00:00Z"'],
]);

interface Member {
  readonly name: string;
  readonly value: number;
  readonly where: string;
}

/** Parses the filter that is at `where` in a request. Throws `invalid_query` and `too_large`. */
export function parseFilter(text: JsonText, value: number, where: string): FilterNode {
  return new FilterParser(text, false).filter(value, where);
}

/**
 * Parses a filter that comes alone, as that of a watch does. A filter that `isAccepted` already, such as that of a stored
 * feed, may have patterns and bounds that are refused in a new filter.
 */
export function parseFilterText(text: string, isAccepted = false): FilterNode {
  const where = '/filter';
  const bytes = Buffer.from(text);
  if (bytes.length > MAX_QUERY_BYTES)
    throw queryTooLarge(where, `expected a filter of at most ${MAX_QUERY_BYTES} bytes, found ${bytes.length}`);
  spend(32 + bytes.length / 8);
  try {
    validateJson(bytes, 0, bytes.length);
  } catch (error) {
    throw invalidQuery(where, `${errorOrThrow(error).message}. A filter is JSON, such as {"status":"open"}`);
  }
  return new FilterParser(new JsonText(bytes), isAccepted).filter(0, where);
}

/** A condition for one element of an array: operators for its value, or a filter for the members of an object. */
export interface ElementFilter {
  readonly of: 'values' | 'objects';
  readonly filter: FilterNode;
}

export class FilterParser {
  readonly #text: JsonText;
  readonly #isAccepted: boolean;
  #conditions = 0;
  #pathBytes = 0;
  #instructions = 0;
  #unicodeClasses = 0;

  constructor(text: JsonText, isAccepted: boolean) {
    this.#text = text;
    this.#isAccepted = isAccepted;
  }

  filter(value: number, where: string): FilterNode {
    if (!this.#text.isObject(value)) throw this.#unexpected(value, where, 'a filter, such as {"status":"open"}');
    return allOf(this.#members(value, where).map((member) => this.#clause(member)));
  }

  element(value: number, where: string): ElementFilter {
    if (this.#beginsWithOperator(value) && !['$and', '$or'].includes(this.#text.string(value + 1)))
      return { of: 'values', filter: this.#operators(WHOLE_VALUE, value, where) };
    return { of: 'objects', filter: this.filter(value, where) };
  }

  #clause(member: Member): FilterNode {
    const { name, value, where } = member;
    if (name === '$and' || name === '$or') return this.#combination(name, member);
    if (isOperator(name)) {
      const remedy =
        REMEDIES.get(name) ??
        'Other operators follow a path, as in {"total":{"$gt":1}}. Write a name with a "$" as a JSON pointer: "/$ref"';
      throw invalidQuery(where, `expected a path, $and or $or, found ${shortened(name)}. ${remedy}`);
    }
    const path = this.#isAccepted ? parseStoredPath(name, where) : parsePath(name, where);
    if (this.#beginsWithOperator(value)) return this.#operators(path, value, where);
    this.#count(where);
    return { op: '$eq', path, operand: this.#plainOperand(value, where) };
  }

  #combination(op: '$and' | '$or', { value, where }: Member): FilterNode {
    const items = this.#text.isArray(value) ? [...this.#text.children(value)] : [];
    if (items.length === 0) throw this.#unexpected(value, where, 'an array of one or more filters');
    const children = items.map((item, i) => {
      // An empty filter costs time for each value too.
      if (this.#text.next(item) === item + 1) this.#count(where);
      return this.filter(item, `${where}/${i}`);
    });
    return op === '$and' || children.length === 1 ? allOf(children) : { op, children };
  }

  #operators(path: Path, value: number, where: string): FilterNode {
    return allOf(this.#members(value, where).map((member) => this.#operator(path, member)));
  }

  #operator(path: Path, { name, value, where }: Member): FilterNode {
    this.#count(where);
    this.#countPath(path, where);
    switch (name) {
      case '$eq':
        return { op: name, path, operand: this.#operand(value) };
      case '$ne':
        return not({ op: '$eq', path, operand: this.#plainOperand(value, where) });
      case '$gt':
      case '$gte':
      case '$lt':
      case '$lte':
        if (!this.#text.isNumber(value) && !this.#text.isString(value))
          throw this.#unexpected(value, where, 'a number or a string as the end of a range');
        if (this.#text.isString(value)) this.#refuse(where, foreignTimeOf(this.#text.string(value)));
        return { op: name, path, operand: this.#operand(value) };
      case '$in':
        return { op: name, path, operands: this.#operands(value, where) };
      case '$nin':
        return not({ op: '$in', path, operands: this.#operands(value, where) });
      case '$all':
        return this.#all(path, value, where);
      case '$size':
        return { op: name, path, size: this.#size(value, where) };
      case '$exists':
        if (!this.#text.isBoolean(value)) throw this.#unexpected(value, where, 'true or false');
        return this.#text.source(value) === 'true' ? { op: name, path } : not({ op: name, path });
      case '$regex':
        return { op: name, path, pattern: this.#pattern(value, where) };
      case '$not':
        if (!this.#beginsWithOperator(value))
          throw this.#unexpected(value, where, 'operators, such as {"$gt":1} or {"$eq":"open"}');
        return not(this.#operators(path, value, where));
      case '$elemMatch':
        return { op: name, path, ...this.element(value, where) };
      default: {
        const remedy = REMEDIES.get(name) ?? otherRemedy(name, path);
        throw invalidQuery(where, `expected ${OPERATORS}, found ${shortened(name)}. ${remedy}`);
      }
    }
  }

  #all(path: Path, value: number, where: string): FilterNode {
    const operands = this.#operands(value, where);
    // As in MongoDB, an empty list matches nothing.
    if (operands.length === 0) return { op: '$in', path, operands };
    this.#count(where, operands.length - 1);
    this.#countPath(path, where, operands.length - 1);
    return allOf(operands.map((operand) => ({ op: '$eq', path, operand })));
  }

  #size(value: number, where: string): number {
    const size = this.#text.isNumber(value) ? safeIntegerOf(this.#text.source(value)) : null;
    if (size === null || size < 0) throw this.#unexpected(value, where, 'a whole number of elements, 0 or more');
    return size;
  }

  #pattern(value: number, where: string): string {
    if (!this.#text.isString(value)) throw this.#unexpected(value, where, 'a regular expression as a string');
    const pattern = this.#text.string(value);
    this.#refuse(where, foreignSyntaxOf(pattern));
    this.#unicodeClasses += unicodeClassCount(pattern);
    if (this.#unicodeClasses > MAX_UNICODE_CLASSES && !this.#isAccepted) {
      const expected = `expected at most ${MAX_UNICODE_CLASSES} Unicode classes such as \\p{L} in all patterns`;
      throw queryTooLarge(where, `${expected}. Repeat a class with + or a count`);
    }
    this.#instructions += compileRegex(pattern, where).instructions;
    if (this.#instructions > MAX_REGEX_INSTRUCTIONS) {
      const problem =
        'the $regex patterns are too complex: ' +
        `expected at most ${MAX_REGEX_INSTRUCTIONS} instructions in all after compiling`;
      throw queryTooLarge(where, `${problem}, found ${this.#instructions}. Use fewer patterns, or shorter ones`);
    }
    return pattern;
  }

  #operands(value: number, where: string): Operand[] {
    if (!this.#text.isArray(value)) throw this.#unexpected(value, where, 'an array of values');
    const items = [...this.#text.children(value)];
    if (items.length > MAX_IN_VALUES) {
      const message = `expected at most ${MAX_IN_VALUES} values, found ${items.length}. Divide them among several requests`;
      throw queryTooLarge(where, message);
    }
    return items.map((item, i) => this.#plainOperand(item, `${where}/${i}`));
  }

  #operand(value: number): Operand {
    const text = this.#text;
    if (text.isString(value)) return text.string(value);
    if (text.isNumber(value)) return { number: text.source(value) };
    if (text.isBoolean(value)) return text.source(value) === 'true';
    return text.isNull(value) ? null : { json: text.source(value) };
  }

  /** Outside of `$eq`, an operand must not have a name that is an operator, or empty, which is what a shell leaves of one. */
  #plainOperand(value: number, where: string): Operand {
    const text = this.#text;
    spend(8 * (text.next(value) - value));
    let mistake: string | undefined;
    for (let inner = value; inner < text.next(value) && mistake === undefined; inner++) {
      const names = text.isObject(inner) ? Array.from(text.children(inner), (name) => text.string(name)) : [];
      mistake = names.find((name) => name === '' || OPERATOR_NAMES.includes(name));
    }
    if (mistake === undefined) return this.#operand(value);
    const remedy =
      mistake === ''
        ? 'A shell removes an operator such as $gt in double quotes: put the filter in single quotes'
        : `${mistake} must follow a path, as in {"address.zip":{"$gt":1}}`;
    throw this.#unexpected(value, where, 'a value to compare with', `. ${remedy}. To match this object, use $eq`);
  }

  /** Rejects duplicate names, because ignoring one of two conditions would return too many results. */
  #members(object: number, where: string): Member[] {
    const members: Member[] = [];
    for (const child of this.#text.children(object)) {
      const name = this.#text.string(child);
      spend(16 + name.length / 2);
      const member = { name, value: child + 1, where: where + pointerTo([name]) };
      if (members.length > MAX_CONDITIONS) throw tooManyConditions(member.where);
      if (members.some((other) => other.name === name)) {
        const remedy = 'Put all operators of a path into one object, or use $and';
        throw invalidQuery(member.where, `the name ${shortened(name)} appears twice. ${remedy}`);
      }
      members.push(member);
    }
    return members;
  }

  #beginsWithOperator(value: number): boolean {
    const text = this.#text;
    return text.isObject(value) && text.next(value) > value + 1 && isOperator(text.string(value + 1));
  }

  #count(where: string, conditions = 1): void {
    this.#conditions += conditions;
    if (this.#conditions > MAX_CONDITIONS) throw tooManyConditions(where);
  }

  /** Each condition carries a copy of its path to other nodes, so `$all` could expand one path to megabytes. */
  #countPath({ text }: Path, where: string, conditions = 1): void {
    this.#pathBytes += conditions * Buffer.byteLength(text);
    if (this.#pathBytes <= MAX_QUERY_BYTES) return;
    const expected =
      `the paths of the filter exceed ${MAX_QUERY_BYTES} bytes, ` + 'counted once for each of their conditions';
    throw queryTooLarge(where, `${expected}. Put fewer conditions on long paths`);
  }

  #refuse(where: string, problem: string | null): void {
    if (problem !== null && !this.#isAccepted) throw invalidQuery(where, problem);
  }

  #unexpected(value: number, where: string, expected: string, remedy = ''): Error {
    return invalidQuery(where, `expected ${expected}, found ${shortened(this.#text.source(value))}${remedy}`);
  }
}

function isOperator(name: string): boolean {
  return name.startsWith('$') && !isJsonPath(name);
}

function not(child: FilterNode): FilterNode {
  return { op: '$not', child };
}

function otherRemedy(name: string, path: Path): string {
  if (name === '$and' || name === '$or') return `${name} comes before the paths, as in {"${name}":[{"a":1},{"b":2}]}`;
  if (name.startsWith('$')) return 'Cairn has no other operators. To match an object with this member, use $eq';
  const inner = isJsonPath(path.text) ? jsonPathTo([...path.steps, name]) : path.canonical + pointerTo([name]);
  return `Give the member a path of its own, such as ${JSON.stringify(shortened(inner))}`;
}

function tooManyConditions(where: string): Error {
  const remedy = 'Use $in for many values of one path';
  return queryTooLarge(where, `a filter may have at most ${MAX_CONDITIONS} conditions. ${remedy}`);
}
