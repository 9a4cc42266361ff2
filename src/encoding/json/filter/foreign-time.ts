// Only RFC 3339 times are ordered as instants. A bound such as "2027-01-01T09:00:00+0900" would be compared as text, and
// so be nine hours off. "Fri, 01 Jan 2021 00:00:00 GMT" would come after all times. So a bound that has an offset or a
// weekday must be in RFC 3339. This applies to filters, comparisons, `$min` and `$max`.

import { shortened } from '../pointer.js';
import { OrderedText } from './time.js';

/** Also matches the spellings of PostgreSQL and Java, such as `2027-01-01 09:00:00+09` and `09:00+0900[Asia/Tokyo]`. */
const TIME_WITH_OFFSET =
  /^\d{4}-\d\d-\d\d[Tt ]\d\d:\d\d(?::\d\d)?(?:[.,]\d+)? ?[-+](?!00(?!:?[34]))(?:0\d|1[0-4])(?::?(?:00|30|45))?(?:\[.*\]| [A-Z]{3,5})?$/;
/** Matches the dates of HTTP and email, and the results of `toUTCString` and `toString`. */
const TIME_WITH_WEEKDAY =
  /^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun),? (?:\d\d? \w{3}|\w{3} \d\d) \d{4} \d\d:\d\d:\d\d (?:GMT|UTC|(?:GMT)?[-+]\d{4})(?: \(.*\))?$/;

/** Returns the problem and its remedy if the bound is a time that cannot be ordered. */
export function foreignTimeOf(bound: string): string | null {
  const isForeign = TIME_WITH_OFFSET.test(bound) ? OrderedText.ofTime(bound) === null : TIME_WITH_WEEKDAY.test(bound);
  if (!isForeign) return null;
  return (
    `the time ${JSON.stringify(shortened(bound))} is not in RFC 3339, so it would be compared as text. ` +
    'Write it, and the stored times, as in "2027-01-09T10:00:00+09:00"'
  );
}
