// Languages write one instant in different ways: with any number of decimals, with an offset, or with a space. As text,
// "10:00:00Z" would follow "10:00:00.5Z".
//
// So a *time*, a string that is a whole RFC 3339 time with a zone, is ordered by its *ordered text*: its instant as
// `toISOString` writes it, and then any further decimals. Every other string is its own ordered text. Index rows store
// ordered texts, so this format must never change.

import { compareRanges } from '../../../base/bytes.ts';
import { compareStrings, hasEscapes, unescapeInto } from './strings.ts';

/** The date and the time of day, without a fraction. */
export const SECONDS_BYTES: number = '2027-01-09T10:00:00'.length;
export const ISO_BYTES: number = '2027-01-09T10:00:00.000Z'.length;
const MIN_TIME_BYTES = SECONDS_BYTES + 1;
const MAX_TIME_BYTES = 64;
/** Precedes the further decimals. UTF-8 has no such byte, so no other string has the ordered text of a time. */
const MORE_DECIMALS = 0xf8;

const PLUS = 0x2b;
const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO = 0x30;
const COLON = 0x3a;
const LETTER_T = 0x54;
const LETTER_Z = 0x5a;
const BACKSLASH = 0x5c;
const LOWER_CASE = 0x20;
const DAY_MINUTES = 24 * 60;
const NOT_DIGITS = 10_000;

/** The characters between the date and the time of day. */
const SEPARATORS = 'Tt ';
const SEPARATOR_BYTES = Array.from(Buffer.from(SEPARATORS));

/**
 * A *spelling* is the separator and the offset of a time, as a number of 16 bits. Times with the same spelling are in the
 * same order as text, up to the second. The plain spelling has "T" and the offset 0, like an ordered text. Strings that
 * are not times have it too.
 */
export const PLAIN_SPELLING: number = DAY_MINUTES;
/** A time with "t" and +23:59 reaches a given text at the earliest instant, and one with a space and -23:59 at the latest. */
export const EARLIEST_SPELLING: number = (SEPARATORS.indexOf('t') << 12) | (2 * DAY_MINUTES - 1);
export const LATEST_SPELLING: number = (SEPARATORS.indexOf(' ') << 12) | 1;

export function partsOfSpelling(spelling: number): { readonly separator: string; readonly offsetMinutes: number } {
  return { separator: SEPARATORS[spelling >> 12]!, offsetMinutes: (spelling & 0xfff) - DAY_MINUTES };
}

/** Scratch, used within one call. */
const UNESCAPED = new Uint8Array(MAX_TIME_BYTES + 4);

/** The ordered text of one JSON string. One object serves many strings in turn. */
export class OrderedText {
  readonly bytes: Uint8Array = new Uint8Array(MAX_TIME_BYTES + 4);
  length = 0;
  spelling: number = PLAIN_SPELLING;

  /** Returns null unless the text is a time. */
  static ofTime(text: string): OrderedText | null {
    if (text.length < MIN_TIME_BYTES || text[4] !== '-') return null;
    const [json, time] = [Buffer.from(JSON.stringify(text)), new OrderedText()];
    return time.readTime(json, 0, json.length) ? time : null;
  }

  /** Returns false, and has no text, if the JSON string at this span is not a time. */
  readTime(bytes: Uint8Array, start: number, end: number): boolean {
    this.spelling = PLAIN_SPELLING;
    if (!mayBeTime(bytes, start, end)) return false;
    if (this.#parse(bytes, start + 1, end - 1)) return true;
    // .NET escapes the plus sign of an offset.
    if (!hasEscapes(bytes, start, end)) return false;
    return this.#parse(UNESCAPED, 0, unescapeInto(bytes, start + 1, end - 1, UNESCAPED, MAX_TIME_BYTES + 1));
  }

  /** Takes any JSON string. Of a long string, it keeps more bytes than a time has. */
  read(bytes: Uint8Array, start: number, end: number): this {
    if (!this.readTime(bytes, start, end))
      this.length = unescapeInto(bytes, start + 1, end - 1, this.bytes, MAX_TIME_BYTES + 1);
    return this;
  }

  compare(other: OrderedText): number {
    return compareRanges(this.bytes, 0, this.length, other.bytes, 0, other.length);
  }

  #parse(text: Uint8Array, at: number, end: number): boolean {
    if (end - at < MIN_TIME_BYTES || end - at > MAX_TIME_BYTES || !isDateAndTime(text, at)) return false;
    const fraction = at + SECONDS_BYTES + 1;
    let zone = fraction - 1;
    if (text[zone] === POINT) {
      do zone++;
      while (zone < end && isDigit(text[zone]!));
    }
    const offset = offsetMinutesAt(text, zone, end);
    const separator = SEPARATOR_BYTES.indexOf(text[at + 10]!);
    if (zone === fraction || offset === null || separator < 0) return false;
    const out = this.bytes;
    for (let i = 0; i < SECONDS_BYTES; i++) out[i] = text[at + i]!;
    if (offset !== 0) addMinutes(out, -offset);
    out[10] = LETTER_T;
    out[SECONDS_BYTES] = POINT;
    for (let i = 0; i < 3; i++) out[SECONDS_BYTES + 1 + i] = fraction + i < zone ? text[fraction + i]! : ZERO;
    out[ISO_BYTES - 1] = LETTER_Z;
    this.length = ISO_BYTES;
    while (zone > fraction + 3 && text[zone - 1] === ZERO) zone--;
    if (zone > fraction + 3) out[this.length++] = MORE_DECIMALS;
    for (let i = fraction + 3; i < zone; i++) out[this.length++] = text[i]!;
    this.spelling = (separator << 12) | (DAY_MINUTES + offset);
    return true;
  }
}

const LEFT = new OrderedText();
const RIGHT = new OrderedText();

/** Compares two JSON strings by their ordered texts. The spellings of one instant tie. */
export function compareOrdered(
  a: Uint8Array,
  aStart: number,
  aEnd: number,
  b: Uint8Array,
  bStart: number,
  bEnd: number,
): number {
  if (beginsInOrder(a, aStart, aEnd) && beginsInOrder(b, bStart, bEnd)) {
    const order = compareBeginnings(a, aStart + 1, b, bStart + 1, Math.min(aEnd - aStart, bEnd - bStart) - 2);
    if (order !== 0) return order;
  }
  const order = LEFT.read(a, aStart, aEnd).compare(RIGHT.read(b, bStart, bEnd));
  return order === 0 && LEFT.length > MAX_TIME_BYTES ? compareStrings(a, aStart, aEnd, b, bStart, bEnd) : order;
}

/** Negative if the JSON string comes before `time`, and 0 if it has the same instant. */
export function compareToTime(bytes: Uint8Array, start: number, end: number, time: OrderedText): number {
  const order = beginsInOrder(bytes, start, end)
    ? compareBeginnings(bytes, start + 1, time.bytes, 0, end - start - 2)
    : 0;
  return order !== 0 ? order : LEFT.read(bytes, start, end).compare(time);
}

/** True if the string begins like its ordered text, up to the fraction. Most comparisons then need no parsing. */
function beginsInOrder(bytes: Uint8Array, start: number, end: number): boolean {
  return !mayBeTime(bytes, start, end) || (bytes[end - 2] === LETTER_Z && bytes[start + 11] === LETTER_T);
}

/** Returns 0 unless two texts differ before a fraction could begin, and before any escape. */
function compareBeginnings(a: Uint8Array, aAt: number, b: Uint8Array, bAt: number, length: number): number {
  for (let i = 0; i < length && i < SECONDS_BYTES; i++) {
    const x = a[aAt + i]!;
    const y = b[bAt + i]!;
    if (x === BACKSLASH || y === BACKSLASH) return 0;
    if (x !== y) return x - y;
  }
  return 0;
}

/** Rules out most other JSON strings by their length or their first bytes, for less than a call of `readTime` costs. */
export function mayBeTime(bytes: Uint8Array, start: number, end: number): boolean {
  if (end - start < MIN_TIME_BYTES + 2) return false;
  const first = bytes[start + 1]!;
  if (!isDigit(first)) return first === BACKSLASH;
  if (bytes[start + 5] === MINUS || bytes[start + 5] === BACKSLASH) return true;
  return bytes[start + 2] === BACKSLASH || bytes[start + 3] === BACKSLASH || bytes[start + 4] === BACKSLASH;
}

/** RFC 3339 allows the leap second 60. */
function isDateAndTime(text: Uint8Array, at: number): boolean {
  if (text[at + 4] !== MINUS || text[at + 7] !== MINUS || text[at + 16] !== COLON) return false;
  const year = 100 * pairAt(text, at) + pairAt(text, at + 2);
  const month = pairAt(text, at + 5);
  const day = pairAt(text, at + 8);
  const isDate = year <= 9999 && month >= 1 && month <= 12 && day >= 1 && day <= daysIn(year, month);
  return isDate && minutesAt(text, at + 11) !== null && pairAt(text, at + 17) <= 60;
}

/** Reads "Z", "+09:00" or "-09:00", which must end the text. */
function offsetMinutesAt(text: Uint8Array, at: number, end: number): number | null {
  const sign = text[at]!;
  if (end - at === 1) return (sign & ~LOWER_CASE) === LETTER_Z ? 0 : null;
  const minutes = end - at === 6 && (sign === PLUS || sign === MINUS) ? minutesAt(text, at + 1) : null;
  return minutes !== null && sign === MINUS ? 0 - minutes : minutes;
}

/** Reads "23:59". */
function minutesAt(text: Uint8Array, at: number): number | null {
  const hour = pairAt(text, at);
  const minute = pairAt(text, at + 3);
  return hour > 23 || minute > 59 || text[at + 2] !== COLON ? null : 60 * hour + minute;
}

/** Moves the date and time at the start of `text` by less than a day. */
function addMinutes(text: Uint8Array, amount: number): void {
  let year = 100 * pairAt(text, 0) + pairAt(text, 2);
  let month = pairAt(text, 5);
  const minutes = minutesAt(text, 11)! + amount;
  let day = pairAt(text, 8) + Math.floor(minutes / DAY_MINUTES);
  if (day < 1) {
    if (month === 1) year--;
    month = month === 1 ? 12 : month - 1;
    day = daysIn(year, month);
  } else if (day > daysIn(year, month)) {
    if (month === 12) year++;
    month = month === 12 ? 1 : month + 1;
    day = 1;
  }
  // The years -1 and 10000 begin with the neighbours of the digits, "/" and ":", and so keep their order.
  writePair(text, 0, Math.floor(year / 100));
  writePair(text, 2, (year + 100) % 100);
  writePair(text, 5, month);
  writePair(text, 8, day);
  writePair(text, 11, Math.floor((minutes + DAY_MINUTES) / 60) % 24);
  writePair(text, 14, (minutes + DAY_MINUTES) % 60);
}

function daysIn(year: number, month: number): number {
  if (month !== 2) return month === 4 || month === 6 || month === 9 || month === 11 ? 30 : 31;
  return year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0) ? 29 : 28;
}

function pairAt(text: Uint8Array, at: number): number {
  const high = text[at]!;
  const low = text[at + 1]!;
  return isDigit(high) && isDigit(low) ? 10 * (high - ZERO) + (low - ZERO) : NOT_DIGITS;
}

function writePair(text: Uint8Array, at: number, value: number): void {
  text[at] = ZERO + Math.floor(value / 10);
  text[at + 1] = ZERO + ((value + 10) % 10);
}

function isDigit(byte: number): boolean {
  return byte >= ZERO && byte <= ZERO + 9;
}
