import { durationText } from '../../client/management/duration-text.ts';

const NUMBER = new Intl.NumberFormat('en');
const SHORT = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 });

export function count(number: number, one: string, many = `${one}s`): string {
  return `${NUMBER.format(number)} ${number === 1 ? one : many}`;
}

/**
 * A text with its control characters as JSON escapes, such as `\n` for a line break. These include
 * the characters that change the direction of the text around them.
 */
export function visible(text: string): string {
  return text.replace(/[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu, (character) =>
    character < ' '
      ? JSON.stringify(character).slice(1, -1)
      : `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

export function shortNumber(number: number): string {
  return SHORT.format(number);
}

export { sizeText as bytes } from '../../client/management/size-text.ts';
export { durationText as duration };

/** Rounds down to the minute, so that the text does not change all the time. */
export function roughly(milliseconds: number): string {
  return durationText(milliseconds < 60_000 ? milliseconds : Math.floor(milliseconds / 60_000) * 60_000);
}

export function ago(timeMs: number, nowMs: number): string {
  const age = nowMs - timeMs;
  return age < 2_000 ? 'just now' : `${roughly(age)} ago`;
}

/** Formats a time in the reader's zone, to the second, with the date if it is not today. */
export function clockTime(timeMs: number): string {
  const time = new Date(timeMs);
  const isToday = time.toDateString() === new Date().toDateString();
  const clock = time.toLocaleTimeString('en-GB');
  return isToday ? clock : `${time.toLocaleDateString('en-CA')} ${clock}`;
}

export function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
