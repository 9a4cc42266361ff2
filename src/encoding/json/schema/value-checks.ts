import { NINE, ZERO } from '../../codec/json-scan.ts';
import { compareNumbers, isMultiple, isWhole } from '../decimal.ts';
import { TextValue } from '../draft.ts';
import { equalValues } from '../equal.ts';
import type { JsonText } from '../json-text.ts';
import { shortened } from '../pointer.ts';
import type { Check, CheckRun } from './check-run.ts';
import type { Pattern } from './pattern.ts';
import type { SchemaObject } from './schema-object.ts';

/** Numbers with up to this many digits are exact as doubles. */
const MAX_EXACT_DIGITS = 15;

/**
 * The keywords for values of any type, for numbers and for strings. Patterns throw
 * `invalid_request`.
 */
export function valueChecks(schema: SchemaObject): Check[] {
  return [...typeCheck(schema), ...enumChecks(schema), ...numberChecks(schema), ...stringChecks(schema)];
}

const IS_OF_TYPE: Readonly<Record<string, (text: JsonText, value: number) => boolean>> = {
  array: (text, value) => text.isArray(value),
  boolean: (text, value) => text.isBoolean(value),
  integer: (text, value) => text.isNumber(value) && isInteger(text, value),
  null: (text, value) => text.isNull(value),
  number: (text, value) => text.isNumber(value),
  object: (text, value) => text.isObject(value),
  string: (text, value) => text.isString(value),
};

function typeCheck(schema: SchemaObject): Check[] {
  if (!schema.has('type')) return [];
  const isList = schema.text.isArray(schema.position('type'));
  const types = isList ? schema.strings('type') : [schema.string('type')];
  const tests = types.map((type) => IS_OF_TYPE[type]!);
  const expected = types.map((type) => (type === 'null' ? type : `${/^[aeio]/.test(type) ? 'an' : 'a'} ${type}`));
  const [first] = tests;
  const isOfType: (text: JsonText, value: number) => boolean =
    first !== undefined && tests.length === 1 ? first : (text, value) => tests.some((test) => test(text, value));
  return [(run, value) => isOfType(run.text, value) || run.fail(expected.join(' or '), value, 'type')];
}

function enumChecks(schema: SchemaObject): Check[] {
  const checks: Check[] = [];
  for (const keyword of ['const', 'enum']) {
    if (!schema.has(keyword)) continue;
    const { text } = schema;
    const position = schema.position(keyword);
    const values = keyword === 'const' ? [position] : [...text.children(position)];
    const allowed = values.map((value) => new TextValue(text, value));
    const steps = allowed.reduce((sum, { byteLength }) => sum + 1 + (byteLength >> 5), 0);
    const list = shortened(values.map((value) => text.source(value)).join(', '));
    const expected = values.length === 1 ? list : `one of ${list}`;
    const kind = values.length === 1 ? 'const' : 'other';
    checks.push((run, value) => {
      const found = new TextValue(run.text, value);
      run.spend(steps + allowed.length * (found.byteLength >> 5));
      return allowed.some((each) => equalValues(each, found)) || run.fail(expected, value, kind);
    });
  }
  return checks;
}

const BOUNDS: Readonly<Record<string, readonly [expected: string, holds: (difference: number) => boolean]>> = {
  minimum: ['a number of at least', (difference) => difference >= 0],
  maximum: ['a number of at most', (difference) => difference <= 0],
  exclusiveMinimum: ['a number above', (difference) => difference > 0],
  exclusiveMaximum: ['a number below', (difference) => difference < 0],
};

function numberChecks(schema: SchemaObject): Check[] {
  const checks: Check[] = [];
  for (const [keyword, [expected, holds]] of Object.entries(BOUNDS)) {
    if (!schema.has(keyword)) continue;
    const bound = schema.number(keyword);
    const exactBound = /^-?\d{1,15}$/.test(bound) ? Number(bound) : null;
    checks.push((run, value) => {
      if (!run.text.isNumber(value)) return true;
      const exact = exactBound === null ? null : digitsAt(run.text, value);
      if (exact !== null) return holds(exact - exactBound!) || run.fail(`${expected} ${bound}`, value);
      return holds(compareNumbers(numberAt(run, value), bound)) || run.fail(`${expected} ${bound}`, value);
    });
  }
  if (schema.has('multipleOf')) {
    const divisor = schema.number('multipleOf');
    checks.push((run, value) => {
      if (!run.text.isNumber(value)) return true;
      const source = numberAt(run, value);
      // Division of long numbers takes quadratic time.
      run.spend((source.length * source.length) >> 6);
      return isMultiple(source, divisor) || run.fail(`a multiple of ${divisor}`, value);
    });
  }
  return checks;
}

function numberAt(run: CheckRun, value: number): string {
  const source = run.text.source(value);
  run.spend(source.length >> 3);
  return source;
}

/** A number of few digits without sign, fraction and exponent; null for others. */
function digitsAt(text: JsonText, value: number): number | null {
  const { bytes } = text;
  const [start, end] = [text.start(value), text.end(value)];
  if (end - start > MAX_EXACT_DIGITS) return null;
  let number = 0;
  for (let i = start; i < end; i++) {
    const byte = bytes[i]!;
    if (byte < ZERO || byte > NINE) return null;
    number = number * 10 + byte - ZERO;
  }
  return number;
}

function isInteger(text: JsonText, value: number): boolean {
  return digitsAt(text, value) !== null || isWhole(text.source(value));
}

function stringChecks(schema: SchemaObject): Check[] {
  const checks: Check[] = [];
  const [min, max] = [schema.count('minLength', 0), schema.count('maxLength', Infinity)];
  if (min > 0 || max < Infinity) {
    checks.push((run, value) => {
      if (!run.text.isString(value)) return true;
      const length = characters(run, value);
      return length < min
        ? run.fail(`a string of at least ${min} characters`, value)
        : length <= max || run.fail(`a string of at most ${max} characters`, value);
    });
  }
  if (schema.has('pattern')) {
    const source = schema.string('pattern');
    const pattern = schema.patterns.get(source);
    const expected = `a string that matches ${shortened(source)}`;
    checks.push(
      (run, value) => !run.text.isString(value) || matchesPattern(run, pattern, value) || run.fail(expected, value),
    );
  }
  return checks;
}

/** Whether a string, or the name of a member, matches. */
export function matchesPattern(run: CheckRun, pattern: Pattern, value: number): boolean {
  const { text } = run;
  const { isMatch, steps } = pattern.search(text.bytes, text.start(value), text.end(value), run.stepsLeft);
  run.spend(steps);
  return isMatch === true;
}

/** Unicode characters, as JSON Schema counts them. */
function characters(run: CheckRun, value: number): number {
  const { text } = run;
  const [start, end] = [text.start(value) + 1, text.end(value) - 1];
  run.spend((end - start) >> 4);
  if (text.hasEscapes(value)) return Array.from(text.string(value)).length;
  let count = 0;
  // The other bytes of a character are 10xxxxxx.
  for (let i = start; i < end; i++) if ((text.bytes[i]! & 0xc0) !== 0x80) count++;
  return count;
}
