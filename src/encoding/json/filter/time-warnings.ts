// Strings are compared as bytes. A bound such as 2027-01-01T09:00:00+09:00 is therefore nine hours off for values in
// UTC. The condition cannot be rejected, because all values may have that offset. It gets a warning instead.

import { shortened } from '../pointer.js';
import type { FilterNode } from './filter.js';

/** Also matches the spellings of PostgreSQL and Java, such as `2027-01-01 09:00:00+09` and `09:00+0900[Asia/Tokyo]`. */
const TIME_WITH_OFFSET = /^(\d{4}-\d\d-\d\d)[Tt ](\d\d:\d\d(?::\d\d)?)(?:[.,](\d+))? ?([-+]\d\d):?(\d\d)?(?:\[.*\])?$/;
const STRING_BOUND = /"\$[gl]te?"\s*:\s*"(\d[^"]*)"/g;
const MILLISECOND_DIGITS = 3;

/** Returns a warning for the first range condition that has a time with an offset from UTC. */
export function timeWarning(filter: FilterNode): string | null {
  if ('children' in filter) {
    for (const child of filter.children) {
      const warning = timeWarning(child);
      if (warning !== null) return warning;
    }
    return null;
  }
  if (filter.op === '$not') return timeWarning(filter.child);
  if (filter.op === '$elemMatch') return timeWarning(filter.filter);
  const isRange = 'operand' in filter && filter.op !== '$eq';
  return isRange && typeof filter.operand === 'string' ? warningOf(filter.operand) : null;
}

/** Does what `timeWarning` does for the JSON text of a filter, which a client does not parse. */
export function timeWarningOfText(filter: string): string | null {
  if (!/\$[gl]t/.test(filter)) return null;
  for (const [, bound] of filter.matchAll(STRING_BOUND)) {
    const warning = warningOf(bound!);
    if (warning !== null) return warning;
  }
  return null;
}

function warningOf(bound: string): string | null {
  const [, date, time, fraction = '', hours, minutes = '00'] = TIME_WITH_OFFSET.exec(bound) ?? [];
  if (date === undefined || (Number(hours) === 0 && Number(minutes) === 0)) return null;
  const instant = new Date(`${date}T${time}${hours}:${minutes}`);
  if (Number.isNaN(instant.getTime())) return null;
  const utc = instant.toISOString().replace('.000Z', `.${fraction.padEnd(MILLISECOND_DIGITS, '0')}Z`);
  return (
    `the time ${JSON.stringify(shortened(bound))} has an offset, but strings are compared as text, not as times. ` +
    `If the stored times are in UTC, write ${JSON.stringify(shortened(utc))}`
  );
}
