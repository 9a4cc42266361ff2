import { CairnError } from '../../../base/errors.ts';
import type { Decimal } from '../decimal.ts';
import { shortened } from '../pointer.ts';

/** A number that needs more zeros than this, before or after its digits, gets an exponent. */
const MAX_PADDING = 20;
/** Exponents are computed as doubles, and this limit keeps that arithmetic exact. */
export const MAX_EXPONENT = 1e12;

/** The canonical spelling of a number in an aggregate: `1.0` and `10e-1` are both `1`. */
export function numberText({ isNegative, digits, exponent }: Decimal): string {
  if (digits === '') return '0';
  const sign = isNegative ? '-' : '';
  const point = digits.length + exponent;
  if (Math.abs(point) > MAX_EXPONENT) throw exponentTooLarge(`${sign}${digits}e${exponent}`);
  if (exponent > MAX_PADDING || point < -MAX_PADDING) {
    return `${sign}${digits[0]}${digits.length > 1 ? '.' : ''}${digits.slice(1)}e${point - 1}`;
  }
  if (exponent >= 0) return `${sign}${digits}${'0'.repeat(exponent)}`;
  if (point > 0) return `${sign}${digits.slice(0, point)}.${digits.slice(point)}`;
  return `${sign}0.${'0'.repeat(-point)}${digits}`;
}

export function exponentTooLarge(found: string): CairnError {
  return numberTooLarge('numbers with an exponent of at most 12 digits', found);
}

export function numberTooLarge(expected: string, found: string): CairnError {
  const remedy = 'Correct that value, or leave it out with "filter"';
  return new CairnError('too_large', `an aggregate expected ${expected}, found ${shortened(found)}. ${remedy}`);
}
