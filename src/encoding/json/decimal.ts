import { spend } from './work-budget.ts';

const ZERO = 0x30;

/** A number as `digits` times ten to the power of `exponent`; no zeros at the ends of `digits`. */
export interface Decimal {
  readonly isNegative: boolean;
  readonly digits: string;
  readonly exponent: number;
}

/**
 * Whether two JSON numbers have exactly the same value: `1.0` equals `1`, `1e2` equals `100`, and
 * 9007199254740993 differs from 9007199254740992, though both are the same double. Numbers with an
 * exponent beyond 2^53 are equal only when their texts are.
 */
export function sameNumber(a: string, b: string): boolean {
  if (a === b) return true;
  const [x, y] = [decimal(a), decimal(b)];
  if (x.digits !== y.digits) return false;
  if (x.digits === '') return true;
  return x.isNegative === y.isNegative && x.exponent === y.exponent && Number.isSafeInteger(x.exponent);
}

/**
 * Negative when `a` is less than `b`, 0 when both have the same value, as for `sort`. Numbers with
 * an exponent beyond 2^53 are compared as doubles.
 */
export function compareNumbers(a: string, b: string): number {
  const [x, y] = [decimal(a), decimal(b)];
  const [signX, signY] = [signOf(x), signOf(y)];
  if (signX !== signY || signX === 0) return signX - signY;
  if (!Number.isSafeInteger(x.exponent) || !Number.isSafeInteger(y.exponent)) return Number(a) - Number(b);
  // The power of ten that the first digit stands for.
  const byMagnitude = x.exponent + x.digits.length - (y.exponent + y.digits.length);
  // Without zeros at their ends, digits of one magnitude have the order of their texts.
  const byDigits = x.digits < y.digits ? -1 : x.digits > y.digits ? 1 : 0;
  return signX * (byMagnitude || byDigits);
}

/**
 * The number if it is whole and a double holds it exactly, else null: `1.0` and `1e2` are whole,
 * 9007199254740993 and 0.99999999999999999999 are not, though the nearest doubles are.
 */
export function safeIntegerOf(source: string): number | null {
  const number = Number(source);
  return Number.isSafeInteger(number) && sameNumber(source, String(number)) ? number : null;
}

/** A text that two numbers share exactly when they have the same value, as for `sameNumber`. */
export function canonicalNumber(source: string): string {
  const { isNegative, digits, exponent } = decimal(source);
  if (digits === '') return '0';
  return Number.isSafeInteger(exponent) ? `${isNegative ? '-' : ''}${digits}e${exponent}` : source;
}

/** Whether the number has no fraction: `1.0` and `1e2` have none. */
export function isWhole(source: string): boolean {
  const { digits, exponent } = decimal(source);
  return digits === '' || exponent >= 0;
}

/** Whether `source` is a whole number of times `divisor`, exactly: 19.99 is 1999 times 0.01. */
export function isMultiple(source: string, divisor: string): boolean {
  const [number, unit] = [decimal(source), decimal(divisor)];
  if (number.digits === '') return true;
  const shift = number.exponent - unit.exponent;
  // Then the number is less than its divisor.
  if (-shift > number.digits.length) return false;
  // More zeros cannot change the result, because an n-digit divisor has fewer than 4n factors of 2 or of 5.
  const zeros = Math.min(shift, 4 * unit.digits.length);
  const scaled = (digits: string, by: number): bigint => BigInt(digits) * 10n ** BigInt(Math.max(0, by));
  return scaled(number.digits, zeros) % scaled(unit.digits, -shift) === 0n;
}

function signOf({ isNegative, digits }: Decimal): number {
  return digits === '' ? 0 : isNegative ? -1 : 1;
}

/** `text` is a JSON number. */
export function decimal(text: string): Decimal {
  spend(32 + text.length / 16);
  const isNegative = text.startsWith('-');
  const [mantissa = '', power = '0'] = text.slice(isNegative ? 1 : 0).split(/[eE]/);
  const [whole = '', fraction = ''] = mantissa.split('.');
  const all = whole + fraction;
  let start = 0;
  while (start < all.length && all.charCodeAt(start) === ZERO) start++;
  let end = all.length;
  while (end > start && all.charCodeAt(end - 1) === ZERO) end--;
  return { isNegative, digits: all.slice(start, end), exponent: Number(power) - fraction.length + all.length - end };
}
