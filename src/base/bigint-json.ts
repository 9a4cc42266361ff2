// JSON has integers of any size, but `JSON.parse` rounds them to doubles. A program that reads a 64-bit id and writes it
// back would store another id. So an integer becomes a bigint unless a number prints as the same digits. Every number
// that `JSON.stringify` has written therefore stays a number, and both kinds are written back with their digits.

import { parseJsonText, parseTokens } from './parse-json.ts';

/** Numbers hold every shorter integer. V8 skips through a text only if the digits are spelled out, unlike in `\d{16,}`. */
const LONG_DIGITS = /\d\d\d\d\d\d\d\d\d\d\d\d\d\d\d\d+/g;
const LONG_INTEGER = /^-?\d{16,}$/;
/** The search of a value is recursive, so it leaves deeper values to the search of the text. */
const MAX_SEARCHED_DEPTH = 200;

type Replacer = (this: Record<string, unknown>, name: string, value: unknown) => unknown;

/** Works like `JSON.parse`, but returns a bigint for an integer whose digits a number would change. */
export function parseWithBigints(text: string): unknown {
  const value = parseJsonText(text);
  // A look at the parsed numbers costs much less than a search of a text that has many digits.
  const isRounded = mayBeRounded(value) && text.match(LONG_DIGITS)?.some(needsBigint) === true;
  return isRounded ? parseTokens(text, (token) => (needsBigint(token) ? BigInt(token) : JSON.parse(token))) : value;
}

function needsBigint(token: string): boolean {
  return LONG_INTEGER.test(token) && String(Number(token)) !== token;
}

/** Whether `JSON.parse` may have changed the digits of an integer in its result. */
export function mayBeRounded(value: unknown, depth = 0): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  return typeof value === 'object' && value !== null && hasRoundedPart(value, depth + 1);
}

function hasRoundedPart(container: object, depth: number): boolean {
  if (depth > MAX_SEARCHED_DEPTH) return true;
  if (Array.isArray(container)) {
    // With an index instead of `at`, V8 would convert an array of doubles into one of boxed numbers.
    for (let i = 0; i < container.length; i++) if (mayBeRounded(container.at(i), depth)) return true;
    return false;
  }
  for (const name in container) if (mayBeRounded((container as Record<string, unknown>)[name], depth)) return true;
  return false;
}

/** Works like `JSON.stringify`, but writes a bigint as its digits. It is several times slower. */
export function stringifyWithBigints(value: unknown, replace: Replacer = (_, part) => part): string | undefined {
  return JSON.stringify(value, function (this: Record<string, unknown>, name, given: unknown) {
    const part = replace.call(this, name, given);
    return typeof part === 'bigint' ? JSON.rawJSON(String(part)) : part;
  });
}
