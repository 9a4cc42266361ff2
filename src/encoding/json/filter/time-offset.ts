// Strings are compared as bytes. A bound such as 2027-01-01T09:00:00+09:00 would therefore be nine hours off for values
// in UTC, so it is refused.

import { shortened } from '../pointer.js';

/** Also matches the spellings of PostgreSQL and Java, such as `2027-01-01 09:00:00+09` and `09:00+0900[Asia/Tokyo]`. */
const TIME_WITH_OFFSET =
  /^(\d{4}-\d\d-\d\d)[Tt ](\d\d:\d\d(?::\d\d)?)(?:[.,](\d+))? ?([-+](?:0\d|1[0-4]))(?::?(00|30|45))?(?:\[.*\]| [A-Z]{3,5})?$/;
const MILLISECOND_DIGITS = 3;

/** Returns the problem and its remedy if the bound of a range is a time with an offset from UTC. */
export function timeOffsetOf(bound: string): string | null {
  const [, date, time, fraction = '', hours, minutes = '00'] = TIME_WITH_OFFSET.exec(bound) ?? [];
  if (date === undefined || (Number(hours) === 0 && Number(minutes) === 0)) return null;
  const instant = new Date(`${date}T${time}${hours}:${minutes}`);
  if (Number.isNaN(instant.getTime())) return null;
  const utc = instant.toISOString().replace('.000Z', `.${fraction.padEnd(MILLISECOND_DIGITS, '0')}Z`);
  return (
    `the time ${JSON.stringify(shortened(bound))} has an offset, but strings are compared as text, not as times. ` +
    `If the stored times are in UTC, write ${JSON.stringify(shortened(utc))}. ` +
    'If they all have this offset, leave it out, and use $gte or $lt'
  );
}
