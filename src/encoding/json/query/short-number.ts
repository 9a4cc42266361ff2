const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO = 0x30;
const MAX_WHOLE_DIGITS = 15;

/** The decimal places in each of `high` and `low`. */
export const PART_PLACES = 12;
export const POWERS_OF_TEN = Float64Array.from({ length: PART_PLACES + 1 }, (_, i) => Number(`1e${i}`));

/**
 * A JSON number without an exponent, of up to 15 digits before the point and 24 after it, as three
 * whole doubles. That covers counts, prices and most printed doubles, and allocates nothing.
 */
export class ShortNumber {
  isNegative = false;
  whole = 0;
  /** The first 12 places: 1.5 has 500,000,000,000. */
  high = 0;
  /** The next 12 places. */
  low = 0;

  /** False if the number is not short. */
  read(bytes: Uint8Array, start: number, end: number): boolean {
    this.isNegative = bytes[start] === MINUS;
    const first = this.isNegative ? start + 1 : start;
    let at = first;
    let whole = 0;
    for (; at < end && bytes[at] !== POINT; at++) {
      const digit = bytes[at]! - ZERO;
      if (digit > 9) return false;
      whole = whole * 10 + digit;
    }
    if (at - first > MAX_WHOLE_DIGITS || end - at > 2 * PART_PLACES + 1) return false;
    this.whole = whole;
    let high = 0;
    let low = 0;
    for (let place = 1; at + place < end; place++) {
      const digit = bytes[at + place]! - ZERO;
      if (digit > 9) return false;
      if (place <= PART_PLACES) high += digit * POWERS_OF_TEN[PART_PLACES - place]!;
      else low += digit * POWERS_OF_TEN[2 * PART_PLACES - place]!;
    }
    this.high = high;
    this.low = low;
    return true;
  }
}

/** Whether the JSON value that begins with this byte is a number. */
export function beginsNumber(byte: number): boolean {
  return byte === MINUS || (byte >= ZERO && byte <= ZERO + 9);
}
