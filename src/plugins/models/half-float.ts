// IEEE 754 numbers of 16 bits. Node.js 20 has no Float16Array, so a tensor of FP16 holds their bits.

/** From this size on a number rounds to infinity. */
export const HALF_OVERFLOW = 65_520;

const SIGN = 0x8000;
const INFINITY = 0x7c00;
const NAN = 0x7e00;
const STEPS = 1024;
const MIN_EXPONENT = -14;

/** Rounds to the nearest, and a tie to the even one. */
export function halfBitsOf(value: number): number {
  if (Number.isNaN(value)) return NAN;
  const sign = value < 0 || Object.is(value, -0) ? SIGN : 0;
  const size = Math.abs(value);
  if (size >= HALF_OVERFLOW) return sign | INFINITY;
  const exponent = Math.max(Math.floor(Math.log2(size)), MIN_EXPONENT);
  const steps = (size / 2 ** exponent) * STEPS;
  const nearest = Math.round(steps);
  const even = nearest - steps === 0.5 ? nearest & ~1 : nearest;
  // The leading 1 of a normal number carries into the exponent.
  return sign | ((exponent - MIN_EXPONENT) * STEPS + even);
}

export function halfOfBits(bits: number): number {
  const sign = bits & SIGN ? -1 : 1;
  const [exponent, fraction] = [(bits & INFINITY) / STEPS, bits % STEPS];
  if ((bits & INFINITY) === INFINITY) return fraction === 0 ? sign * Infinity : NaN;
  if (exponent === 0) return sign * (fraction / STEPS) * 2 ** MIN_EXPONENT;
  return sign * (1 + fraction / STEPS) * 2 ** (exponent - 1 + MIN_EXPONENT);
}
