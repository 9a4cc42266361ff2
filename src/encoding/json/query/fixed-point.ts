// Exact decimal arithmetic on BigInt, for the numbers that `ShortNumber` can't hold, and for results.
import { type Decimal, decimal } from '../decimal.ts';
import { numberText } from './number-text.ts';

/**
 * The most digits on either side of the point. The exact sum of 1 and 1e-999999 would have a million.
 * Doubles range from 5e-324 to 2e308, so every double fits, also with 40 digits.
 */
export const MAX_PLACES = 400;
/** An average has this many significant digits more than its sum, at most. */
const AVERAGE_DIGITS = 20;

/** The number `units` / 10^`places`. */
export interface FixedPoint {
  readonly units: bigint;
  readonly places: number;
}

export const FIXED_ZERO: FixedPoint = { units: 0n, places: 0 };

const powers: bigint[] = [1n];

function powerOfTen(exponent: number): bigint {
  while (powers.length <= exponent) powers.push(powers.at(-1)! * 10n);
  return powers[exponent]!;
}

export function fitsFixedPoint({ digits, exponent }: Decimal): boolean {
  return digits === '' || (exponent >= -MAX_PLACES && digits.length + exponent <= MAX_PLACES);
}

/** The number must be within MAX_PLACES. */
export function fixedPoint({ isNegative, digits, exponent }: Decimal): FixedPoint {
  if (digits === '') return FIXED_ZERO;
  const units = BigInt(digits) * powerOfTen(Math.max(0, exponent));
  return { units: isNegative ? -units : units, places: Math.max(0, -exponent) };
}

export function plus(a: FixedPoint, b: FixedPoint): FixedPoint {
  if (a.places < b.places) return plus(b, a);
  return { units: a.units + b.units * powerOfTen(a.places - b.places), places: a.places };
}

export function fixedText(number: FixedPoint): string {
  return numberText(decimalOf(number));
}

function decimalOf({ units, places }: FixedPoint): Decimal {
  const all = String(units < 0n ? -units : units);
  let end = all.length;
  while (all[end - 1] === '0') end--;
  return { isNegative: units < 0n, digits: all.slice(0, end), exponent: all.length - end - places };
}

/** The quotient, rounded half to even. It depends on the value of `sum`, not on its places. */
export function averageText(sum: FixedPoint, count: number): string {
  const { isNegative, digits, exponent } = decimalOf(sum);
  if (digits === '') return '0';
  const divisor = BigInt(count);
  let shift = AVERAGE_DIGITS + String(count).length;
  if ((BigInt(digits) * powerOfTen(shift)) / divisor >= powerOfTen(digits.length + AVERAGE_DIGITS)) shift--;
  const dividend = BigInt(digits) * powerOfTen(shift);
  const [quotient, twiceRest] = [dividend / divisor, 2n * (dividend % divisor)];
  const isUp = twiceRest > divisor || (twiceRest === divisor && quotient % 2n === 1n);
  return numberText(decimal(`${isNegative ? '-' : ''}${quotient + (isUp ? 1n : 0n)}e${exponent - shift}`));
}

/**
 * The largest multiple of `step` that is not above `number`. `number` can have any number of decimal places, because
 * for digits beyond the precision of `step` it matters only whether they exist.
 */
export function floorToStep({ isNegative, digits, exponent }: Decimal, step: FixedPoint): FixedPoint {
  if (digits === '') return FIXED_ZERO;
  const shift = exponent + step.places;
  const units = shift >= 0 ? BigInt(digits) * powerOfTen(shift) : BigInt(digits.slice(0, shift));
  if (!isNegative) return { units: units - (units % step.units), places: step.places };
  const beyond = units + (shift < 0 ? 1n : 0n) + step.units - 1n;
  return { units: (beyond % step.units) - beyond, places: step.places };
}
