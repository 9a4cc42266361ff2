// A bound without a zone, such as "2027-01-09", is compared with the text of a stored time. But an index row has the
// time's instant. For the times of one spelling, the two orders agree up to the second, so this file translates the bound
// into the order key at which that spelling passes it.

import { compareBytes } from '../../../base/bytes.ts';
import { operandKey, STRING_KEYS } from '../../../encoding/json/filter/order-key.ts';
import { bytesOfString } from '../../../encoding/json/filter/strings.ts';
import {
  EARLIEST_SPELLING,
  LATEST_SPELLING,
  partsOfSpelling,
  SECONDS_BYTES,
} from '../../../encoding/json/filter/time.ts';

const EARLIEST = '0000-01-01T00:00:00';
const UP_TO_SECONDS = /^\d{4}-\d\d-\d\d[Tt ]\d\d:\d\d:\d\d$/;
const FIRST_SECOND = Date.parse(`${EARLIEST}Z`) / 1000;
const LAST_SECOND = Date.parse('9999-12-31T23:59:59Z') / 1000;

export interface TextBound {
  readonly text: string;
  /** True for `$gt` and `$gte`. The text of a time never equals the bound, so the two agree. */
  readonly isLower: boolean;
}

/** False if the texts and the ordered texts of all times lie on the same side of this bound. */
export function dividesTimes(bound: string): boolean {
  return /^[/-:]/.test(bound);
}

/** The bounds between which a time with this prefix lies, up to the second. Null if no time has the prefix. */
export function boundsOfPrefix(prefix: string): [TextBound, TextBound] | null {
  const text = prefix.slice(0, SECONDS_BYTES);
  if (!UP_TO_SECONDS.test(text + EARLIEST.slice(text.length))) return null;
  const next = text.slice(0, -1) + String.fromCharCode(text.charCodeAt(text.length - 1) + 1);
  return [
    { text, isLower: true },
    { text: next, isLower: false },
  ];
}

/** Returns the order key from which, or below which, the times of any spelling can meet the bound. */
export function outermostEdge(bound: TextBound): Uint8Array {
  return edgeOfSpelling(bound, bound.isLower ? EARLIEST_SPELLING : LATEST_SPELLING).key;
}

/**
 * Returns the order key from which, or below which, the times of this spelling can meet the bound. Unless the key
 * `isExact`, the times of one second beside the key may fail the bound.
 */
export function edgeOfSpelling(
  { text, isLower }: TextBound,
  spelling: number,
): { readonly key: Uint8Array; readonly isExact: boolean } {
  const { separator, offsetMinutes } = partsOfSpelling(spelling);
  const textOf = (second: number): string => isoOf(second).replace('T', separator);
  const hasBound = (second: number): boolean => textOf(second).startsWith(text);
  // The usual bound is the beginning of a time. Padding does not give its first second if it ends within the month or day.
  const padded = Date.parse(`${text.replace(separator, 'T')}${EARLIEST.slice(text.length)}Z`) / 1000;
  const isExact = padded >= FIRST_SECOND && padded <= LAST_SECOND && hasBound(padded) && !hasBound(padded - 1);
  const second = isExact ? padded : firstSecondFrom(text, textOf) - (isLower ? 1 : 0);
  if (second < FIRST_SECOND) return { key: STRING_KEYS.start, isExact };
  if (second > LAST_SECOND) return { key: STRING_KEYS.end, isExact };
  const offset = `${offsetMinutes < 0 ? '-' : '+'}${isoOf(60 * Math.abs(offsetMinutes)).slice(11, 16)}`;
  return { key: operandKey(isoOf(second) + offset, true), isExact };
}

/** Searches for the first second whose text is not below the bound. */
function firstSecondFrom(bound: string, textOf: (second: number) => string): number {
  const bytes = bytesOfString(bound.slice(0, SECONDS_BYTES + 1));
  let low = FIRST_SECOND;
  for (let high = LAST_SECOND + 1; low < high;) {
    const middle = Math.floor((low + high) / 2);
    if (compareBytes(Buffer.from(textOf(middle)), bytes) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function isoOf(second: number): string {
  return new Date(1000 * second).toISOString().slice(0, SECONDS_BYTES);
}
