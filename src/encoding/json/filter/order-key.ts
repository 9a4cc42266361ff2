// An order key encodes a value so that bytewise comparison gives the order of `sort`. No key is a prefix of another
// key, so keys can be concatenated, and inverting a key's bytes reverses its order. Index rows store these keys, so
// their format (README.md) must never change.

import { copyBytes } from '../../../base/bytes.ts';
import type { ByteWriter } from '../../codec/items/byte-writer.ts';
import { BACKSLASH, MINUS, POINT, QUOTE, SPACE, ZERO as DIGIT_ZERO } from '../../codec/json-scan.ts';
import { operandText, type Operand } from './filter.ts';
import { NumberParts } from '../../codec/number-parts.ts';
import type { PathValues } from './path-values.ts';
import { unescapeInto } from './strings.ts';
import { ISO_BYTES, mayBeTime, OrderedText, PLAIN_SPELLING } from './time.ts';
import { compareValues, Rank, rankAt } from './values.ts';

/** How many bytes of a string, or digits of a number, a key holds. */
export const MAX_ORDERED_LENGTH = 256;
/** No cut key is shorter. Testing this first saves a call of `isCut` for most values. */
export const MIN_CUT_KEY_BYTES = MAX_ORDERED_LENGTH / 2;
/** The buffer space that writing one key may need. */
export const MAX_ORDER_KEY_BYTES = MAX_ORDERED_LENGTH + 2;

const LETTER_Z = 0x5a;
/** In WTF-8, a lone surrogate begins with the first byte, and at least the second. */
const SURROGATE_LEAD = 0xed;
const MIN_SURROGATE_SECOND = 0xa0;
/** A `$min` or `$max` is charged for a longer text, and the stored number may have a short one with an exponent. */
const MAX_NUMBER_TEXT_BYTES = 32;

const NULL = 0x10;
const FALSE = 0x20;
const TRUE = 0x21;
const NEGATIVE = 0x30;
const ZERO = 0x31;
const POSITIVE = 0x32;
const STRING = 0x40;
const CONTAINER = 0x50;

/** A magnitude up to this is one byte. A larger one is a marker and `WIDE_BYTES` more. */
const MAX_NARROW_MAGNITUDE = 126;
const WIDE_BELOW = 0x01;
const WIDE_ABOVE = 0xff;
const WIDE_BYTES = 7;
const WIDE_BIAS = 2 ** 51;

/** The keys from `start` up to, but not including, `end`. */
export interface KeyBounds {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
}

export const NULL_KEY: Uint8Array = Uint8Array.of(NULL);
export const CONTAINER_KEY: Uint8Array = Uint8Array.of(CONTAINER);
/** No value has these keys. In an index, they stand for the element of a *marker row* (database/indexes/README.md). */
export const ENDS_IN_INNER_ARRAY: Uint8Array = Uint8Array.of(0x60);
export const PASSES_INNER_ARRAY: Uint8Array = Uint8Array.of(0x61);
export const VALUE_KEYS: KeyBounds = { start: NULL_KEY, end: Uint8Array.of(CONTAINER + 1) };
export const NUMBER_KEYS: KeyBounds = { start: Uint8Array.of(NEGATIVE), end: Uint8Array.of(POSITIVE + 1) };
export const STRING_KEYS: KeyBounds = { start: Uint8Array.of(STRING), end: Uint8Array.of(STRING + 1) };

const NUMBER = new NumberParts();
const TIME = new OrderedText();
const KEY = new Uint8Array(MAX_ORDER_KEY_BYTES);
const CHARACTERS = new Uint8Array(MAX_ORDERED_LENGTH + 3);

/** Writes the key of the value at a span to `out`, and returns the offset after it. A text index has times as text. */
export function writeOrderKey(
  bytes: Uint8Array,
  start: number,
  end: number,
  out: Uint8Array,
  at: number,
  ordersTimes: boolean,
): number {
  const rank = rankAt(bytes, start);
  TIME.spelling = PLAIN_SPELLING;
  if (rank === Rank.string) {
    if (ordersTimes && mayBeTime(bytes, start, end) && TIME.readTime(bytes, start, end))
      return writeString(TIME.bytes, TIME.length, out, at);
    return writeJsonString(bytes, start + 1, end - 1, out, at);
  }
  if (rank === Rank.number) return writeNumber(NUMBER.read(bytes, start, end), MAX_ORDERED_LENGTH, out, at);
  out[at] = rank === Rank.null ? NULL : rank === Rank.false ? FALSE : rank === Rank.true ? TRUE : CONTAINER;
  return at + 1;
}

/** The spelling (time.ts) of the value that `writeOrderKey` has taken last. */
export function lastSpelling(): number {
  return TIME.spelling;
}

/** The number of the value by which a path sorts: the lowest, or the highest if it descends. -1 stands for null. */
export function sortValueOf(values: PathValues, isDescending: boolean): number {
  const { bytes, count } = values;
  if (count === 0 || (!isDescending && (values.isMissing || values.hasGap))) return -1;
  let best = 0;
  for (let i = 1; i < count; i++) {
    const order = compareValues(bytes, values.start(i), values.end(i), bytes, values.start(best), values.end(best));
    if (isDescending ? order > 0 : order < 0) best = i;
  }
  return best;
}

/** Writes the ascending key of the value that `sortValueOf` has chosen. Unless it `ordersTimes`, all arrays tie. */
export function writeSortKey(
  values: PathValues,
  value: number,
  out: Uint8Array,
  at: number,
  ordersTimes: boolean,
): number {
  const isArray = !ordersTimes && values.hasArray;
  if (!isArray && value >= 0)
    return writeOrderKey(values.bytes, values.start(value), values.end(value), out, at, ordersTimes);
  out[at] = isArray ? CONTAINER : NULL;
  return at + 1;
}

/** The key of a string or number with all its bytes or digits. It orders the values that share a cut key. */
export function uncutKey(bytes: Uint8Array, start: number, end: number): Uint8Array {
  const key = Buffer.allocUnsafe(end - start + WIDE_BYTES);
  const keyEnd =
    rankAt(bytes, start) === Rank.string
      ? writeString(key.subarray(1), unescapeInto(bytes, start + 1, end - 1, key.subarray(1), Infinity), key, 0)
      : writeNumber(NUMBER.read(bytes, start, end), Infinity, key, 0);
  return key.subarray(0, keyEnd);
}

/** Returns the key at offset `at` as an ascending key. A cursor comes from a client, so it may be truncated or missing. */
export function ascendingKey(keys: Uint8Array, at: number, isDescending: boolean): Uint8Array {
  const bytes = copyBytes(keys, at, Math.min(keys.length - at, MAX_ORDER_KEY_BYTES));
  if (isDescending) invert(bytes, 0, bytes.length);
  return bytes.subarray(0, orderKeyEnd(bytes, 0));
}

export function operandKey(operand: Operand, ordersTimes: boolean): Uint8Array {
  const json = Buffer.from(operandText(operand));
  return copyBytes(KEY, 0, writeOrderKey(json, 0, json.length, KEY, 0, ordersTimes));
}

/** Turns an ascending key that has a time as text into the key of its instant. Other keys stay as they are. */
export function keyOfInstant(key: Uint8Array): Uint8Array {
  const text = key[0] === STRING ? String.fromCharCode(...key.subarray(1, -1).map((byte) => byte - 1)) : '';
  return OrderedText.ofTime(text) === null ? key : operandKey(text, true);
}

/** True for the ascending key of each time, and for those of a few other strings. */
export function isKeyOfTime(key: Uint8Array, at: number, end: number): boolean {
  return (
    key[at] === STRING && at + ISO_BYTES < end && key[at + ISO_BYTES] === LETTER_Z + 1 && key[at + 5] === MINUS + 1
  );
}

/**
 * Appends the JSON text of the ascending key `key[at .. end)`. A time gets its ordered text, and a container is `{}`.
 * Returns false for a cut key, a string that needs an escape, and a long number.
 */
export function writeJsonOfKey(key: Uint8Array, at: number, end: number, json: ByteWriter): boolean {
  const tag = key[at];
  if (tag === STRING) return end - at < MAX_ORDER_KEY_BYTES && writeJsonOfString(key, at, end, json);
  if (tag === NEGATIVE || tag === POSITIVE) return writeJsonOfNumber(key, at, end, json);
  json.ascii(tag === NULL ? 'null' : tag === ZERO ? '0' : tag === TRUE ? 'true' : tag === FALSE ? 'false' : '{}');
  return true;
}

function writeJsonOfString(key: Uint8Array, at: number, end: number, json: ByteWriter): boolean {
  const out = json.room(end - at);
  let to = json.length;
  out[to++] = QUOTE;
  for (let i = at + 1; i < end - 1; i++) {
    const byte = (out[to++] = key[i]! - 1);
    if (byte < SPACE || byte === QUOTE || byte === BACKSLASH) return false;
    if (byte === SURROGATE_LEAD && key[i + 1]! - 1 >= MIN_SURROGATE_SECOND) return false;
  }
  out[to++] = QUOTE;
  json.length = to;
  return true;
}

function writeJsonOfNumber(key: Uint8Array, at: number, end: number, json: ByteWriter): boolean {
  const inversion = key[at] === NEGATIVE ? 0xff : 0;
  // The marker of a wide magnitude reads as one that is far too large.
  const magnitude = (key[at + 1]! ^ inversion) - 0x80;
  const digits = 2 * (end - at - 3) + (key[end - 1] === inversion ? 0 : 1);
  // Digit 0 is the first digit of the key. Zeros fill the places between the digits and the point.
  const first = Math.min(0, magnitude - 1);
  const last = Math.max(digits, magnitude);
  if (last - first + '-.'.length > MAX_NUMBER_TEXT_BYTES) return false;
  const out = json.room(MAX_NUMBER_TEXT_BYTES);
  let to = json.length;
  if (inversion !== 0) out[to++] = MINUS;
  for (let i = first; i < last; i++) {
    if (i === magnitude) out[to++] = POINT;
    const half = i < 0 || i >= digits ? 1 : ((key[at + 2 + (i >> 1)]! ^ inversion) >> (i & 1 ? 0 : 4)) & 0x0f;
    out[to++] = DIGIT_ZERO + half - 1;
  }
  json.length = to;
  return true;
}

/** The offset after the ascending key that begins at `at`. */
export function orderKeyEnd(key: Uint8Array, at: number): number {
  const tag = key[at];
  if (tag === STRING) return stringEnd(key, at);
  if (tag !== NEGATIVE && tag !== POSITIVE) return at + 1;
  const last = tag === NEGATIVE ? 0x0f : 0;
  let end = digitsStart(key, at);
  while (end < key.length && (key[end]! & 0x0f) !== last) end++;
  return end + 1;
}

/**
 * Whether a string or number fills its ascending key, so that different values may share the key. A range must then
 * include the key even for `$gt` and `$lt`.
 */
export function isCut(key: Uint8Array, at = 0): boolean {
  const tag = key[at];
  if (tag === STRING) return orderKeyEnd(key, at) - at === MAX_ORDER_KEY_BYTES;
  if (tag !== NEGATIVE && tag !== POSITIVE) return false;
  return orderKeyEnd(key, at) - digitsStart(key, at) > MAX_ORDERED_LENGTH / 2;
}

/** Most indexed strings are short. This loop passes them in less time than a call of `indexOf` takes. */
function stringEnd(key: Uint8Array, at: number): number {
  for (let i = at + 1; i < key.length; i++) if (key[i] === 0) return i + 1;
  return 0;
}

function digitsStart(key: Uint8Array, at: number): number {
  const magnitude = key[at] === NEGATIVE ? key[at + 1]! ^ 0xff : key[at + 1]!;
  return at + 2 + (magnitude === WIDE_BELOW || magnitude === WIDE_ABOVE ? WIDE_BYTES : 0);
}

/** UTF-8 has no byte 0xff, so adding 1 to each byte frees 0 for the end. */
function writeString(characters: Uint8Array, length: number, out: Uint8Array, at: number): number {
  out[at] = STRING;
  for (let i = 0; i < length; i++) out[at + 1 + i] = characters[i]! + 1;
  out[at + 1 + length] = 0;
  return at + length + 2;
}

/** Most strings have no escape, and are written in one pass. */
function writeJsonString(bytes: Uint8Array, start: number, end: number, out: Uint8Array, at: number): number {
  const length = Math.min(end - start, MAX_ORDERED_LENGTH);
  for (let i = 0; i < length; i++) {
    const byte = bytes[start + i]!;
    if (byte === BACKSLASH) {
      const unescaped = unescapeInto(bytes, start, end, CHARACTERS, MAX_ORDERED_LENGTH);
      return writeString(CHARACTERS, Math.min(unescaped, MAX_ORDERED_LENGTH), out, at);
    }
    out[at + 1 + i] = byte + 1;
  }
  out[at] = STRING;
  out[at + 1 + length] = 0;
  return at + length + 2;
}

function writeNumber(number: NumberParts, maxDigits: number, out: Uint8Array, at: number): number {
  out[at] = ZERO + number.sign;
  if (number.sign === 0) return at + 1;
  let end = writeMagnitude(number.magnitude, out, at + 1);
  const digits = Math.min(number.digits, maxDigits);
  // Each half of a byte is a digit plus 1, and 0 is the end.
  for (let i = 0; i <= digits; i += 2)
    out[end++] = (i < digits ? (number.digit(i) + 1) << 4 : 0) | (i + 1 < digits ? number.digit(i + 1) + 1 : 0);
  if (number.sign < 0) invert(out, at + 1, end);
  return end;
}

function writeMagnitude(magnitude: number, out: Uint8Array, at: number): number {
  if (Math.abs(magnitude) <= MAX_NARROW_MAGNITUDE) {
    out[at] = 0x80 + magnitude;
    return at + 1;
  }
  out[at] = magnitude < 0 ? WIDE_BELOW : WIDE_ABOVE;
  for (let i = WIDE_BYTES, rest = WIDE_BIAS + magnitude; i > 0; i--, rest = Math.floor(rest / 256))
    out[at + i] = rest % 256;
  return at + 1 + WIDE_BYTES;
}

export function invert(out: Uint8Array, start: number, end: number): void {
  for (let at = start; at < end; at++) out[at] = out[at]! ^ 0xff;
}
