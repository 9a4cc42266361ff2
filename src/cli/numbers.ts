import { InvalidArgumentError } from 'commander';
import { durationToMs } from '../base/times.js';

/** A parser for commander: a whole number from `least` to `most`. */
export function wholeNumber(least: number, most = Number.MAX_SAFE_INTEGER): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!/^\d+$/.test(text) || value < least || value > most) {
      const range = most === Number.MAX_SAFE_INTEGER ? `from ${least}` : `from ${least} to ${most}`;
      throw new InvalidArgumentError(`expected a whole number ${range}, found "${text}"`);
    }
    return value;
  };
}

/** A parser for commander: ports, separated by commas. 0 and an empty one stand for any free port. */
export function portList(text: string): number[] {
  return text.split(',').map((port) => wholeNumber(0, 65_535)(port.trim() || '0'));
}

/** As `wholeNumber`, in any notation of a number, such as 2.0. */
export function wholeValue(least: number, most: number): (text: string) => number {
  return (text) => wholeNumber(least, most)(Number.isInteger(Number(text)) ? String(Number(text)) : text);
}

/** A parser for commander: a number above 0. */
export const positiveNumber = (text: string): number => numberAbove0(text, 'a number above 0');

/** As `positiveNumber`, and 0 for never. */
export const ttlOrNever = (text: string): number =>
  text === '0' ? 0 : numberAbove0(text, 'a number of seconds above 0, or 0 for never');

function numberAbove0(text: string, expected: string): number {
  const value = Number(text);
  if (text.trim() !== '' && Number.isFinite(value) && value > 0) return value;
  throw new InvalidArgumentError(`expected ${expected}, found "${text}"`);
}

/** A parser for commander: 15s, 2m or 15. */
export function seconds(text: string): number {
  const value = /^\d+(?:\.\d+)?$/.test(text) ? Number(text) : durationToMs(text) / 1000;
  if (Number.isNaN(value)) throw new InvalidArgumentError(`expected a time such as 15s or 2m, found "${text}"`);
  return value;
}
