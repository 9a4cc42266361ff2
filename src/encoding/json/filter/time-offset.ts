// Strings are compared as bytes. A bound such as 2027-01-01T09:00:00+09:00 would therefore be nine hours off for values
// in UTC, and "Fri, 01 Jan 2021 00:00:00 GMT" would come after all of them, so such bounds are refused.

import { shortened } from '../pointer.js';

/** Also matches the spellings of PostgreSQL and Java, such as `2027-01-01 09:00:00+09` and `09:00+0900[Asia/Tokyo]`. */
const ISO_TIME =
  /^(\d{4}-\d\d-\d\d)[Tt ](\d\d:\d\d(?::\d\d)?)(?:[.,](\d+))? ?(?:Z|([-+](?:0\d|1[0-4]))(?::?(00|30|45))?)(?:\[.*\]| [A-Z]{3,5})?$/;
/** Matches the dates of HTTP and email, and the results of `toUTCString` and `toString`. */
const TIME_WITH_WEEKDAY =
  /^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun),? (?:\d\d? \w{3}|\w{3} \d\d) \d{4} \d\d:\d\d:\d\d (?:GMT|UTC|(?:GMT)?[-+]\d{4})(?: \(.*\))?$/;
const MILLISECOND_DIGITS = 3;

export interface ZonedTime {
  /** The same instant in ISO 8601 and UTC. */
  readonly utc: string;
  /** Times with the same offset, such as 930 for +09:30, sort as text. A time with a weekday does not, and has null. */
  readonly offset: number | null;
}

/** Returns null unless the text is a time with a zone. */
export function zonedTimeOf(text: string): ZonedTime | null {
  const [, date, time, fraction = '', hours = '+00', minutes = '00'] = ISO_TIME.exec(text) ?? [];
  if (date === undefined && !TIME_WITH_WEEKDAY.test(text)) return null;
  const instant = new Date(date === undefined ? text : `${date}T${time}${hours}:${minutes}`);
  if (Number.isNaN(instant.getTime())) return null;
  const utc = instant.toISOString().replace('.000Z', `.${fraction.padEnd(MILLISECOND_DIGITS, '0')}Z`);
  return { utc, offset: date === undefined ? null : Number(hours + minutes) };
}

/** Returns the problem and its remedy if the bound of a range is a time that does not sort among ISO times in UTC. */
export function timeOffsetOf(bound: string): string | null {
  // The usual bound is in UTC, and needs no conversion.
  const time = /\dZ$/.test(bound) ? null : zonedTimeOf(bound);
  if (time === null || time.offset === 0) return null;
  const hasOffset = time.offset !== null;
  return (
    `the time ${JSON.stringify(shortened(bound))} ${hasOffset ? 'has an offset' : 'is not in ISO 8601'}, ` +
    'but strings are compared as text, not as times. ' +
    `If the stored times are in UTC, write ${JSON.stringify(shortened(time.utc))}. ` +
    (hasOffset ? 'If they all have this offset, leave it out, and use $gte or $lt' : 'Store them in that form too')
  );
}
