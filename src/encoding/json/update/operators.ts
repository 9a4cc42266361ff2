// What each update operator does to the one value at its path. update.ts walks to that value.

import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { MINUS, NINE, ZERO } from '../../codec/json-scan.ts';
import { Container, TextValue, type Draft } from '../draft.ts';
import { canonicalText, fingerprintOf } from '../equal.ts';
import { Matcher } from '../filter/matcher.ts';
import type { ElementFilter } from '../filter/parse-filter.ts';
import { compareValues, kindAt } from '../filter/values.ts';
import { JsonText } from '../json-text.ts';
import { pointerTo, shortened } from '../pointer.ts';
import { spend } from '../work-budget.ts';
import type { UpdatePath } from './update-path.ts';

/** One operator at one path. */
export type Modifier = { readonly path: UpdatePath } & (
  | { readonly op: '$set' | '$setOnInsert' | '$unset' | '$inc' | '$min' | '$max'; readonly operand: TextValue }
  | { readonly op: '$push'; readonly values: readonly TextValue[]; readonly slice: number | null }
  | { readonly op: '$addToSet'; readonly values: readonly TextValue[] }
  | { readonly op: '$pull'; readonly operand: TextValue; readonly condition: ElementFilter | null }
);

const INTEGER = /^-?\d+$/;
/** Longer integers exceed 64 bits, and are refused before `BigInt` takes quadratic time to parse them. */
const MAX_INTEGER_CHARS = 20;
/** The sum of two such integers is exact as a double. */
const MAX_SHORT_INTEGER_CHARS = 15;

export function textValueOf(json: string): TextValue {
  return new TextValue(new JsonText(Buffer.from(json)), 0);
}

const EMPTY_ARRAY = textValueOf('[]');

/** Returns the new value at the modifier's path, or the digits of a sum. `old` is null if there is none. Throws `patch_failed`. */
export function modified(modifier: Modifier, old: TextValue | null): Draft | string {
  switch (modifier.op) {
    case '$set':
    case '$setOnInsert':
    case '$unset':
      return modifier.operand;
    case '$inc':
      return old === null ? modifier.operand : sum(modifier, old, modifier.operand);
    case '$min':
      return old === null || order(modifier.operand, old) < 0 ? modifier.operand : old;
    case '$max':
      return old === null || order(modifier.operand, old) > 0 ? modifier.operand : old;
    case '$push':
      return pushed(arrayAt(modifier, old), modifier.values, modifier.slice);
    case '$addToSet': {
      const array = arrayAt(modifier, old);
      return pushed(array, lackedBy(array, modifier.values), null);
    }
    case '$pull': {
      const array = arrayAt(modifier, old);
      const { operand, condition } = modifier;
      try {
        return without(array, condition === null ? isEqualTo(operand, array) : fits(condition, array));
      } catch (error) {
        throw updateFailed(modifier, errorOrThrow(error).message);
      }
    }
  }
}

export function updateFailed({ op, path }: Modifier, problem: string): CairnError {
  const extra = { path: shortened(pointerTo(path.steps.map(String))) };
  return new CairnError('patch_failed', `${op} ${JSON.stringify(shortened(path.text))}: ${problem}`, { extra });
}

/** Names the type of a value for an error, with its article. */
export function kindText({ text, value }: Draft): string {
  const kind = kindAt(text.bytes, text.start(value));
  if (kind === 'null') return kind;
  return kind === 'array' || kind === 'object' ? `an ${kind}` : `a ${kind}`;
}

function sum(modifier: Modifier, old: TextValue, amount: TextValue): string {
  if (!old.text.isNumber(old.value)) throw updateFailed(modifier, `expected a number, found ${kindText(old)}`);
  const short = shortIntegerOf(old) + shortIntegerOf(amount);
  if (!Number.isNaN(short)) return String(short);
  spend(24);
  const [a, b] = [old.text.source(old.value), amount.text.source(amount.value)];
  if (!INTEGER.test(a) || !INTEGER.test(b)) {
    const double = Number(a) + Number(b);
    if (Number.isFinite(double)) return String(double);
    throw updateFailed(modifier, 'the sum exceeds the range of a double');
  }
  const exact = Math.max(a.length, b.length) <= MAX_INTEGER_CHARS ? BigInt(a) + BigInt(b) : null;
  if (exact !== null && BigInt.asIntN(64, exact) === exact) return String(exact);
  throw updateFailed(modifier, `${shortened(a)} + ${shortened(b)} exceeds the range of a signed 64-bit integer`);
}

/** Reads a counter without making a string. Returns NaN for a long integer, and for any other number. */
function shortIntegerOf({ text, value }: TextValue): number {
  const start = text.start(value);
  const end = text.end(value);
  if (end - start > MAX_SHORT_INTEGER_CHARS) return NaN;
  const isNegative = text.bytes[start] === MINUS;
  let integer = 0;
  for (let at = isNegative ? start + 1 : start; at < end; at++) {
    const byte = text.bytes[at]!;
    if (byte < ZERO || byte > NINE) return NaN;
    integer = 10 * integer + byte - ZERO;
  }
  return isNegative ? -integer : integer;
}

function order({ text: a, value: i }: TextValue, { text: b, value: j }: TextValue): number {
  spend(4 + (a.end(i) - a.start(i) + b.end(j) - b.start(j)) / 8);
  return compareValues(a.bytes, a.start(i), a.end(i), b.bytes, b.start(j), b.end(j));
}

function arrayAt(modifier: Modifier, old: TextValue | null): Container {
  if (old === null || old.text.isArray(old.value)) return new Container(old ?? EMPTY_ARRAY);
  throw updateFailed(modifier, `expected an array, found ${kindText(old)}`);
}

/** A positive `slice` keeps that many elements from the start, and a negative one from the end. */
function pushed(array: Container, values: readonly TextValue[], slice: number | null): Container {
  const stored = array.children.length;
  const length = stored + values.length;
  const first = slice !== null && slice < 0 ? Math.max(0, length + slice) : 0;
  const end = slice !== null && slice >= 0 ? Math.min(slice, length) : length;
  array.clear();
  array.appendRun(first, Math.min(end, stored));
  for (let i = Math.max(first, stored); i < end; i++) array.append(values[i - stored]!);
  return array;
}

/** Equal values have the same identity. It is costly, so the callers compare fingerprints first. */
function identityOf(text: JsonText, value: number): string {
  spend(4);
  return canonicalText(text, value);
}

/** The distinct values that are not in the array, in their order. */
function lackedBy({ text, children }: Container, values: readonly TextValue[]): TextValue[] {
  const lacked = new Map<string, TextValue>();
  for (const each of values) {
    const identity = identityOf(each.text, each.value);
    if (!lacked.has(identity)) lacked.set(identity, each);
  }
  const fingerprints = new Set(values.map((each) => fingerprintOf(each.text, each.value)));
  for (let i = 0; i < children.length && lacked.size > 0; i++) {
    if (fingerprints.has(fingerprintOf(text, children[i]!))) lacked.delete(identityOf(text, children[i]!));
  }
  return [...lacked.values()];
}

type ElementTest = (element: number) => boolean;

function isEqualTo(operand: TextValue, { text }: Container): ElementTest {
  const identity = identityOf(operand.text, operand.value);
  const fingerprint = fingerprintOf(operand.text, operand.value);
  return (element) => fingerprintOf(text, element) === fingerprint && identityOf(text, element) === identity;
}

/** All elements share the limits that a filter has for one value. */
function fits({ of, filter }: ElementFilter, { text, value }: Container): ElementTest {
  const matcher = new Matcher(filter);
  matcher.resetLimits(text.end(value) - text.start(value));
  return (element) =>
    (of === 'values' || text.isObject(element)) &&
    matcher.matchesPart(text.bytes, text.start(element), text.end(element));
}

function without(array: Container, isPulled: ElementTest): Container {
  const { children } = array;
  array.clear();
  let first = 0;
  for (let end = 0; end <= children.length; end++) {
    if (end < children.length && !isPulled(children[end]!)) continue;
    array.appendRun(first, end);
    first = end + 1;
  }
  return array;
}
