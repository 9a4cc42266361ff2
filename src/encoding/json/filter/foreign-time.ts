// Only RFC 3339 times are ordered as instants, but programs also write a bound as "10:00:00+0000" or "10:00Z". Their stored
// times may have that spelling too, or be in RFC 3339. A *foreign* bound in UTC serves both: it is compared with a time by
// its instant, and with any other string as text.
//
// With an offset, as in "09:00:00+0900", the text would be hours off for stored strings in UTC. "Fri, 01 Jan 2021" would
// come after all of them. So a bound with a weekday, or with an offset other than zero, must be in RFC 3339. This applies
// to filters, comparisons, `$min` and `$max`.

import { shortened } from '../pointer.ts';
import { compareStrings } from './strings.ts';
import { compareToTime, OrderedText } from './time.ts';

/** Also matches the spellings of PostgreSQL and Java, such as `2027-01-01 09:00:00+09` and `09:00+0900[Asia/Tokyo]`. */
const ZONED_TIME =
  /^(\d{4}-\d\d-\d\d)[Tt ](\d\d:\d\d)(:\d\d)?(?:[.,](\d+))? ?(?:[Zz]|UTC|GMT|[-+](0\d|1[0-4])(?::?(00|30|45))?)(?:\[.*\]| [A-Z]{3,5})?$/;
/** Matches the dates of HTTP and email, and the results of `toUTCString` and `toString`. */
const TIME_WITH_WEEKDAY =
  /^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun),? (?:\d\d? \w{3}|\w{3} \d\d) \d{4} \d\d:\d\d:\d\d (?:GMT|UTC|(?:GMT)?[-+]\d{4})(?: \(.*\))?$/;

/** Scratch, used within one call. */
const FOUND = new OrderedText();

/** Returns the same instant as a time if the bound is a foreign time in UTC, and otherwise null. */
export function respelledInUtc(bound: string): string | null {
  const [, date, minute, second = ':00', fraction, hours = '00', minutes = '00'] = ZONED_TIME.exec(bound) ?? [];
  if (date === undefined || hours + minutes !== '0000' || OrderedText.ofTime(bound) !== null) return null;
  const time = `${date}T${minute}${second}${fraction === undefined ? '' : `.${fraction}`}Z`;
  return OrderedText.ofTime(time) === null ? null : time;
}

/** Returns the problem and its remedy if the bound is a time that cannot be ordered. */
export function foreignTimeOf(bound: string): string | null {
  const [, , , , , hours = '00', minutes = '00'] = ZONED_TIME.exec(bound) ?? [];
  const isForeign = hours + minutes === '0000' ? TIME_WITH_WEEKDAY.test(bound) : OrderedText.ofTime(bound) === null;
  if (!isForeign) return null;
  const remedy = bound.endsWith(']') ? '. Of a Temporal.ZonedDateTime, take toInstant()' : '';
  return (
    `the time ${JSON.stringify(shortened(bound))} is not in RFC 3339, so it would be compared as text. ` +
    `Write it, and the stored times, as in "2027-01-09T10:00:00+09:00"${remedy}`
  );
}

/** Is negative if the JSON string at a span comes before the bound, and 0 if the two tie. */
export type BoundOrder = (bytes: Uint8Array, start: number, end: number) => number;

/** Returns null if the bound has no instant, and is compared with all strings as text. */
export function timeOrderOf(bound: string): BoundOrder | null {
  const respelled = respelledInUtc(bound);
  const time = OrderedText.ofTime(respelled ?? bound);
  if (time === null) return null;
  if (respelled === null) return (bytes, start, end) => compareToTime(bytes, start, end, time);
  const text = Buffer.from(JSON.stringify(bound));
  return (bytes, start, end) =>
    FOUND.readTime(bytes, start, end) ? FOUND.compare(time) : compareStrings(bytes, start, end, text, 0, text.length);
}
