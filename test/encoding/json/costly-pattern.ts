import { Prng } from '../../../sim/prng.ts';

/** Its DFA needs a new state for nearly each character of `irregularText`. */
export const COSTLY_PATTERN = 'a[ab]{900}[c-z]';

export function irregularText(length: number): string {
  const prng = new Prng(1);
  return Array.from({ length }, () => 'ab'[prng.uint32() >>> 31]).join('');
}
