// The key of a group is the JSON text of its `by` values, with a line feed after each. Every value is in canonical
// form, so two keys have the same bytes exactly when their values are equal.
import { compareBytes } from '../../../base/bytes.ts';
import { BACKSLASH, LINE_FEED, POINT, QUOTE, ZERO } from '../../codec/json-scan.ts';
import type { ByteWriter } from '../../codec/items/byte-writer.ts';
import { decimal } from '../decimal.ts';
import type { PathValues } from '../filter/path-values.ts';
import { compareValues, stringAt, textAt } from '../filter/values.ts';
import { type FixedPoint, fixedPoint, fixedText, MAX_PLACES, floorToStep } from './fixed-point.ts';
import { numberText, numberTooLarge } from './number-text.ts';
import type { GroupBy } from './request.ts';
import { beginsNumber, PART_PLACES, POWERS_OF_TEN, ShortNumber } from './short-number.ts';

const LETTER_F = 0x66;
const LETTER_T = 0x74;
/** The sum of two such numbers is still exact in a double. */
const MAX_SHORT_UNITS = 2 ** 51;

const short = new ShortNumber();

/** Writes the part of a key that belongs to one path of `groupBy`. */
export class KeyPart {
  readonly values: PathValues;
  readonly #chars: number;
  readonly #step: FixedPoint | null;
  /** The `units` of the step, or 0 if the step cannot be handled exactly with doubles. */
  readonly #shortStep: number;

  constructor({ chars, step }: GroupBy, values: PathValues) {
    this.values = values;
    this.#chars = chars ?? Infinity;
    this.#step = step === null ? null : fixedPoint(decimal(step));
    const isShort = this.#step !== null && this.#step.places <= PART_PLACES && this.#step.units < MAX_SHORT_UNITS;
    this.#shortStep = isShort ? Number(this.#step.units) : 0;
  }

  /** The number of values at the path. A missing member or an empty array counts as one value. */
  get count(): number {
    return Math.max(1, this.values.count + (this.values.isMissing ? 1 : 0));
  }

  /** Appends value `i`, which is below `count`. */
  write(i: number, key: ByteWriter): void {
    const { values } = this;
    if (i < values.count) this.#writeValue(values.bytes, values.start(i), values.end(i), key);
    else key.ascii('null');
    key.room(1)[key.length++] = LINE_FEED;
  }

  #writeValue(bytes: Uint8Array, start: number, end: number, key: ByteWriter): void {
    const first = bytes[start]!;
    if (first === QUOTE) {
      if (!this.#writePlainString(bytes, start, end, key)) key.utf8(this.#anyString(stringAt(bytes, start, end)));
    } else if (beginsNumber(first)) {
      const isWritten = short.read(bytes, start, end) && this.#writeShortNumber(key);
      if (!isWritten) key.ascii(this.#anyNumber(textAt(bytes, start, end)));
    } else key.ascii(first === LETTER_T ? 'true' : first === LETTER_F ? 'false' : 'null');
  }

  /** False if the string has an escape. Without one, its text is what `JSON.stringify` writes. */
  #writePlainString(bytes: Uint8Array, start: number, end: number, key: ByteWriter): boolean {
    const target = key.room(end - start);
    let to = key.length;
    target[to++] = QUOTE;
    for (let at = start + 1, chars = 0; at < end - 1; at++) {
      const byte = bytes[at]!;
      const beginsCharacter = (byte & 0xc0) !== 0x80;
      if (beginsCharacter && chars++ === this.#chars) break;
      if (byte === BACKSLASH) return false;
      target[to++] = byte;
    }
    target[to++] = QUOTE;
    key.length = to;
    return true;
  }

  #anyString(text: string): string {
    let end = 0;
    for (let chars = 0; chars < this.#chars && end < text.length; chars++) {
      end += text.codePointAt(end)! > 0xffff ? 2 : 1;
    }
    return JSON.stringify(text.slice(0, end));
  }

  /** Writes `short` as `#anyNumber` would, without a string. False if doubles can't do that. */
  #writeShortNumber(key: ByteWriter): boolean {
    if (this.#step === null ? short.low !== 0 : !this.#roundShortDown(this.#step.places)) return false;
    if (short.isNegative && short.whole + short.high > 0) key.ascii('-');
    key.integer(short.whole);
    if (short.high === 0) return true;
    // A leading 1 preserves the fraction's leading zeros. The decimal point then overwrites that 1.
    const point = key.length;
    key.integer(POWERS_OF_TEN[PART_PLACES]! + short.high);
    const target = key.room(0);
    target[point] = POINT;
    while (target[key.length - 1] === ZERO) key.length--;
    return true;
  }

  #roundShortDown(places: number): boolean {
    const step = this.#shortStep;
    if (step === 0) return false;
    const scale = POWERS_OF_TEN[places]!;
    const unit = POWERS_OF_TEN[PART_PLACES - places]!;
    const dropped = short.high % unit;
    let units = short.whole * scale + (short.high - dropped) / unit;
    if (units >= MAX_SHORT_UNITS) return false;
    if (short.isNegative) units += (dropped + short.low > 0 ? 1 : 0) + step - 1;
    units -= units % step;
    short.high = (units % scale) * unit;
    short.whole = (units - (units % scale)) / scale;
    return true;
  }

  #anyNumber(text: string): string {
    const number = decimal(text);
    if (this.#step === null) return numberText(number);
    if (number.digits !== '' && number.digits.length + number.exponent > MAX_PLACES) {
      throw numberTooLarge(`numbers below 1e${MAX_PLACES} for "step"`, text);
    }
    return fixedText(floorToStep(number, this.#step));
  }
}

/**
 * Compares value by value in the order of `sort`, but without truncating long strings and numbers. Bit n of
 * `descending` reverses the order of value n. The bytes decide between keys that differ only in the spelling of times.
 */
export function compareGroupKeys(a: Uint8Array, b: Uint8Array, descending: number): number {
  for (let aStart = 0, bStart = 0, bit = 1; aStart < a.length; bit <<= 1) {
    const aEnd = lineEnd(a, aStart);
    const bEnd = lineEnd(b, bStart);
    const order = compareValues(a, aStart, aEnd, b, bStart, bEnd);
    if (order !== 0) return (descending & bit) === 0 ? order : -order;
    aStart = aEnd + 1;
    bStart = bEnd + 1;
  }
  return compareBytes(a, b);
}

export function byJson(key: Uint8Array): string {
  return `[${Buffer.from(key).toString().slice(0, -1).replaceAll('\n', ',')}]`;
}

/** The JSON of the value at this position of `by`. */
export function byText(key: Uint8Array, position: number): string {
  let start = 0;
  for (let i = 0; i < position; i++) start = lineEnd(key, start) + 1;
  return textAt(key, start, lineEnd(key, start));
}

/** Whether the key has exactly one line for each of `parts` paths. */
export function isKey(key: Uint8Array, parts: number): boolean {
  let end = 0;
  for (let i = 0; i < parts; i++) end = lineEnd(key, end) + 1;
  return end === key.length;
}

/** Keys are mostly short, and then a loop costs less than a call of `indexOf`. */
function lineEnd(key: Uint8Array, start: number): number {
  let at = start;
  while (at < key.length && key[at] !== LINE_FEED) at++;
  return at;
}
