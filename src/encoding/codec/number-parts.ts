const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO = 0x30;
const NINE = 0x39;

/** A larger exponent is clamped to this value, so that a magnitude is always exact as a double. */
export const MAX_FILTER_EXPONENT = 1e15;

/**
 * A JSON number as `sign` × 0.d₁d₂… × 10^`magnitude`, read in place. Its digits have no zeros at
 * either end, so `1.50` and `15e-1` have the same parts. One instance serves many numbers in turn.
 */
export class NumberParts {
  sign: -1 | 0 | 1 = 0;
  /** How many digits there are. Zero has none. */
  digits = 0;
  magnitude = 0;
  #bytes: Uint8Array = new Uint8Array(0);
  #first = 0;
  /** The offset of the point if it comes after the first digit, else the end of the number. */
  #point = 0;

  read(bytes: Uint8Array, start: number, end: number): this {
    let first = -1;
    let last = -1;
    let point = -1;
    let at = bytes[start] === MINUS ? start + 1 : start;
    for (; at < end; at++) {
      const byte = bytes[at]!;
      if (byte > NINE) break;
      if (byte === POINT) point = at;
      else if (byte !== ZERO) {
        if (first === -1) first = at;
        last = at;
      }
    }
    if (first === -1) {
      this.sign = this.digits = this.magnitude = 0;
      return this;
    }
    if (point === -1) point = at;
    this.#bytes = bytes;
    this.#first = first;
    this.#point = point > first ? point : end;
    this.sign = bytes[start] === MINUS ? -1 : 1;
    this.digits = last - first + (point > first && point < last ? 0 : 1);
    this.magnitude = point - first + (point < first ? 1 : 0) + (at < end ? exponentAt(bytes, at + 1, end) : 0);
    return this;
  }

  /** The digit at a position from 0, as a number from 0 to 9. */
  digit(position: number): number {
    const at = this.#first + position;
    return this.#bytes[at < this.#point ? at : at + 1]! - ZERO;
  }

  /** Negative if this is the smaller number, 0 if both are equal. */
  compare(other: NumberParts): number {
    if (this.sign !== other.sign || this.sign === 0) return this.sign - other.sign;
    let order = this.magnitude === other.magnitude ? 0 : this.magnitude < other.magnitude ? -1 : 1;
    const common = Math.min(this.digits, other.digits);
    for (let i = 0; order === 0 && i < common; i++) order = this.digit(i) - other.digit(i);
    if (order === 0) order = this.digits - other.digits;
    return this.sign === 1 ? order : 0 - order;
  }
}

function exponentAt(bytes: Uint8Array, start: number, end: number): number {
  let exponent = 0;
  for (let at = bytes[start]! < ZERO ? start + 1 : start; at < end; at++)
    exponent = Math.min(exponent * 10 + (bytes[at]! - ZERO), MAX_FILTER_EXPONENT);
  return bytes[start] === MINUS ? 0 - exponent : exponent;
}
