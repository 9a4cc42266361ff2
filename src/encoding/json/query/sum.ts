import { CorruptionError } from '../../../base/errors.ts';
import type { ByteWriter } from '../../codec/items/byte-writer.ts';
import type { VarintReader } from '../../codec/varint.ts';
import { decimal } from '../decimal.ts';
import { textAt } from '../filter/values.ts';
import {
  averageText,
  FIXED_ZERO,
  fitsFixedPoint,
  type FixedPoint,
  fixedPoint,
  fixedText,
  MAX_PLACES,
  plus,
} from './fixed-point.ts';
import { numberTooLarge } from './number-text.ts';
import { type Measure, MEASURE_BYTES, readSigned, writeSigned, writeUnsigned } from './partial.ts';
import { beginsNumber, PART_PLACES, ShortNumber } from './short-number.ts';

/** A part stays below this, so that adding another part or a short number is exact. */
const MAX_PART = 2 ** 51;
const short = new ShortNumber();

/**
 * An exact sum, for `$sum` and `$avg`. Short numbers are added part by part in three doubles. Other
 * numbers, and parts that grow too large, go into a BigInt.
 */
export class Sum implements Measure {
  bytes = MEASURE_BYTES;
  #count = 0;
  #whole = 0;
  #high = 0;
  #low = 0;
  #rest = FIXED_ZERO;

  add(bytes: Uint8Array, start: number, end: number): void {
    if (!beginsNumber(bytes[start]!)) return;
    this.#count++;
    if (!short.read(bytes, start, end)) {
      this.#addLong(textAt(bytes, start, end));
      return;
    }
    const sign = short.isNegative ? -1 : 1;
    this.#whole += sign * short.whole;
    this.#high += sign * short.high;
    this.#low += sign * short.low;
    this.#keepPartsSmall();
  }

  write(writer: ByteWriter): void {
    writeUnsigned(writer, this.bytes);
    writeUnsigned(writer, this.#count);
    writeSigned(writer, this.#whole);
    writeSigned(writer, this.#high);
    writeSigned(writer, this.#low);
    const units = this.#rest.units === 0n ? '' : String(this.#rest.units);
    writeUnsigned(writer, this.#rest.places);
    writeUnsigned(writer, units.length);
    writer.ascii(units);
  }

  merge(reader: VarintReader): void {
    this.bytes = Math.max(this.bytes, reader.varint());
    this.#count += reader.varint();
    this.#whole += readSigned(reader);
    this.#high += readSigned(reader);
    this.#low += readSigned(reader);
    this.#keepPartsSmall();
    const places = reader.varint();
    const start = reader.skip(reader.varint());
    if (start === reader.at) return;
    const units = textAt(reader.bytes, start, reader.at);
    if (places > MAX_PLACES || !/^-?\d+$/.test(units)) throw new CorruptionError(reader.where, 'a sum', 'other bytes');
    this.#rest = plus(this.#rest, { units: BigInt(units), places });
  }

  clear(): void {
    this.bytes = MEASURE_BYTES;
    this.#count = this.#whole = this.#high = this.#low = 0;
    this.#rest = FIXED_ZERO;
  }

  sumJson(): string {
    return this.#count === 0 ? 'null' : fixedText(this.#total());
  }

  averageJson(): string {
    return this.#count === 0 ? 'null' : averageText(this.#total(), this.#count);
  }

  #addLong(text: string): void {
    const number = decimal(text);
    if (!fitsFixedPoint(number)) throw numberTooLarge(`numbers of at most ${MAX_PLACES} decimal places in a sum`, text);
    if (number.digits === '') return;
    this.#rest = plus(this.#rest, fixedPoint(number));
    const widestSide = Math.max(number.digits.length + number.exponent, -number.exponent);
    this.bytes = Math.max(this.bytes, MEASURE_BYTES + 2 * widestSide);
  }

  #keepPartsSmall(): void {
    if (Math.abs(this.#whole) < MAX_PART && Math.abs(this.#high) < MAX_PART && Math.abs(this.#low) < MAX_PART) return;
    this.#rest = this.#total();
    this.#whole = this.#high = this.#low = 0;
  }

  #total(): FixedPoint {
    let total = this.#rest;
    [this.#whole, this.#high, this.#low].forEach((part, i) => {
      if (part !== 0) total = plus(total, { units: BigInt(part), places: i * PART_PLACES });
    });
    return total;
  }
}
