import { InvalidArgumentError } from 'commander';
import { parseDuration, type DurationUnit } from '../../base/times.ts';

/** A parser for commander: a whole number from `min` to `max`. */
export function wholeNumber(min: number, max = Number.MAX_SAFE_INTEGER): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!/^\d+$/.test(text) || value < min || value > max) {
      const range = max === Number.MAX_SAFE_INTEGER ? `from ${min}` : `from ${min} to ${max}`;
      throw new InvalidArgumentError(`expected a whole number ${range}, found "${text}"`);
    }
    return value;
  };
}

/**
 * A parser for commander: ports, separated by commas. 0 and an empty one stand for any free port.
 */
export function portList(text: string): number[] {
  return text.split(',').map((port) => wholeNumber(0, 65_535)(port.trim() || '0'));
}

/** A parser like `wholeNumber` that takes any notation of a number, such as 2.0. */
export function wholeValue(min: number, max: number): (text: string) => number {
  return (text) => wholeNumber(min, max)(Number.isInteger(Number(text)) ? String(Number(text)) : text);
}

/** A parser for commander: a number above 0. */
export function positiveNumber(text: string): number {
  const value = Number(text);
  if (Number.isFinite(value) && value > 0) return value;
  throw new InvalidArgumentError(`expected a number above 0, found "${text}"`);
}

/** A parser for commander: a duration, in seconds. */
export const seconds = duration('s', (value) => value >= 0, 'a duration');

export const positiveSeconds = duration('s', (value) => value > 0, 'a duration above 0');

/** A parser for a duration in seconds, or 0 for never. */
export const ttlOrNever = duration('s', (value) => value >= 0, '0 for never, or a duration');

/** Almost 25 days. A timer of Node for a longer time fires at once. */
export const LONGEST_TIMER_MS = 2 ** 31 - 1;

/** A parser for commander: a time to wait, in whole milliseconds. */
export function milliseconds(text: string): number {
  const value = duration('ms', (each) => each >= 1, 'a duration from 1ms')(text);
  return Math.min(Math.round(value), LONGEST_TIMER_MS);
}

/** A parser for commander: a duration, in days. */
export const days = duration('d', (value) => value >= 1 / 1440 && value <= 36_500, 'a duration from 1m to 36500d');

/** Makes a parser of durations in `unit`. A bare number has that unit too, and may be written like .5. */
function duration(
  unit: DurationUnit,
  isAllowed: (value: number) => boolean,
  expected: string,
): (text: string) => number {
  return (text) => {
    const value = Number(text) > 0 && Number(text) < Infinity ? Number(text) : parseDuration(text, unit);
    if (isAllowed(value)) return value;
    throw new InvalidArgumentError(`expected ${expected}, such as 90 (90${unit}), 10m or 30d; found "${text}"`);
  };
}
